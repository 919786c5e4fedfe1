//! The current status of a region's tables and partitions, for operators and for metrics.
//!
//! Joins the catalog's records with the nodes' replies: one RPC per node, and only on demand.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;
use tokio::task::JoinSet;

use quorate_base::{NodeId, RegionName};
use quorate_control::{Catalog, CatalogError, NodeRecord, StoredRecord};
use quorate_dynamo_global::ReplicationBacklog;
use quorate_region::transport::RpcClient;

use crate::messages::{CENSUS, NodeStatusRequest, PartitionReplicaStatus};
use crate::model::{
    IndexNumber, PartitionNumber, PartitionRecord, PartitionState, TableBillingMode, TableRecord,
    TableStatus,
};
use crate::transaction_ledger;

/// Longest wait for a node's answer.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(800);

/// Collects the status of tables and partitions from a region's nodes.
pub struct TableStatusCollector {
    catalog: Catalog,
    caller: Arc<RpcClient>,
}

/// A table's status.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct TableStatusReport {
    /// Its name.
    pub name: String,
    /// AWS's `TableStatus`.
    pub status: &'static str,
    /// AWS's `BillingMode`.
    pub billing: &'static str,
    /// The table's item count, summed over those partitions whose replicas answered the status request.
    pub items: u64,
    /// The items' size in bytes, by DynamoDB's rules.
    pub bytes: u64,
    /// The number of queued updates that the table's GSIs have not confirmed.
    pub outbox_entries: u64,
    /// Its partitions and those of its global indexes, by index and range.
    pub partitions: Vec<PartitionStatusReport>,
    /// The replication backlog to each other region of its global table, from the leaders that replied.
    pub replication: BTreeMap<RegionName, ReplicationBacklog>,
}

/// A partition's status.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct PartitionStatusReport {
    /// The partition's name, as in `p7`.
    pub partition: String,
    /// The GSI that the partition belongs to; none for the base table.
    pub index: Option<String>,
    /// The partition's state: `creating`, `serving` or `splitting`.
    pub state: &'static str,
    /// The partition's first hash position, as sixteen hexadecimal digits.
    pub first: String,
    /// The partition's last hash position.
    pub last: String,
    /// The partition's leader; none if no replica claims to lead.
    pub leader: Option<NodeId>,
    /// The partition's item count.
    pub items: u64,
    /// The items' size in bytes.
    pub bytes: u64,
    /// The number of queued updates that have not reached the GSIs.
    pub outbox_entries: u64,
    /// Recent read units per second, summed over the partition's replicas.
    pub reads_per_s: u64,
    /// Recent write units per second at the partition's leader.
    pub writes_per_s: u64,
    /// The status of each of the partition's replicas.
    pub replicas: Vec<ReplicaStatusReport>,
    /// The nodes that do not report their replica. The partition is degraded if there are any.
    pub missing: Vec<NodeId>,
    /// The replica move or rebuild in progress, if any.
    pub moving: Option<ReplicaMoveStatus>,
}

/// A replica move in progress.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct ReplicaMoveStatus {
    /// The node from which the replica is moved.
    pub leaves: NodeId,
    /// The node to which the replica is moved. It equals the source node when a replica that lost its data is rebuilt in place.
    pub joins: NodeId,
}

/// A replica's status.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct ReplicaStatusReport {
    /// The replica's node.
    pub node: NodeId,
    /// Whether the node answered and the replica runs there.
    pub answers: bool,
    /// The replica's lag in log entries behind the leader's applied index. For an unresponsive replica, it is based on what the
    /// leader knows it to have. None without a leader.
    pub lag_entries: Option<u64>,
}

impl TableStatusCollector {
    /// Creates a surveyor for the tables in this catalog.
    #[must_use]
    pub fn new(catalog: Catalog, caller: Arc<RpcClient>) -> TableStatusCollector {
        TableStatusCollector { catalog, caller }
    }

    /// Collects the status of all tables. A node that does not answer soon is left out.
    ///
    /// # Errors
    /// When the catalog cannot be read.
    pub async fn survey(&self) -> Result<Vec<TableStatusReport>, CatalogError> {
        let tables = self.catalog.list::<TableRecord>().await?;
        if tables.is_empty() {
            return Ok(Vec::new());
        }
        let partitions = self.catalog.list::<PartitionRecord>().await?;
        let counted = self.census().await?;
        let mut by_table: HashMap<&str, Vec<&StoredRecord<PartitionRecord>>> = HashMap::new();
        for stored in &partitions {
            let of_table = by_table.entry(&stored.record.table_name).or_default();
            of_table.push(stored);
        }
        let users = tables
            .iter()
            .filter(|t| !transaction_ledger::is_internal(&t.id));
        Ok(users
            .map(|table| {
                let of_table = by_table.remove(table.id.as_str()).unwrap_or_default();
                survey_table(table, &of_table, &counted)
            })
            .collect())
    }

