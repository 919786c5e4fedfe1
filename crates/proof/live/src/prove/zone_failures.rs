//! The scenarios whose fault is a zone failure. Those whose primaries are in the same zone share one injected failure.

use std::collections::BTreeSet;

use anyhow::{Context, ensure};

use quorate_base::ZoneName;
use quorate_drills::{ProveScenario, RunningFaultTrial};

use super::scenario_region::ScenarioRegion;
use super::test_resources::{ScenarioResourceKind, add_replica, parts};
use super::{ScenarioRunner, planned_changes};

/// Maximum zone failures to inject. Three zones need three, and more only if leaders move by themselves.
const TRIALS_MAX: usize = 6;

/// Creates these scenarios' resources, then runs and reports each scenario.
pub(super) async fn run(
    prover: &ScenarioRunner,
    stage: &ScenarioRegion,
    rows: &[ProveScenario],
) -> anyhow::Result<()> {
    create(prover, stage, rows).await;
    stage.wait_healthy().await?;
    let mut plain = rows.to_vec();
    plain.retain(|row| {
        *row != ProveScenario::AuroraThreeCopies && !planned_changes::ROWS.contains(row)
    });
    // Put services with a single leader first, so that they choose the zone to kill. The others have leaders in every zone.
    plain.sort_by_key(|row| ScenarioResourceKind::of(*row));
    for _ in 0..TRIALS_MAX {
        let open = prover.open(&plain);
        let Some(first) = open.first() else { break };
        let zone = leading_zones(stage, *first).await?.pop();
        let zone = zone.with_context(|| format!("no zone leads {first}"))?;
        let hit = led_from(stage, &open, &zone).await?;
        if let Err(why) = lose_zone(prover, stage, &hit, &zone).await {
            prover.give_up(&hit, &why);
            stage.revive().await?;
        }
    }
    if prover
        .open(rows)
        .contains(&ProveScenario::AuroraThreeCopies)
    {
        lose_zone_and_copy(prover, stage).await?;
    }
    planned_changes::run(prover, stage, rows).await;
    ensure!(
        prover.open(rows).is_empty(),
        "its leader moved away before each fault"
    );
    Ok(())
}

/// Creates all resources concurrently. A failure affects only the scenarios that use that resource.
async fn create(prover: &ScenarioRunner, stage: &ScenarioRegion, rows: &[ProveScenario]) {
    prover.print_progress("creating the resources");
    let services = || -> BTreeSet<ScenarioResourceKind> {
        let open = prover.open(rows).into_iter();
        open.filter_map(ScenarioResourceKind::of).collect()
    };
    let note = |service, made: anyhow::Result<()>| {
        if let Err(why) = made {
            let mut its = rows.to_vec();
            its.retain(|row| ScenarioResourceKind::of(*row) == Some(service));
            prover.give_up(&its, &why);
        }
    };
    for service in services() {
        note(service, service.create(stage).await);
    }
    for service in services() {
        note(service, service.available(stage).await);
        if service == ScenarioResourceKind::Instance
            && prover.open(rows).contains(&ProveScenario::ReadReplica)
            && let Err(why) = add_replica(stage).await
        {
            prover.give_up(&[ProveScenario::ReadReplica], &why);
        }
    }
}

async fn leading_zones(
    stage: &ScenarioRegion,
    row: ProveScenario,
) -> anyhow::Result<Vec<ZoneName>> {
    let service = ScenarioResourceKind::of(row).context("the row needs several regions")?;
    service.leading_zones(stage).await
}

/// The scenarios whose resource has a primary in this zone.
async fn led_from(
    stage: &ScenarioRegion,
    rows: &[ProveScenario],
    zone: &ZoneName,
) -> anyhow::Result<Vec<ProveScenario>> {
    let mut hit = Vec::new();
    for row in rows {
        if leading_zones(stage, *row).await?.contains(zone) {
            hit.push(*row);
        }
    }
    Ok(hit)
}

async fn lose_zone(
    prover: &ScenarioRunner,
    stage: &ScenarioRegion,
    rows: &[ProveScenario],
    zone: &ZoneName,
) -> anyhow::Result<()> {
    let names: Vec<_> = rows.iter().map(|row| row.name()).collect();
    prover.print_progress(&format!("clients write: {}", names.join(", ")));
    let mut probed = Vec::new();
    for row in rows {
        probed.push((*row, parts(stage, *row, zone).await?));
    }
    let mut trial = RunningFaultTrial::begin(probed, prover.phase).await?;
    // A zone failure that misses a resource's leader proves nothing. Such a scenario is repeated with another zone failure.
    let hit = led_from(stage, rows, zone).await?;
    for row in rows.iter().filter(|row| !hit.contains(row)) {
        trial.leave_out(*row);
    }
    let strike = async {
        prover.print_progress(&format!("killing {zone}"));
        stage.kill_zone(zone).await
    };
    let heal = async {
        prover.print_progress(&format!("starting {zone} again"));
        stage.start_zone(zone).await
    };
    prover.report(trial.run(strike, heal, stage.wait_healthy()).await?);
    Ok(())
}

/// Kills the zone of Aurora's writer and one more node, which leaves three of the volume's six copies. That node is restarted
/// before the zone.
async fn lose_zone_and_copy(prover: &ScenarioRunner, stage: &ScenarioRegion) -> anyhow::Result<()> {
    let row = ProveScenario::AuroraThreeCopies;
    let zone = leading_zones(stage, row).await?.pop();
    let zone = zone.context("the cluster has no writer")?;
    let members = ScenarioResourceKind::Aurora.members(stage).await?;
    // Pick a node that is no Raft voter, or the catalog would lose its quorum too. Prefer a node without an Aurora reader.
    let nodes = stage.region.status().await?.nodes.into_iter();
    let node = nodes
        .filter(|node| node.zone != zone && !node.voter)
        .min_by_key(|node| members.iter().any(|m| m.node.as_ref() == Some(&node.node)))
        .context("no zone has a second node")?;
    prover.print_progress(&format!("clients write: {row}"));
    let probed = vec![(row, parts(stage, row, &zone).await?)];
    let trial = RunningFaultTrial::begin(probed, prover.phase).await?;
    let strike = async {
        prover.print_progress(&format!("killing {} and {zone}", node.node));
        // Kill the extra node first, so that the volume has no write quorum when the writer dies, and no reader is promoted in
        // vain.
        stage.kill_node(&node.node).await?;
        stage.kill_zone(&zone).await
    };
    let heal = async {
        prover.print_progress(&format!("starting {} again", node.node));
        stage.start_zone(&node.zone).await
    };
    let recover = async {
        prover.print_progress(&format!("starting {zone} again"));
        stage.revive().await
    };
    prover.report(trial.run(strike, heal, recover).await?);
    Ok(())
}
