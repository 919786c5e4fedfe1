//! Background work of a partition's leader for a global table.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use tokio::time::sleep;

use quorate_dynamo_store::{
    GlobalReplicationConfig, GlobalReplicationState, GlobalTableKeyRange, GlobalTableRaftEntry,
    HybridTime,
};

use crate::clock_slew::slew;
use crate::partition_leader::{PartitionLeaderHandle, ReplicationError, carry_out};
use crate::send::{ReplicationSender, SendProgressByPeer};
use crate::strong_consistency::finish;

/// The interval at which a global table's partition checks whether its replication configuration or its leader has changed.
const POLL_EVERY: Duration = Duration::from_millis(100);
const SWEEP_EVERY: Duration = Duration::from_secs(1);
/// A Paxos ballot that is pending for this long counts as abandoned by its writer.
const ORPHANED_AFTER: Duration = Duration::from_secs(3);

/// Applies a replication plan to the partition, unless it has that revision or a later one.
///
/// # Errors
/// When the partition has no quorum, or another leader.
pub async fn apply_plan(
    leader: &impl PartitionLeaderHandle,
    revision: u64,
    plan: &GlobalReplicationConfig,
) -> Result<(), ReplicationError> {
    if leader.partition().sharing().lacks(revision, plan) {
        carry_out(leader, GlobalTableRaftEntry::Plan(revision, plan.clone())).await?;
    }
    Ok(())
}

/// Whether a global table's partition has writes to replicate or rows to purge, so that [`replicate_and_purge`] must run.
#[must_use]
pub fn has_work(sharing: &GlobalReplicationState) -> bool {
    !sharing.peers.is_empty() || sharing.has_waste()
}

/// Replicates a partition's writes to the global table's other regions, and purges obsolete rows. Returns when the replication
/// configuration or the partition's leader changes.
///
/// # Errors
/// When the partition has split or has no quorum. The next call resumes from the partition's state.
pub async fn replicate_and_purge(
    leader: &impl PartitionLeaderHandle,
    progress: &SendProgressByPeer,
) -> Result<(), ReplicationError> {
    let began = leader.partition().sharing();
    let is_same = || {
        let now = leader.partition().sharing();
        leader.leads() && now.revision == began.revision && has_work(&now)
    };
    let lasts = async {
        while is_same() {
            sleep(POLL_EVERY).await;
        }
    };
    let senders = try_join_all(began.plan.peers.iter().copied().map(|to| {
        ReplicationSender {
            leader,
            to,
            progress,
        }
        .run()
    }));
    let work = async {
        tokio::try_join!(biased; senders, sweep(leader), slew(leader), finish_orphans(leader))
    };
    tokio::select! {
        biased;
        () = lasts => Ok(()),
        failed = work => failed.map(drop),
    }
}

async fn sweep(leader: &impl PartitionLeaderHandle) -> Result<(), ReplicationError> {
    let partition = leader.partition();
    loop {
        let sharing = partition.sharing();
        if !sharing.has_waste() {
            sleep(SWEEP_EVERY).await;
            continue;
        }
        let mut rest = (sharing.swept < sharing.horizon)
            .then(|| GlobalTableKeyRange::from(partition.spec().range));
        while let Some(span) = rest {
            let page = partition.tombstones(&span)?;
            let marks: Vec<_> = page
                .found
                .into_iter()
                .filter_map(|(key, time)| (time < sharing.horizon).then_some(key))
                .collect();
            if marks.is_empty() {
                tokio::task::yield_now().await;
            } else {
                carry_out(
                    leader,
                    GlobalTableRaftEntry::Sweep {
                        marks,
                        swept: HybridTime::default(),
                    },
                )
                .await?;
            }
            rest = page.rest;
        }
        carry_out(
            leader,
            GlobalTableRaftEntry::Sweep {
                marks: Vec::new(),
                swept: sharing.horizon,
            },
        )
        .await?;
    }
}

/// Completes abandoned Paxos rounds. A region may fail after it acknowledges a write and before it tells its peers, and
/// eventually consistent reads must still see that write.
async fn finish_orphans(leader: &impl PartitionLeaderHandle) -> Result<(), ReplicationError> {
    let partition = leader.partition();
    let mut before = BTreeSet::new();
    while partition.is_strong() {
        let now = BTreeSet::from_iter(partition.promises(&partition.spec().range.into())?.found);
        // Errors are ignored: the next poll retries the abandoned Paxos rounds, and the replication tasks report an unreachable
        // region.
        join_all(
            now.intersection(&before)
                .map(|(key, ballot)| finish(leader, key, *ballot)),
        )
        .await;
        before = now;
        sleep(ORPHANED_AFTER).await;
    }
    Ok(())
}
