//! The scenarios of `quorate prove` that test a planned change, such as a switchover. Each is measured separately.

use std::time::Duration;

use anyhow::{Context, ensure};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use quorate_drills::{
    DatabaseTarget, IndependentWriteUnit, PostgresLedger, ProveScenario, RunningFaultTrial,
};
use quorate_installation::aws_api_client::UnsignedRegionApiCall;
use quorate_rds::model::Instance;
use quorate_rds::proxies::Proxy;

use super::scenario_region::ScenarioRegion;
use super::test_resources::instance;
use super::{ScenarioRunner, blue_green};

pub(super) const ROWS: [ProveScenario; 2] = [ProveScenario::Proxy, ProveScenario::BlueGreen];

const CONNECTS_WITHIN: Duration = Duration::from_secs(60);
const CONNECT_EVERY: Duration = Duration::from_millis(250);

/// Runs those scenarios in `rows` that test a planned change (see `ROWS`), and reports their results. Their databases must already
/// be available.
pub(super) async fn run(prover: &ScenarioRunner, stage: &ScenarioRegion, rows: &[ProveScenario]) {
    for row in prover.open(rows) {
        let played = match row {
            ProveScenario::Proxy => fail_over_behind_proxy(prover, stage).await,
            ProveScenario::BlueGreen => blue_green::run(prover, stage).await,
            _ => continue,
        };
        if let Err(why) = played {
            prover.give_up(&[row], &why);
        }
    }
}

/// Creates an empty store of test writes, which is written and read at one endpoint.
pub(super) async fn ledger(target: DatabaseTarget) -> anyhow::Result<PostgresLedger> {
    PostgresLedger::prepare_read(target.clone(), target, rand::random()).await
}

/// Measures a scenario's clients during the planned `change`, which returns once it has taken effect.
pub(super) async fn trial(
    prover: &ScenarioRunner,
    stage: &ScenarioRegion,
    row: ProveScenario,
    ledger: PostgresLedger,
    change: impl Future<Output = anyhow::Result<()>>,
) -> anyhow::Result<()> {
    prover.print_progress(&format!("clients write: {row}"));
    let parts = vec![IndependentWriteUnit::new(
        "the endpoint",
        ledger,
        row.promise(),
    )];
    let trial = RunningFaultTrial::begin(vec![(row, parts)], prover.phase).await?;
    prover.report(
        trial
            .run(change, async { Ok(()) }, stage.wait_healthy())
            .await?,
    );
    Ok(())
}

async fn fail_over_behind_proxy(
    prover: &ScenarioRunner,
    stage: &ScenarioRegion,
) -> anyhow::Result<()> {
    let region = &stage.region;
    let id = stage.region.id();
    let fail_over = async {
        let before = instance(stage, id).await?.topology.primary_zone();
        prover.print_progress("requesting a failover");
        let reboot = [("DBInstanceIdentifier", id), ("ForceFailover", "true")];
        region.api().rds("RebootDBInstance", &reboot).await?;
        let has_moved =
            |it: &Instance| it.topology.primary_zone() != before && it.topology.is_serving();
        region.ready(id, has_moved).await.map(drop)
    };
    trial(
        prover,
        stage,
        ProveScenario::Proxy,
        ledger(add_proxy(stage, id).await?).await?,
        fail_over,
    )
    .await
}

/// Puts a proxy of the same name in front of an instance, and waits until it takes clients.
pub(super) async fn add_proxy(stage: &ScenarioRegion, id: &str) -> anyhow::Result<DatabaseTarget> {
    let region = &stage.region;
    let api = stage.region.api();
    let direct = region.target(instance(stage, id).await?.endpoint);
    let login = json!({ "username": direct.user, "password": direct.password });
    let secret = json!({ "Name": id, "SecretString": login.to_string() });
    let secret: Value = serde_json::from_slice(
        &api.call(UnsignedRegionApiCall::secrets("CreateSecret", &secret))
            .await?,
    )?;
    let proxy = [
        ("DBProxyName", id),
        ("EngineFamily", "POSTGRESQL"),
        (
            "Auth.member.1.SecretArn",
            secret["ARN"].as_str().context("the secret has no ARN")?,
        ),
        ("RoleArn", "arn:aws:iam::123456789012:role/proxy"),
        ("VpcSubnetIds.member.1", "subnet-a"),
        ("VpcSubnetIds.member.2", "subnet-b"),
    ];
    api.rds("CreateDBProxy", &proxy).await?;
    let targets = [("DBProxyName", id), ("DBInstanceIdentifiers.member.1", id)];
    api.rds("RegisterDBProxyTargets", &targets).await?;
    let proxy: Proxy = region.ready(id, |_| true).await?;
    let target = region.target(proxy.endpoints[Proxy::DEFAULT].at);
    let deadline = Instant::now() + CONNECTS_WITHIN;
    while let Err(why) = target.connect().await {
        ensure!(
            Instant::now() < deadline,
            "the proxy takes no clients: {why:#}"
        );
        sleep(CONNECT_EVERY).await;
    }
    Ok(target)
}
