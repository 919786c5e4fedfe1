//! The copies of tables, Aurora clusters, caches and the catalog. All but the caches' lie in stores that a node has one each of.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context, ensure};
use serde::Serialize;

use quorate_base::NodeId;
use quorate_disposal::Owner;
use quorate_dynamodb::survey::TableSurvey;
use quorate_elasticache::model::Cache;
use quorate_installation::reach::GatewayRegion;
use quorate_views::status::{ClusterVolume, NodeStatus, RegionStatus, region_status};

use super::show::CopyRow;
use crate::damage::Store;
use crate::store_scrub::{NodeCopies, STORE_METHOD, StoreOrder};
use crate::table::{print_json, print_table, say};

const ANSWER_WAIT: Duration = Duration::from_secs(10);
const SCRUB_WAIT: Duration = Duration::from_secs(24 * 3_600);

/// One copy, as the region's status has it.
struct Replica {
    node: NodeId,
    role: String,
    position: Option<String>,
    health: &'static str,
}

/// A resource whose copies are kept by a quorum, or by Redis.
pub(super) struct ReplicatedResource {
    pub(super) kind: &'static str,
    region: GatewayRegion,
    nodes: Vec<NodeStatus>,
    replicas: Vec<Replica>,
    store: Option<Store>,
    owner: Option<Owner>,
}

#[derive(Serialize)]
struct ScrubRow {
    node: NodeId,
    /// The damage, or why the copy was not scrubbed.
    failure: Option<String>,
}

impl ReplicatedResource {
    pub(super) async fn all_named(
        region: &GatewayRegion,
        name: &str,
    ) -> anyhow::Result<Vec<ReplicatedResource>> {
        let status = region_status(region.name(), &region.remote, Some(&region.surveyor())).await?;
        let resource = |kind, store, owner, replicas| ReplicatedResource {
            kind,
            region: region.clone(),
            nodes: status.nodes.clone(),
            replicas,
            store,
            owner,
        };
        let lower = name.to_lowercase();
        let table = status.tables.iter().find(|it| it.name == name);
        let volume = status.volumes.iter().find(|it| it.cluster == lower);
        let cache = region.remote.catalog().view().read::<Cache>(&lower)?;
        let cache = cache.map(|it| Owner::Cache(it.record.resource_id));
        let found = [
            table.map(|it| resource("table", Some(Store::Tables), None, of_table(it))),
            volume.map(|it| resource("cluster", Some(Store::Segments), None, of_volume(it))),
            cache.map(|it| resource("cache", None, Some(it), of_cache(&status, &lower))),
            (name == "catalog")
                .then(|| resource("region", Some(Store::Catalog), None, of_catalog(&status))),
        ];
        Ok(found.into_iter().flatten().collect())
    }

    async fn ask(
        &self,
        node: &NodeId,
        order: StoreOrder,
        within: Duration,
    ) -> anyhow::Result<NodeCopies> {
        let known = self.nodes.iter().find(|it| it.node == *node && it.alive);
        let address = known
            .with_context(|| format!("the node {node} is down"))?
            .address;
        let answer = self
            .region
            .caller
            .call(node, address, STORE_METHOD, &order, within);
        answer
            .await
            .with_context(|| format!("the node {node} does not answer"))
    }

    fn store(&self) -> anyhow::Result<Store> {
        self.store.context("a cache serves from memory, and its engines copy that. Remove a replica and add one for a fresh copy")
    }