    /// Fetches the replicas' status from the nodes that respond.
    async fn census(&self) -> Result<PartitionStatusReplies, CatalogError> {
        let mut under_way = JoinSet::new();
        for stored in self.catalog.list::<NodeRecord>().await? {
            let Ok(node) = stored.id.parse::<NodeId>() else {
                continue;
            };
            let caller = self.caller.clone();
            let address = stored.record.address;
            under_way.spawn(async move {
                let call = caller.call(&node, address, CENSUS, &NodeStatusRequest, ANSWER_TIMEOUT);
                let answer: Result<Vec<PartitionReplicaStatus>, _> = call.await;
                (node, answer)
            });
        }
        let mut replies = PartitionStatusReplies::new();
        while let Some(joined) = under_way.join_next().await {
            let Ok((node, Ok(counted))) = joined else {
                continue;
            };
            for one in counted {
                let of_partition = replies.entry(one.partition).or_default();
                of_partition.insert(node.clone(), one);
            }
        }
        Ok(replies)
    }
}

/// The replies about each partition, by node.
type PartitionStatusReplies = HashMap<PartitionNumber, BTreeMap<NodeId, PartitionReplicaStatus>>;

fn survey_table(
    table: &StoredRecord<TableRecord>,
    partitions: &[&StoredRecord<PartitionRecord>],
    replies: &PartitionStatusReplies,
) -> TableStatusReport {
    let record = &table.record;
    let mut own: Vec<_> = partitions
        .iter()
        .filter(|p| p.record.table == record.number)
        .collect();
    own.sort_by_key(|p| (p.record.index, p.record.range));
    let mut survey = TableStatusReport {
        name: table.id.clone(),
        status: match record.status {
            TableStatus::Creating => "CREATING",
            TableStatus::Updating => "UPDATING",
            TableStatus::Deleting => "DELETING",
            TableStatus::Active => "ACTIVE",
        },
        billing: match record.billing {
            TableBillingMode::Provisioned => "PROVISIONED",
            TableBillingMode::PayPerRequest => "PAY_PER_REQUEST",
        },
        items: 0,
        bytes: 0,
        outbox_entries: 0,
        partitions: Vec::new(),
        replication: BTreeMap::new(),
    };
    for stored in own {
        let Some(number) = PartitionNumber::of_record_id(&stored.id) else {
            continue;
        };
        let one = survey_partition(record, number, &stored.record, replies.get(&number));
        if stored.record.index == IndexNumber::TABLE {
            survey.items += one.items;
            survey.bytes += one.bytes;
            survey.outbox_entries += one.outbox_entries;
        }
        let led = one
            .leader
            .as_ref()
            .and_then(|leader| replies.get(&number)?.get(leader));
        for (peer, backlog) in led.iter().flat_map(|counted| &counted.backlogs) {
            if let Some((region, _)) = record
                .global
                .as_ref()
                .and_then(|global| global.place_of(*peer))
            {
                let all = survey.replication.entry(region.clone()).or_default();
                *all = backlog.clone().and(all);
            }
        }
        survey.partitions.push(one);
    }
    survey
}

