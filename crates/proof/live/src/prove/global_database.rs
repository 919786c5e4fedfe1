//! The global database scenario of `quorate prove`: clients use the first region's global writer endpoint, while the primary
//! moves to the second.

use anyhow::Context;

use quorate_drills::ProveScenario;
use quorate_rds::clusters::model::Cluster;
use quorate_rds::global::GlobalCluster;

use super::ScenarioRunner;
use super::planned_changes::{ledger, trial};
use super::scenario_region::ScenarioRegion;
use crate::drill::InstanceDrillRegion;

const CLUSTER: &str = "aurora";
const GLOBAL: (&str, &str) = ("GlobalClusterIdentifier", "world");

pub(super) async fn run(
    prover: &ScenarioRunner,
    stage: &ScenarioRegion,
    second: &InstanceDrillRegion,
) -> anyhow::Result<()> {
    let first = &stage.region;
    prover.print_progress("creating a global cluster");
    first.create_cluster(CLUSTER, 1).await?;
    first.ready_cluster(CLUSTER).await?;
    let source = first.arn("cluster", CLUSTER);
    first
        .api()
        .rds(
            "CreateGlobalCluster",
            &[GLOBAL, ("SourceDBClusterIdentifier", &source)],
        )
        .await?;
    second.create_cluster_with(CLUSTER, 1, &[GLOBAL]).await?;
    let secondary = second
        .ready(CLUSTER, Cluster::is_connected_secondary)
        .await?;
    let membership = first
        .ready_cluster(CLUSTER)
        .await?
        .global
        .context("the cluster has left its global cluster")?;
    let mut target = first.target(membership.endpoint);
    // Trust both regions' CAs, since the writer endpoint moves from one region to the other.
    target.ca_pem += &second.target(secondary.endpoints.writer).ca_pem;
    let switch_over = async {
        prover.print_progress("requesting a switchover");
        let successor = second.arn("cluster", CLUSTER);
        first
            .api()
            .rds(
                "SwitchoverGlobalCluster",
                &[GLOBAL, ("TargetDbClusterIdentifier", &successor)],
            )
            .await?;
        let has_moved =
            |it: &GlobalCluster| it.home == second.api().region && it.transition.is_none();
        first.ready(&membership.global, has_moved).await?;
        first
            .ready(CLUSTER, Cluster::is_connected_secondary)
            .await
            .map(drop)
    };
    trial(
        prover,
        stage,
        ProveScenario::GlobalDatabase,
        ledger(target).await?,
        switch_over,
    )
    .await
}