    pub(super) async fn rows(&self) -> Vec<CopyRow> {
        let mut answers = BTreeMap::new();
        for NodeStatus { node, .. } in &self.nodes {
            answers.insert(
                node,
                self.ask(node, StoreOrder::Describe, ANSWER_WAIT).await,
            );
        }
        let mut rows = Vec::from_iter(self.replicas.iter().map(|replica| {
            let answer = answers.get(&replica.node).map(Result::as_ref);
            let scrub = answer
                .and_then(Result::ok)
                .and_then(|it| it.scrubs.get(&self.store?));
            CopyRow {
                node: replica.node.clone(),
                role: replica.role.clone(),
                position: replica.position.clone(),
                scrubbed_at: scrub.map(|it| it.began_at),
                health: match (answer, scrub.and_then(|it| it.damage.as_ref())) {
                    (Some(Err(error)), _) => format!("unknown: {error}"),
                    (_, Some((_, why))) => format!("to be refilled: {why}"),
                    _ => replica.health.to_owned(),
                },
                files: None,
            }
        }));
        for (node, copies) in answers
            .into_iter()
            .filter_map(|(node, it)| Some((node, it.ok()?)))
        {
            let set_aside = copies
                .set_aside
                .into_iter()
                .filter(|(store, _)| Some(*store) == self.store);
            rows.extend(set_aside.map(|(_, files)| {
                CopyRow::retired(node, String::from("set aside until you remove it"), files)
            }));
            let retired = copies
                .retired
                .into_iter()
                .filter(|it| Some(&it.owner) == self.owner.as_ref());
            rows.extend(retired.map(|copy| CopyRow::of_retired(node, copy)));
        }
        rows
    }

    /// Has a node refill the store that holds its copies.
    pub(super) async fn rebuild(&self, node: &NodeId) -> anyhow::Result<()> {
        let store = self.store()?;
        ensure!(
            self.replicas.iter().any(|it| it.node == *node),
            "{node} has no copy of this {}",
            self.kind
        );
        self.ask(node, StoreOrder::Rebuild(store), ANSWER_WAIT)
            .await?;
        say(&format!(
            "{node} restarts once the region lacks nothing else. It sets all its copies of this kind aside, and the other zones refill them."
        ));
        Ok(())
    }

    /// Fails unless every store with a copy was read and is intact.
    pub(super) async fn scrub(&self, as_json: bool) -> anyhow::Result<()> {
        let (store, mut rows) = (self.store()?, Vec::new());
        for node in BTreeSet::from_iter(self.replicas.iter().map(|it| &it.node)) {
            let failure = match self.ask(node, StoreOrder::Scrub(store), SCRUB_WAIT).await {
                Ok(mut copies) => copies
                    .scrubs
                    .remove(&store)
                    .and_then(|it| it.damage)
                    .map(|(_, why)| format!("damaged: {why}")),
                Err(error) => Some(format!("not read: {error}")),
            };
            rows.push(ScrubRow {
                node: node.clone(),
                failure,
            });
        }
        if as_json {
            print_json(&rows)?;
        } else {
            let cells = |row: &ScrubRow| {
                [
                    row.node.to_string(),
                    row.failure
                        .clone()
                        .unwrap_or_else(|| String::from("intact")),
                ]
            };
            print_table(["NODE", "RESULT"], rows.iter().map(cells).collect());
        }
        ensure!(
            rows.iter().all(|row| row.failure.is_none()),
            "not all copies are known to be intact. A node with a damaged one restarts to refill it"
        );
        Ok(())
    }
}

fn of_table(table: &TableSurvey) -> Vec<Replica> {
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
        Replica {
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

fn of_volume(volume: &ClusterVolume) -> Vec<Replica> {
    Vec::from_iter(volume.segments().map(|(group, segment)| Replica {
        node: segment.node.clone(),
        role: format!("segment {} of group {}", segment.copy, group.0),
        position: segment.scl.map(|lsn| lsn.0.to_string()),
        health: segment.health.as_str(),
    }))
}

fn of_cache(status: &RegionStatus, id: &str) -> Vec<Replica> {
    let members = status
        .resources
        .iter()
        .filter(|it| it.shard.is_some() && it.resource == id);
    Vec::from_iter(members.filter_map(|member| {
        Some(Replica {
            node: member.node.clone()?,
            role: format!("{} {}", member.role, member.id),
            position: member.lag_bytes.map(|lag| format!("{lag} bytes behind")),
            health: match member.engine.as_deref() {
                Some("leading") => "running",
                Some("following") if member.in_sync => "in sync",
                Some("following") => "not in sync",
                _ => "not running",
            },
        })
    }))
}

fn of_catalog(status: &RegionStatus) -> Vec<Replica> {
    Vec::from_iter(
        status
            .nodes
            .iter()
            .filter(|it| it.voter)
            .map(|voter| Replica {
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
