//! Chooses the leader of a split's right half: another node, if that spreads the load.
//!
//! The leader is chosen before the split. The right half's local replica then starts no election, and asks the chosen one to do
//! so. A leader elected first could be replaced only after its followers' election timeout. The right half is published once it
//! has a leader.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use quorate_base::NodeId;
use quorate_consensus::voter_id;

use crate::host::leader_tasks::LeaderTaskContext;
use crate::host::replica::PartitionReplica;
use crate::model::{PartitionNumber, PartitionRecord};

/// How long a split's new partition waits for its intended leader to take over. After that, this node leads it.
const SUCCESSOR_TIMEOUT: Duration = Duration::from_millis(600);
/// The timeout for this node to become the leader of the new partition that a split created.
const OWN_TIMEOUT: Duration = Duration::from_secs(2);
/// The timeout for asking the intended leader of a split's new partition to start an election.
const ASK_TIMEOUT: Duration = Duration::from_millis(200);
/// The time allowed for an election before it is requested again.
const ELECTION_TIME: Duration = Duration::from_millis(150);
/// The polling interval while a split's new partition waits for a leader.
const POLL_PAUSE: Duration = Duration::from_millis(5);
/// The most log entries by which a replica may lag, and still be chosen to lead a split's right half.
const BEHIND_MAX: u64 = 64;

/// Chooses the leader of a split's new partition: one of `able` that leads fewer partitions than this node, which keeps leading the
/// old partition.
fn decide_successor(
    own: &NodeId,
    able: &[NodeId],
    leads: &BTreeMap<NodeId, usize>,
) -> Option<NodeId> {
    let leads = |node: &NodeId| leads.get(node).copied().unwrap_or(0);
    let others = able.iter().filter(|node| *node != own);
    let successor = others.min_by_key(|node| (leads(node), (*node).clone()))?;
    (leads(successor) < leads(own)).then(|| successor.clone())
}

/// Chooses another node to lead a split's new (right) partition. This node keeps leading the left one.
pub(crate) fn choose(
    reach: &LeaderTaskContext,
    left: &PartitionReplica,
    record: &PartitionRecord,
) -> Option<NodeId> {
    let progress = left.group.progress();
    let follows = |node: &&NodeId| {
        let matched = progress.matched.get(&voter_id(node));
        matched.is_some_and(|at| at + BEHIND_MAX >= progress.last)
    };
    let able: Vec<NodeId> = record.replicas.iter().filter(follows).cloned().collect();
    let mut leads: BTreeMap<NodeId, usize> = BTreeMap::new();
    for stored in reach.catalog.view().list::<PartitionRecord>().ok()? {
        *leads.entry(stored.record.preferred).or_default() += 1;
    }
    decide_successor(&reach.own, &able, &leads)
}

/// Waits until a split's right half has a leader, preferably `successor`, and returns that leader.
pub(crate) async fn await_leader(
    reach: &LeaderTaskContext,
    right: PartitionNumber,
    successor: NodeId,
) -> NodeId {
    let id = voter_id(&successor);
    let deadline = Instant::now() + SUCCESSOR_TIMEOUT;
    let mut ask_at = Instant::now();
    while Instant::now() < deadline {
        if let Some(replica) = reach.replicas.get(right) {
            if replica.group.leadership().leader == Some(id) {
                return successor;
            }
            if Instant::now() >= ask_at {
                // The chosen node does not know the new Raft group until it has applied the split itself.
                let reply = replica.group.ask_to_campaign(id, ASK_TIMEOUT).await;
                if matches!(reply, Ok(true)) {
                    ask_at = Instant::now() + ELECTION_TIME;
                }
            }
        }
        tokio::time::sleep(POLL_PAUSE).await;
    }
    if let Some(replica) = reach.replicas.get(right)
        && let Err(e) = replica.group.elect(OWN_TIMEOUT).await
    {
        tracing::debug!(partition = %right, error = %e, "the right half of a split has no leader yet");
    }
    reach.own.clone()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(name: &str) -> NodeId {
        format!("us-east-1{name}").parse().unwrap()
    }

    #[test]
    fn the_right_half_is_led_by_who_leads_least() {
        let all = ["a-1", "b-1", "c-1"].map(node);
        let cases = [
            ([1, 0, 0], &all[..], Some("b-1")),
            ([2, 1, 0], &all[..], Some("c-1")),
            ([1, 1, 1], &all[..], None),
            ([0, 3, 3], &all[..], None),
            ([2, 1, 0], &all[..2], Some("b-1")),
            ([2, 1, 0], &all[..1], None),
        ];
        for (leads, able, successor) in cases {
            let leads = all.iter().cloned().zip(leads).collect();
            let decided = decide_successor(&all[0], able, &leads);
            assert_eq!(decided, successor.map(node), "{leads:?}");
        }
    }
}
