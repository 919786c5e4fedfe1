//! The steps of a walk, and the way out that must exist where it ends.

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use quorate_rds::model::{Instance, InstanceStatus};

use super::model_agent::BAD_CLASS;
use super::region::TestRegion;
use crate::tests::fixture::CREATE;

const SEEDS: u64 = 200;
const STEPS_MAX: usize = 25;
const INSTANCES_MAX: usize = 3;
const SHOWN_LINES: usize = 40;

/// `#` stands for a new number, and `BAD` for the class with which no engine starts.
const CALLS: [&str; 15] = [
    "RebootDBInstance",
    "RebootDBInstance&ForceFailover=true",
    "StopDBInstance",
    "StopDBInstance&DBSnapshotIdentifier=s#",
    "StartDBInstance",
    "PromoteReadReplica",
    "CreateDBSnapshot&DBSnapshotIdentifier=s#",
    "DeleteDBInstance&FinalDBSnapshotIdentifier=s#",
    "DeleteDBInstance&SkipFinalSnapshot=true",
    "ModifyDBInstance&ApplyImmediately=true",
    "ModifyDBInstance&ApplyImmediately=true",
    "ModifyDBInstance&ApplyImmediately=true",
    "ModifyDBInstance&ApplyImmediately=true",
    "ModifyDBInstance&ApplyImmediately=true",
    "ModifyDBInstance",
];
const CHANGES: [&str; 13] = [
    "DBInstanceClass=BAD",
    "DBInstanceClass=db.t3.micro",
    "DBInstanceClass=db.t3.large",
    "MultiAZ=true",
    "MultiAZ=false",
    "EngineVersion=15.18",
    "EngineVersion=16.9&AllowMajorVersionUpgrade=true",
    "MasterUserPassword=password#",
    "NewDBInstanceIdentifier=n#",
    "BackupRetentionPeriod=0",
    "BackupRetentionPeriod=7",
    "AllocatedStorage=100",
    "DBPortNumber=7000",
];
/// The calls that a user would try. None needs an obstacle to go away.
const REPAIRS: [&str; 3] = [
    "StartDBInstance",
    "ModifyDBInstance&ApplyImmediately=true&MultiAZ=false",
    "ModifyDBInstance&ApplyImmediately=true&DBInstanceClass=db.t3.large",
];

async fn step(region: &mut TestRegion, dice: &mut StdRng, number: usize) {
    let instances = region.instances();
    let Some(id) = instances.choose(dice).map(|it| &it.id) else {
        return;
    };
    match dice.random_range(0..12) {
        0 => region.crash(dice.random_range(0..100)),
        1 => {
            let obstacles = &mut region.obstacles;
            *[
                &mut obstacles.gets_no_standby,
                &mut obstacles.snapshots_fail,
                &mut obstacles.conversions_fail,
            ][dice.random_range(0..3)] ^= true;
            region.story.push(format!("{:?}", region.obstacles));
        }
        2 if instances.len() < INSTANCES_MAX => {
            let names = format!("SourceDBInstanceIdentifier={id}&DBInstanceIdentifier=r{number}");
            let call = format!("Action=CreateDBInstanceReadReplica&{names}");
            region.call(&call).await;
            if dice.random_bool(0.1) {
                ask(region, id, "DeleteDBInstance&SkipFinalSnapshot=true").await;
            }
        }
        _ => {
            let mut call = (*CALLS.choose(dice).unwrap()).to_owned();
            if call.starts_with("Modify") {
                let count = dice.random_range(1..=2);
                for change in CHANGES.sample(dice, count) {
                    let name = change.split('=').next().unwrap();
                    if !call.contains(name) {
                        call = format!("{call}&{change}");
                    }
                }
            }
            let call = call.replace('#', &number.to_string());
            ask(region, id, &call.replace("BAD", BAD_CLASS)).await;
        }
    }
}

async fn ask(region: &mut TestRegion, id: &str, call: &str) -> bool {
    let call = format!("DBInstanceIdentifier={id}&Action={call}");
    region.call(&call).await
}

fn is_at_rest(instance: &Instance) -> bool {
    instance.status == InstanceStatus::Available
        && instance.order.is_none()
        && instance.upgrade.is_none()
        && (instance.pending.is_empty() || !instance.pending.apply_now)
}

/// Repairs all instances, and then deletes them.
async fn find_way_out(region: &mut TestRegion) -> Result<(), String> {
    // A replica may need its source repaired first, and the other way round.
    for repair in REPAIRS.repeat(INSTANCES_MAX) {
        region.settle().await?;
        for stored in region.instances() {
            if !is_at_rest(&stored.record) || stored.record.settings.class == BAD_CLASS {
                ask(region, &stored.id, repair).await;
            }
        }
    }
    region.settle().await?;
    if let Some(stuck) = region.instances().iter().find(|it| !is_at_rest(&it.record)) {
        let Instance {
            status,
            order,
            upgrade,
            ..
        } = &stuck.record;
        return Err(format!(
            "{} stays {status}: {order:?}, {upgrade:?}",
            stuck.id
        ));
    }
    if region.empty_starts() > 1 {
        return Err(String::from("an empty database stands for the data"));
    }
    if let Some(snapshot) = region.open_snapshots().first() {
        return Err(format!("the snapshot {} stays creating", snapshot.id));
    }
    for stored in region.instances() {
        ask(
            region,
            &stored.id,
            "DeleteDBInstance&SkipFinalSnapshot=true",
        )
        .await;
    }
    region.settle().await?;
    match region.instances().first() {
        Some(stays) => Err(format!("{} is not deleted", stays.id)),
        None => Ok(()),
    }
}

async fn walk(seed: u64) -> Result<(), String> {
    let (mut dice, mut region) = (StdRng::seed_from_u64(seed), TestRegion::new().await);
    let multi_az = dice.random_bool(0.6);
    let more = format!("&EngineVersion=15.17&AutoMinorVersionUpgrade=false&MultiAZ={multi_az}");
    assert!(region.call(&format!("{CREATE}shop{more}")).await);
    region.settle().await?;
    for number in 0..dice.random_range(1..=STEPS_MAX) {
        step(&mut region, &mut dice, number).await;
        // The next call often comes in the middle of a change.
        for _ in 0..*[0, 1, 2, 4, 8, 40].choose(&mut dice).unwrap() {
            if !region.round().await {
                break;
            }
        }
    }
    let walked = region.story.len();
    find_way_out(&mut region).await.map_err(|finding| {
        let story = region.story[walked.saturating_sub(SHOWN_LINES)..].join("\n");
        format!("seed {seed}: {finding}\n{story}")
    })
}

#[tokio::test]
async fn some_calls_lead_back_to_available_from_every_state() {
    let setting = |name| std::env::var(name).ok().map(|it| it.parse().unwrap());
    let first = setting("SEED").unwrap_or(0);
    let mut findings = Vec::new();
    for seed in first..first + setting("SEEDS").unwrap_or(SEEDS) {
        findings.extend(walk(seed).await.err());
    }
    let titles = findings.iter().filter_map(|it| it.lines().next());
    let titles = Vec::from_iter(titles).join("\n");
    assert!(findings.is_empty(), "{titles}\n\n{}", findings[0]);
}
