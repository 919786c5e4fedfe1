//! The blue/green scenario of `quorate prove`. It has its own DB instance, because a switchover replaces the instance.

use anyhow::{Context, ensure};

use quorate_drills::ProveScenario;
use quorate_rds::blue_green::BlueGreenDeployment;
use quorate_rds::offerings::family_of;
use quorate_rds_api::deployment_status;

use super::ScenarioRunner;
use super::planned_changes::{add_proxy, ledger, trial};
use super::scenario_region::ScenarioRegion;
use super::test_resources::instance;

const BLUE: &str = "blue";

pub(super) async fn run(prover: &ScenarioRunner, stage: &ScenarioRegion) -> anyhow::Result<()> {
    let api = stage.region.api();
    prover.print_progress("creating a blue/green deployment");
    create_blue(stage).await?;
    let target = add_proxy(stage, BLUE).await?;
    let ledger = ledger(target.clone()).await?;
    // Logical replication needs a replica identity. The table of test writes deliberately has no key, so that duplicate writes
    // show.
    target
        .connect()
        .await?
        .batch_execute("ALTER TABLE quorate_ledger REPLICA IDENTITY FULL")
        .await?;
    instance(stage, BLUE).await?;
    let source = stage.region.arn("db", BLUE);
    let deployment = [
        ("BlueGreenDeploymentName", BLUE),
        ("Source", &source),
        ("TargetDBInstanceClass", "db.t3.small"),
    ];
    api.rds("CreateBlueGreenDeployment", &deployment).await?;
    let id = stage
        .region
        .catalog()
        .list::<BlueGreenDeployment>()
        .await?
        .pop()
        .context("the deployment is not in the catalog")?
        .id;
    let passes = async |passing, wanted| {
        let found = stage
            .region
            .ready(&id, |it| deployment_status(it).0 != passing)
            .await?;
        let (status, details) = deployment_status(&found);
        ensure!(
            status == wanted,
            "the deployment is {status}: {}",
            details.unwrap_or_default()
        );
        Ok(())
    };
    passes("PROVISIONING", "AVAILABLE").await?;
    let switch_over = async {
        prover.print_progress("requesting a switchover");
        api.rds(
            "SwitchoverBlueGreenDeployment",
            &[("BlueGreenDeploymentIdentifier", &id)],
        )
        .await?;
        passes("SWITCHOVER_IN_PROGRESS", "SWITCHOVER_COMPLETED").await
    };
    trial(prover, stage, ProveScenario::BlueGreen, ledger, switch_over).await
}

async fn create_blue(stage: &ScenarioRegion) -> anyhow::Result<()> {
    let api = stage.region.api();
    let usual = instance(stage, stage.region.id()).await?.settings;
    let family = family_of(&usual.engine, &usual.engine_version);
    let group = ("DBParameterGroupName", BLUE);
    api.rds(
        "CreateDBParameterGroup",
        &[
            group,
            ("DBParameterGroupFamily", &family),
            ("Description", BLUE),
        ],
    )
    .await?;
    let logical = [
        group,
        (
            "Parameters.Parameter.1.ParameterName",
            "rds.logical_replication",
        ),
        ("Parameters.Parameter.1.ParameterValue", "1"),
        ("Parameters.Parameter.1.ApplyMethod", "pending-reboot"),
    ];
    api.rds("ModifyDBParameterGroup", &logical).await?;
    stage.region.create_instance(BLUE, &[group]).await
}
