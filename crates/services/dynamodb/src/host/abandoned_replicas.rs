//! Removes this node's replicas of partitions that no catalog record names any more, such as those of a table deleted while the
//! node was down.
//!
//! Invariant: the local catalog view alone never justifies a removal. It may lag behind the partitions' Raft logs: this node
//! applies a split before it sees the split's record. A replica that forgets its votes and log entries can make its group lose an
//! acknowledged write.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_base::NodeId;
use quorate_control::StoredRecord;

use crate::host::partition_host::{PartitionHost, ReplicaReconcileError};
use crate::model::{PartitionNumber, PartitionRecord};

/// The timeout for the catalog's quorum read.
const CATALOG_TIMEOUT: Duration = Duration::from_secs(1);

/// Removes this node's replicas of those candidate partitions that the catalog's latest committed state does not place here.
pub(crate) async fn remove_abandoned(
    host: &PartitionHost,
    candidates: &[PartitionNumber],
) -> Result<(), ReplicaReconcileError> {
    let listed =
        tokio::time::timeout(CATALOG_TIMEOUT, host.catalog.list::<PartitionRecord>()).await;
    let Ok(listed) = listed else {
        return Ok(());
    };
    for number in decide_abandoned(candidates, &listed?, &host.config.own.node) {
        host.remove(number).await?;
    }
    Ok(())
}

/// The candidates that the catalog does not place on this node, neither by their own record nor by a parent's pending split or
/// bulk load.
fn decide_abandoned(
    candidates: &[PartitionNumber],
    records: &[StoredRecord<PartitionRecord>],
    node: &NodeId,
) -> Vec<PartitionNumber> {
    let mut placed = BTreeSet::new();
    for stored in records {
        if !stored.record.places(node) {
            continue;
        }
        placed.extend(PartitionNumber::of_record_id(&stored.id));
        placed.extend(stored.record.pending_children());
    }
    let abandoned = candidates.iter().filter(|number| !placed.contains(number));
    abandoned.copied().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{
        DataFolderId, HashRange, IndexNumber, PartitionState, ReplicaMove, ReplicaMoveStage,
        TableNumber,
    };
    use quorate_base::Revision;

    fn stored(
        number: u64,
        replicas: &[&str],
        state: PartitionState,
    ) -> StoredRecord<PartitionRecord> {
        let replicas: Vec<NodeId> = replicas.iter().map(|n| n.parse().unwrap()).collect();
        StoredRecord {
            id: PartitionNumber(number).record_id(),
            revision: Revision(1),
            record: PartitionRecord {
                table_name: String::from("t"),
                table: TableNumber(1),
                index: IndexNumber::TABLE,
                range: HashRange::ALL,
                preferred: replicas[0].clone(),
                replicas,
                state,
                split_off: None,
                successors: Vec::new(),
                stored_under: None,
                began_with: None,
                backfilled: BTreeSet::new(),
                homes: Default::default(),
                founders: Vec::new(),
                joined: BTreeSet::new(),
                moving: None,
            },
        }
    }

    #[test]
    fn only_what_no_record_names_is_abandoned() {
        let here = "us-east-1a-1";
        let there = "us-east-1b-1";
        let splitting = PartitionState::Splitting {
            at: 7,
            right: PartitionNumber(9),
        };
        let records = [
            stored(1, &[here, there], PartitionState::Serving),
            stored(2, &[there], PartitionState::Serving),
            stored(3, &[here], splitting),
        ];
        let mut moves = stored(5, &[there], PartitionState::Serving);
        moves.record.moving = Some(ReplicaMove {
            leaves: there.parse().unwrap(),
            joins: here.parse().unwrap(),
            home: DataFolderId(1),
            stage: ReplicaMoveStage::Leaving,
        });
        moves.record.successors.push(PartitionNumber(6));
        let records = [&records[..], &[moves]].concat();
        let candidates = [1, 2, 3, 4, 5, 6, 9].map(PartitionNumber);
        let abandoned = decide_abandoned(&candidates, &records, &here.parse().unwrap());
        assert_eq!(abandoned, [2, 4].map(PartitionNumber));
    }
}
