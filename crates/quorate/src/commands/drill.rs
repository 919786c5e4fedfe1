//! `drill`: injects a fault into a running region, and reports whether its guarantees held.

use std::fmt::Display;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use rand::RngExt;
use serde::Serialize;

use quorate_drills::{
    AutoScalingVerdict, DrillRegion, DynamoDbDrillConfig, DynamoDbVerdict, EXIT_NOT_RUN,
    FalseFailoverVerdict, GlobalTableDrillConfig, GlobalTableVerdict, MultiAzDrillConfig,
    MultiAzVerdict, RegionLossImpact, WorkloadConfig, run_calm, run_dynamodb, run_global,
    run_lost_region, run_multi_az, run_scaling,
};
use quorate_installation::config::InstallationConfig;
use quorate_installation::layout::DataFolder;
use quorate_live::drill::{
    AuroraDrillRegion, BackgroundMachineLoad, FalseFailoverDrillSetup, InstanceDrillRegion,
    LiveGlobalTable, LiveTable, RegionLossDrillPair, TemporaryRegion, ZoneFaultInjector,
};

use crate::cli::{
    CrossRegionPromotionArgs, DataFolderOption, DrillArgs, DrillCommand, DynamoDbDrillArgs,
    FalseFailoverDrillArgs, GlobalTableDrillArgs, MultiAzDrillArgs,
};
use crate::output::{print_json, say};

const OWN_REGIONS: &[&str] = &["us-east-1", "eu-west-1"];

/// Runs a fault-injection drill. The exit status is 0 if all guarantees held, 1 if one was violated, and 2 if the drill could not
/// run.
pub(crate) async fn drill(args: DrillArgs) -> anyhow::Result<ExitCode> {
    match args.command {
        DrillCommand::MultiAz(args) => failover(&args, |region| region).await,
        DrillCommand::Aurora(args) => failover(&args, AuroraDrillRegion).await,
        DrillCommand::Scaling { json } => {
            show(scaling(json).await, AutoScalingVerdict::exit_status, json)
        }
        DrillCommand::Global(args) => {
            let run = async |layout: DataFolder| global(&layout, &args).await;
            let verdict = in_region(args.own.then_some(OWN_REGIONS), &args.data, run).await;
            show(verdict, GlobalTableVerdict::exit_status, args.json)
        }
        DrillCommand::Region(args) => {
            let run = async |layout: DataFolder| lost_region(&layout, &args).await;
            let verdict = in_region(args.own.then_some(OWN_REGIONS), &args.data, run).await;
            show(verdict, RegionLossImpact::exit_status, args.json)
        }
        DrillCommand::Calm(args) => {
            let run = async |layout: DataFolder| calm(&layout, &args).await;
            let verdict = in_region(args.own.then_some(&OWN_REGIONS[..1]), &args.data, run).await;
            show(verdict, FalseFailoverVerdict::exit_status, args.json)
        }
        DrillCommand::DynamoDb(args) => {
            let run = async |layout: DataFolder| dynamodb(&layout, &args).await;
            let verdict = in_region(args.own.then_some(&OWN_REGIONS[..1]), &args.data, run).await;
            show(verdict, DynamoDbVerdict::exit_status, args.json)
        }
    }
}

/// Runs a drill in temporary regions with the names in `own`. If `own` is none, runs it in the existing regions of the data folder.
async fn in_region<V>(
    own: Option<&[&str]>,
    data: &DataFolderOption,
    run: impl AsyncFnOnce(DataFolder) -> anyhow::Result<V>,
) -> anyhow::Result<V> {
    let Some(regions) = own else {
        return run(data.layout()?).await;
    };
    let region = TemporaryRegion::start(regions).await?;
    let verdict = run(region.layout()?).await;
    region.remove().await?;
    verdict
}

/// Prints a verdict, and returns the exit status for it.
fn show<V: Serialize + Display>(
    verdict: anyhow::Result<V>,
    status: fn(&V) -> u8,
    json: bool,
) -> anyhow::Result<ExitCode> {
    match verdict {
        Ok(verdict) => {
            if json {
                print_json(&verdict)?;
            } else {
                say(&format!("\n{verdict}"));
            }
            Ok(ExitCode::from(status(&verdict)))
        }
        Err(e) => {
            tracing::error!("the drill could not be run: {e:#}");
            Ok(ExitCode::from(EXIT_NOT_RUN))
        }
    }
}

/// Returns a callback that prints timeline lines as they arrive, unless the output is JSON.
fn timeline_printer(json: bool) -> impl Fn(u64, &str) + Send + Sync {
    move |ms, line| {
        if !json {
            say(&format!("{:>4}.{:03} s  {line}", ms / 1_000, ms % 1_000));
        }
    }
}

