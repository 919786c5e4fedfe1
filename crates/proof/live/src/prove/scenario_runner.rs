//! Orchestrates `quorate prove`: starts and removes its temporary regions, and makes sure that every scenario gets a report.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io::Write;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow};
use tokio_util::sync::CancellationToken;

use quorate_drills::{DrillEngine, ProveScenario, ScenarioReport};
use quorate_installation::config::InstallationConfig;

use super::scenario_region::ScenarioRegion;
use super::{global_database, global_table, prerequisites, zone_failures};
use crate::drill::{InstanceDrillRegion, TemporaryRegion};

const REGIONS: [&str; 2] = ["us-east-1", "eu-west-1"];

/// Runs the scenarios of `quorate prove`, and collects their reports.
pub struct ScenarioRunner {
    config: InstallationConfig,
    config_path: Option<PathBuf>,
    /// How long clients work before each fault, during it and after it.
    pub(super) phase: Duration,
    stop: CancellationToken,
    began: Instant,
    reports: RefCell<BTreeMap<ProveScenario, ScenarioReport>>,
}

impl ScenarioRunner {
    /// Creates the runner of `quorate prove`. `phase` is how long clients work before each fault, during it and after it.
    pub fn new(
        config: InstallationConfig,
        config_path: Option<PathBuf>,
        phase: Duration,
        stop: CancellationToken,
    ) -> ScenarioRunner {
        ScenarioRunner {
            config,
            config_path,
            phase,
            stop,
            began: Instant::now(),
            reports: RefCell::default(),
        }
    }

    /// Runs these scenarios of `quorate prove`, and records a report for each. It fails only if a temporary region could not be
    /// removed.
    pub async fn run(&mut self, rows: &[ProveScenario]) -> anyhow::Result<()> {
        for row in rows {
            if let Some(why) = prerequisites::unmet_prerequisite(*row, &self.config) {
                self.report([ScenarioReport::not_run(*row, why)]);
            }
        }
        let (global, local): (Vec<_>, Vec<_>) = self.open(rows).into_iter().partition(|row| {
            matches!(
                row,
                ProveScenario::GlobalTable | ProveScenario::GlobalDatabase
            )
        });
        // Losing exactly three copies needs two nodes in each zone. A single node holds two copies, which fail together.
        let nodes = 1 + u32::from(local.contains(&ProveScenario::AuroraThreeCopies));
        let in_zones = async |stage: &ScenarioRegion| zone_failures::run(self, stage, &local).await;
        let first = self
            .with_temporary_regions(&local, &REGIONS[..1], nodes, in_zones)
            .await;
        let over_links = async |stage: &ScenarioRegion| self.play_global(stage, &global).await;
        let second = self
            .with_temporary_regions(&global, &REGIONS, 1, over_links)
            .await;
        first.and(second)
    }

    async fn play_global(
        &self,
        stage: &ScenarioRegion,
        rows: &[ProveScenario],
    ) -> anyhow::Result<()> {
        if rows.contains(&ProveScenario::GlobalDatabase) {
            let second = InstanceDrillRegion::named(
                &stage.layout,
                &self.config,
                DrillEngine::Postgres,
                REGIONS[1].parse()?,
            )?;
            if let Err(why) = global_database::run(self, stage, &second).await {
                self.give_up(&[ProveScenario::GlobalDatabase], &why);
            }
        }
        if rows.contains(&ProveScenario::GlobalTable) {
            global_table::run(self, stage).await?;
        }
        Ok(())
    }

    /// The scenarios' reports, in the order of the results table.
    pub fn into_reports(self) -> Vec<ScenarioReport> {
        self.reports.into_inner().into_values().collect()
    }

    /// Starts temporary regions for the scenarios `rows`, and runs the closure `play` against them until it ends or is interrupted.
    /// Then removes the regions.
    async fn with_temporary_regions(
        &self,
        rows: &[ProveScenario],
        regions: &[&str],
        nodes_per_zone: u32,
        play: impl AsyncFnOnce(&ScenarioRegion) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let interrupted = || anyhow!("the proof was interrupted");
        if rows.is_empty() || self.stop.is_cancelled() {
            self.give_up(rows, &interrupted());
            return Ok(());
        }
        self.print_progress(&format!("starting {}", regions.join(" and ")));
        let config = self.config_path.as_deref();
        let own = match TemporaryRegion::start_with(regions, nodes_per_zone, config).await {
            Ok(own) => own,
            Err(why) => {
                self.give_up(rows, &why);
                return Ok(());
            }
        };
        let layout = own.layout()?;
        let mut revived = Ok(());
        let played = async {
            let stage = ScenarioRegion::open(&layout, &self.config)?;
            let played = tokio::select! {
                played = play(&stage) => played,
                () = self.stop.cancelled() => Err(interrupted()),
            };
            self.print_progress(&format!("removing {}", regions.join(" and ")));
            // Restart the nodes that a fault killed before removing the regions. Killed nodes leave mounts behind, which only their
            // next start removes.
            revived = stage.revive().await;
            played
        };
        if let Err(why) = played.await {
            self.give_up(rows, &why);
        }
        let removed = own.remove().await.map_err(|why| match revived {
            Ok(()) => why,
            Err(earlier) => why.context(earlier),
        });
        removed.with_context(|| format!("{} may be left", layout.root().display()))
    }

    /// The scenarios among `rows` that have no report yet.
    pub(super) fn open(&self, rows: &[ProveScenario]) -> Vec<ProveScenario> {
        let reports = self.reports.borrow();
        let open = rows.iter().filter(|row| !reports.contains_key(row));
        open.copied().collect()
    }

    pub(super) fn report(&self, reports: impl IntoIterator<Item = ScenarioReport>) {
        let keyed = reports.into_iter().map(|report| (report.row(), report));
        self.reports.borrow_mut().extend(keyed);
    }

    /// Reports each of these scenarios as not run, unless it already has a report.
    pub(super) fn give_up(&self, rows: &[ProveScenario], why: &anyhow::Error) {
        let why = format!("{why:#}");
        let why = format!("The row was not run: {}.", why.trim_end_matches('.'));
        let open = self.open(rows).into_iter();
        self.report(open.map(|row| ScenarioReport::not_run(row, why.clone())));
    }

    /// Prints a progress line on standard error, so that standard output holds only the result.
    pub(super) fn print_progress(&self, line: &str) {
        let seconds = self.began.elapsed().as_secs();
        let _ = writeln!(std::io::stderr(), "{seconds:>4} s  {line}");
    }
}