fn survey_partition(
    table: &TableRecord,
    number: PartitionNumber,
    record: &PartitionRecord,
    replies: Option<&BTreeMap<NodeId, PartitionReplicaStatus>>,
) -> PartitionStatusReport {
    let reply = |node: &NodeId| replies.and_then(|replies| replies.get(node));
    let all = replies.into_iter().flatten();
    // After a leader change, two replicas may claim to lead. Trust the one that has applied more.
    let leader = all
        .filter(|(_, counted)| counted.measured.leads)
        .max_by_key(|(_, counted)| counted.measured.applied);
    // Without a leader, show the most advanced replica.
    let best = leader.map(|(_, counted)| counted).or_else(|| {
        let known = record.replicas.iter().filter_map(reply);
        known.max_by_key(|counted| counted.measured.applied)
    });
    let lag = |node: &NodeId| {
        let (_, leader) = leader?;
        if let Some(counted) = reply(node) {
            return Some(
                leader
                    .measured
                    .applied
                    .saturating_sub(counted.measured.applied),
            );
        }
        let matched = leader.matched.iter().find(|(of, _)| of == node);
        matched.map(|(_, at)| leader.last.saturating_sub(*at))
    };
    let index = table
        .global_indexes
        .iter()
        .find(|i| i.number == record.index);
    let measured = best.map(|counted| counted.measured);
    PartitionStatusReport {
        partition: number.to_string(),
        index: index.map(|index| index.name.clone()),
        state: match record.state {
            PartitionState::Creating => "creating",
            PartitionState::Serving => "serving",
            PartitionState::Splitting { .. } => "splitting",
        },
        first: format!("{:016x}", record.range.first),
        last: format!("{:016x}", record.range.last),
        leader: leader.map(|(node, _)| node.clone()),
        items: measured.map_or(0, |m| m.items),
        bytes: measured.map_or(0, |m| m.bytes),
        outbox_entries: measured.map_or(0, |m| m.outbox),
        reads_per_s: replies
            .into_iter()
            .flatten()
            .map(|(_, c)| c.measured.reads_per_s)
            .sum(),
        writes_per_s: leader.map_or(0, |(_, counted)| counted.measured.writes_per_s),
        replicas: record
            .replicas
            .iter()
            .map(|node| ReplicaStatusReport {
                node: node.clone(),
                answers: reply(node).is_some(),
                lag_entries: lag(node),
            })
            .collect(),
        missing: record
            .replicas
            .iter()
            .filter(|node| reply(node).is_none())
            .cloned()
            .collect(),
        moving: record.moving.as_ref().map(|moving| ReplicaMoveStatus {
            leaves: moving.leaves.clone(),
            joins: moving.joins.clone(),
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::messages::ReplicaStats;
    use crate::model::HashRange;

    fn node(zone: char) -> NodeId {
        let region: quorate_base::RegionName = "us-east-1".parse().unwrap();
        region.zone(zone).node(1)
    }

    fn counted(leads: bool, applied: u64, matched: Vec<(NodeId, u64)>) -> PartitionReplicaStatus {
        PartitionReplicaStatus {
            partition: PartitionNumber(1),
            measured: ReplicaStats {
                leads,
                applied,
                items: applied,
                bytes: 10 * applied,
                outbox: 2,
                reads_per_s: 3,
                writes_per_s: 5,
            },
            last: 120,
            backlogs: BTreeMap::new(),
            matched,
        }
    }

    fn survey(replies: &[(char, PartitionReplicaStatus)]) -> PartitionStatusReport {
        let record = PartitionRecord {
            table_name: "t".into(),
            table: crate::model::TableNumber(1),
            index: IndexNumber::TABLE,
            range: HashRange::ALL,
            replicas: ['a', 'b', 'c'].map(node).to_vec(),
            preferred: node('a'),
            state: PartitionState::Serving,
            split_off: None,
            successors: Vec::new(),
            stored_under: None,
            backfilled: Default::default(),
            began_with: None,
            homes: Default::default(),
            founders: Vec::new(),
            joined: Default::default(),
            moving: None,
        };
        let replies = replies.iter().map(|(z, c)| (node(*z), c.clone())).collect();
        let table = transaction_ledger::record(
            crate::model::TableNumber(1),
            quorate_base::UnixMillis::default(),
        );
        survey_partition(&table, PartitionNumber(1), &record, Some(&replies))
    }

    #[test]
    fn distances_are_from_the_leader() {
        let matched = vec![(node('a'), 120), (node('b'), 119), (node('c'), 20)];
        let view = survey(&[
            ('a', counted(true, 110, matched)),
            ('b', counted(false, 100, vec![])),
        ]);
        assert_eq!(view.leader, Some(node('a')));
        assert_eq!(view.missing, [node('c')]);
        assert_eq!((view.reads_per_s, view.writes_per_s), (6, 5));
        assert_eq!(
            (view.items, view.bytes, view.outbox_entries),
            (110, 1_100, 2)
        );
        let lags: Vec<_> = view
            .replicas
            .iter()
            .map(|r| (r.answers, r.lag_entries))
            .collect();
        assert_eq!(
            lags,
            [(true, Some(0)), (true, Some(10)), (false, Some(100))]
        );
    }

    #[test]
    fn without_a_leader_no_distance_is_reported() {
        let view = survey(&[('b', counted(false, 100, vec![]))]);
        assert_eq!((view.leader, view.items), (None, 100));
        assert!(view.replicas.iter().all(|r| r.lag_entries.is_none()));
    }
}