/// Runs a failover drill against the DB instance or cluster that `subject` creates in a region.
async fn failover<R: DrillRegion>(
    args: &MultiAzDrillArgs,
    subject: fn(InstanceDrillRegion) -> R,
) -> anyhow::Result<ExitCode> {
    let drill = MultiAzDrillConfig {
        fault: args.fault,
        workload: WorkloadConfig {
            clients: args.clients,
            ..WorkloadConfig::default()
        },
        undisturbed: Duration::from_secs(args.seconds),
        away: Duration::from_secs(args.seconds),
        ..MultiAzDrillConfig::default()
    };
    let run = async |layout: DataFolder| {
        let region = InstanceDrillRegion::open(
            &layout,
            &InstallationConfig::load(args.config.as_deref())?,
            args.engine,
        )?;
        run_multi_az(
            &subject(region),
            &ZoneFaultInjector { layout },
            &drill,
            &timeline_printer(args.json),
        )
        .await
    };
    let verdict = in_region(args.own.then_some(&OWN_REGIONS[..1]), &args.data, run).await;
    show(verdict, MultiAzVerdict::exit_status, args.json)
}

async fn calm(
    layout: &DataFolder,
    args: &FalseFailoverDrillArgs,
) -> anyhow::Result<FalseFailoverVerdict> {
    let config = InstallationConfig::load(args.config.as_deref())?;
    let region = FalseFailoverDrillSetup::begin(layout, &config).await?;
    let faults = ZoneFaultInjector {
        layout: layout.clone(),
    };
    let verdict = async {
        let resources = region.make().await?;
        let _noise = BackgroundMachineLoad::start(args.beside)?;
        let lasts = Duration::from_secs(args.seconds);
        run_calm(
            &region,
            resources,
            &faults,
            lasts,
            &timeline_printer(args.json),
        )
        .await
    }
    .await;
    region.remove().await;
    verdict
}

async fn dynamodb(
    layout: &DataFolder,
    args: &DynamoDbDrillArgs,
) -> anyhow::Result<DynamoDbVerdict> {
    let table = Arc::new(LiveTable::open(layout)?);
    let faults = ZoneFaultInjector {
        layout: layout.clone(),
    };
    let drill = DynamoDbDrillConfig {
        fault: args.fault.0,
        clients: args.clients,
        each: Duration::from_secs(args.seconds),
        seed: args
            .seed
            .unwrap_or_else(|| rand::rng().random::<u32>().into()),
        broken_reads: args.broken_reads,
    };
    run_dynamodb(table, &faults, &drill, &timeline_printer(args.json)).await
}

async fn scaling(json: bool) -> anyhow::Result<AutoScalingVerdict> {
    let region = TemporaryRegion::start_accelerated(&OWN_REGIONS[..1]).await?;
    let layout = region.layout()?;
    let table = Arc::new(LiveTable::open(&layout)?);
    table.make_scaling().await?;
    let verdict = run_scaling(
        table.clone(),
        async || table.write_capacity().await,
        &ZoneFaultInjector { layout },
        &timeline_printer(json),
    )
    .await;
    region.remove().await?;
    verdict
}

async fn global(
    layout: &DataFolder,
    args: &GlobalTableDrillArgs,
) -> anyhow::Result<GlobalTableVerdict> {
    let table = LiveGlobalTable::create(layout).await?;
    let drill = GlobalTableDrillConfig {
        clients: args.clients,
        cut: Duration::from_secs(args.seconds),
    };
    let on_progress = timeline_printer(args.json);
    // Catch Ctrl-C to clean up: links that stayed cut would stop the replication of the user's own tables.
    let verdict = tokio::select! {
        verdict = run_global(&table, drill, &on_progress) => verdict,
        _ = tokio::signal::ctrl_c() => Err(anyhow::anyhow!("it was interrupted")),
    };
    table.remove().await?;
    verdict
}

async fn lost_region(
    layout: &DataFolder,
    args: &CrossRegionPromotionArgs,
) -> anyhow::Result<RegionLossImpact> {
    let regions = RegionLossDrillPair::open(
        layout,
        &InstallationConfig::load(args.config.as_deref())?,
        args.engine,
    )?;
    let on_progress = timeline_printer(args.json);
    // Catch Ctrl-C to clean up: the killed region may hold the user's own databases too.
    let verdict = tokio::select! {
        verdict = run_lost_region(&regions, args.clients, Duration::from_secs(args.seconds), &on_progress) => verdict,
        _ = tokio::signal::ctrl_c() => Err(anyhow::anyhow!("it was interrupted")),
    };
    regions.remove().await?;
    verdict
}
