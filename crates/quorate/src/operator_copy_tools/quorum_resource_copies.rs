//! The copies of tables, Aurora clusters and the catalog. They lie in stores that a node has one each of.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::ensure;

use quorate_base::{NodeId, UnixMillis};
use quorate_disposal::CopyOwner;
use quorate_dynamodb::operator_table_status::TableStatusReport;
use quorate_rds::clusters::model::ClusterSnapshot;
use quorate_views::status::{ClusterVolumeStatus, RegionStatus, region_status};

use super::node_client::{ANSWER_WAIT, CopyRepairRegionContext, READ_WAIT};
use super::output_rows::{CopyRow, ScrubRow};
use crate::store_quarantine::NodeStoreKind;
use crate::store_scrub::{
    NodeStoreReport, PAGES_METHOD, STORE_METHOD, StoreMaintenanceRequest, StoreScrubResult,
};

/// One copy, as the region's status has it.
struct QuorumStoreCopyStatus {
    node: NodeId,
    role: String,
    position: Option<String>,
    health: &'static str,
}

/// A resource whose copies are kept by a quorum.
pub(super) struct QuorumResourceCopies {
    pub(super) kind: &'static str,
    pub(super) name: String,
    pub(super) store: NodeStoreKind,
    /// The id of a cluster's volume.
    volume: Option<String>,
    nodes: CopyRepairRegionContext,
    replicas: Vec<QuorumStoreCopyStatus>,
}

async fn status_of(nodes: &CopyRepairRegionContext) -> anyhow::Result<RegionStatus> {
    let region = &nodes.region;
    region_status(
        region.name(),
        &region.remote,
        Some(&region.partition_status_client()),
    )
    .await
}

/// Gives a node an order, and returns the last scrub of one of its stores.
async fn order(
    nodes: &CopyRepairRegionContext,
    node: &NodeId,
    store: NodeStoreKind,
    order: StoreMaintenanceRequest,
) -> anyhow::Result<Option<StoreScrubResult>> {
    let within = if matches!(order, StoreMaintenanceRequest::Scrub(_)) {
        READ_WAIT
    } else {
        ANSWER_WAIT
    };
    let mut copies: NodeStoreReport = nodes.call(node, STORE_METHOD, &order, within).await?;
    Ok(copies.scrubs.remove(&store))
}

/// When a node's store was last found intact, while all its replicas and segments answer that they have caught up.
pub(super) async fn refilled_store(
    nodes: &CopyRepairRegionContext,
    node: &NodeId,
    owner: &CopyOwner,
) -> anyhow::Result<Option<UnixMillis>> {
    let Some(store) = NodeStoreKind::ALL
        .into_iter()
        .find(|it| it.owner() == *owner)
    else {
        return Ok(None);
    };
    let is_refilled = status_of(nodes).await?.missing_redundancy().is_empty();
    let scrub = order(nodes, node, store, StoreMaintenanceRequest::Describe).await?;
    Ok(scrub
        .filter(|it| is_refilled && it.damage.is_none())
        .map(|it| it.began_at))
}

impl QuorumResourceCopies {
    pub(super) async fn all_named(
        nodes: &CopyRepairRegionContext,
        name: &str,
    ) -> anyhow::Result<Vec<QuorumResourceCopies>> {
        let status = status_of(nodes).await?;
        let resource = |kind, name: &str, store, replicas| QuorumResourceCopies {
            kind,
            name: name.to_owned(),
            store,
            volume: None,
            nodes: nodes.clone(),
            replicas,
        };
        let table = status.tables.iter().find(|it| it.name == name);
        let volume = status
            .volumes
            .iter()
            .find(|it| it.cluster.eq_ignore_ascii_case(name));
        let found = [
            table.map(|it| resource("table", name, NodeStoreKind::Tables, of_table(it))),
            volume.map(|it| QuorumResourceCopies {
                volume: Some(it.resource_id.clone()),
                ..resource(
                    "cluster",
                    &it.cluster,
                    NodeStoreKind::Segments,
                    of_volume(it),
                )
            }),
            (name == "catalog")
                .then(|| resource("region", name, NodeStoreKind::Catalog, of_catalog(&status))),
        ];
        Ok(found.into_iter().flatten().collect())
    }

    fn hosts(&self) -> BTreeSet<&NodeId> {
        self.replicas.iter().map(|it| &it.node).collect()
    }

