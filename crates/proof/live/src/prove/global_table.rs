//! The global table scenario of `quorate prove`: each region writes, the other one reads, and the links between them are cut and
//! healed.

use anyhow::Context;

use quorate_drills::{
    DrillGlobalTable, GlobalTableDrillConfig, GlobalTableVerdict, IndependentWriteUnit,
    ProveScenario, ReadConsistency, RunningFaultTrial, ScenarioReport, run_global,
};

use super::ScenarioRunner;
use super::scenario_region::ScenarioRegion;
use crate::drill::{LiveGlobalTable, TableLedger};

/// Runs the global table scenario of `quorate prove` in two regions, and reports its result.
pub(super) async fn run(prover: &ScenarioRunner, stage: &ScenarioRegion) -> anyhow::Result<()> {
    let row = ProveScenario::GlobalTable;
    let table = LiveGlobalTable::create(&stage.layout).await?;
    prover.print_progress("cutting the links while both regions write the same items");
    let drill = GlobalTableDrillConfig {
        clients: 2,
        cut: prover.phase,
    };
    // Run the drill of conflicting writes first, because it needs an empty table.
    let conflicts = run_global(&table, drill, &|_, _| {}).await?;
    prover.print_progress(&format!("clients write: {row}"));
    let replicas = table.replicas();
    let pairs = replicas.iter().zip(replicas.iter().rev());
    let parts = pairs.zip(table.regions()).map(|((writes, reads), name)| {
        let ledger = TableLedger::new(writes, reads, ReadConsistency::Eventual);
        IndependentWriteUnit::new(&name, ledger, row.promise())
    });
    let trial = RunningFaultTrial::begin(vec![(row, parts.collect())], prover.phase).await?;
    let set_cut = async |is_cut, line| {
        prover.print_progress(line);
        table.set_cut(is_cut).await
    };
    let strike = set_cut(true, "cutting the links");
    let heal = set_cut(false, "healing the links");
    let mut reports = trial.run(strike, heal, stage.wait_healthy()).await?;
    add_conflicts(reports.first_mut().context("no report")?, &conflicts);
    prover.report(reports);
    Ok(())
}

fn add_conflicts(report: &mut ScenarioReport, conflicts: &GlobalTableVerdict) {
    let met = &conflicts.convergence;
    match conflicts.agreed_after_ms {
        Some(ms) => report.notes.push(format!(
            "The lag includes the cut. In another cut both regions wrote the same {} items. They agreed on the latest writes {ms} ms after it.",
            met.winners.len()
        )),
        None => report.record_violation(format!(
            "After a cut the regions differ on {} items, and an older write won on {}.",
            met.differing.len(),
            met.outdated.len()
        )),
    }
    for (region, _) in conflicts.written.iter().filter(|(_, count)| **count == 0) {
        report.record_violation(format!("{region} acknowledged no write during a cut."));
    }
}