    pub(super) async fn rows(&self) -> Vec<CopyRow> {
        let mut scrubs = BTreeMap::new();
        for node in self.hosts() {
            scrubs.insert(
                node,
                order(
                    &self.nodes,
                    node,
                    self.store,
                    StoreMaintenanceRequest::Describe,
                )
                .await,
            );
        }
        Vec::from_iter(self.replicas.iter().map(|replica| {
            let scrub = &scrubs[&replica.node];
            let health = match scrub {
                Err(error) => format!("unknown: {error}"),
                Ok(Some(StoreScrubResult {
                    damage: Some((_, why)),
                    ..
                })) => format!("to be refilled: {why}"),
                Ok(_) => replica.health.to_owned(),
            };
            let scrubbed_at = scrub.iter().flatten().next().map(|it| it.began_at);
            CopyRow::live(
                &replica.node,
                replica.role.clone(),
                replica.position.clone(),
                scrubbed_at,
                health,
            )
        }))
    }

    /// Has a node refill the store that holds its copies.
    pub(super) async fn rebuild(&self, node: &NodeId) -> anyhow::Result<String> {
        ensure!(
            self.hosts().contains(node),
            "{node} has no copy of this {}",
            self.kind
        );
        order(
            &self.nodes,
            node,
            self.store,
            StoreMaintenanceRequest::Rebuild(self.store),
        )
        .await?;
        Ok(format!(
            "{node} restarts once the region lacks nothing else. It retires all its copies of this kind, and the other zones refill them."
        ))
    }

    pub(super) async fn scrub(&self) -> Vec<ScrubRow> {
        let mut rows = Vec::new();
        for node in self.hosts() {
            let scrub = order(
                &self.nodes,
                node,
                self.store,
                StoreMaintenanceRequest::Scrub(self.store),
            )
            .await;
            let finding = match (scrub.map(|it| Some(it?.damage?.1)), &self.volume) {
                (Ok(None), Some(volume)) => {
                    let bad = self
                        .nodes
                        .call::<_, usize>(node, PAGES_METHOD, volume, READ_WAIT)
                        .await;
                    bad.map(|bad| {
                        (bad > 0)
                            .then(|| format!("{bad} pages, which are fetched from other nodes"))
                    })
                }
                (finding, _) => finding,
            };
            rows.push(ScrubRow::of(node, finding));
        }
        rows
    }

    /// Its name, and those that a cluster had when its snapshots were taken.
    pub(super) fn names_of_backups(&self) -> Vec<String> {
        let is_own = |it: &ClusterSnapshot| Some(&it.cluster_resource_id) == self.volume.as_ref();
        // The node that scrubs reports records that cannot be read.
        let snapshots = self
            .nodes
            .catalog()
            .view()
            .select(is_own)
            .unwrap_or_default();
        let former = snapshots.into_iter().map(|it| it.record.cluster);
        Vec::from_iter(BTreeSet::from_iter(former.chain([self.name.clone()])))
    }
}

fn of_table(table: &TableStatusReport) -> Vec<QuorumStoreCopyStatus> {
    let replicas = table
        .partitions
        .iter()
        .flat_map(|it| it.replicas.iter().map(move |replica| (it, replica)));
    Vec::from_iter(replicas.map(|(partition, replica)| {
        let role = if partition.leader.as_ref() == Some(&replica.node) {
            "leader"
        } else {
            "follower"
        };
        QuorumStoreCopyStatus {
            node: replica.node.clone(),
            role: format!("{role} of {}", partition.partition),
            position: replica
                .lag_entries
                .map(|lag| format!("{lag} entries behind")),
            health: if replica.answers {
                "running"
            } else {
                "not running"
            },
        }
    }))
}

fn of_volume(volume: &ClusterVolumeStatus) -> Vec<QuorumStoreCopyStatus> {
    Vec::from_iter(
        volume
            .segments()
            .map(|(group, segment)| QuorumStoreCopyStatus {
                node: segment.node.clone(),
                role: format!("segment {} of group {}", segment.copy, group.0),
                position: segment.scl.map(|lsn| lsn.0.to_string()),
                health: segment.health.as_str(),
            }),
    )
}

fn of_catalog(status: &RegionStatus) -> Vec<QuorumStoreCopyStatus> {
    Vec::from_iter(
        status
            .nodes
            .iter()
            .filter(|it| it.voter)
            .map(|voter| QuorumStoreCopyStatus {
                node: voter.node.clone(),
                role: String::from(if voter.node == status.leader {
                    "leader"
                } else {
                    "follower"
                }),
                position: None,
                health: "running",
            }),
    )
}
