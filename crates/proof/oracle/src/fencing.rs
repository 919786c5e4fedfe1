//! Checks epoch fencing: each epoch has one primary, which holds every write acknowledged in earlier epochs.
//!
//! Precisely, for a history of acknowledgements and of the states that primaries began with:
//!
//! 1. all acknowledgements that carry the same epoch come from one node;
//! 2. a write acknowledged at epoch `e` is in the state that the primary of every epoch above `e` began with,
//!    whenever the acknowledgement came.
//!
//! The rule that later primaries hold every acknowledged write allows an acknowledgement to come late: the answer of a primary
//! that was replaced between the commit and the answer is right as long as its successor has the write. It forbids one of a write
//! that the successor does not have, which is what a stale primary would give.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::WriteId;

/// A primary's acknowledgement of one write, as the epoch fencing check records it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PrimaryWriteAck {
    /// The node whose database engine acknowledged the write.
    pub node: String,
    /// The failover epoch in which the acknowledging engine was the primary.
    pub epoch: u64,
    /// The acknowledgement's position in the order of events, or its time.
    pub at: u64,
    /// The id of the write that the primary acknowledged.
    pub write: WriteId,
}

/// The writes that a primary held when it began to accept writes in a failover epoch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WritesHeldAtPromotion {
    /// The failover epoch in which this node became the primary.
    pub epoch: u64,
    /// The node that is the primary in the failover epoch `epoch`.
    pub node: String,
    /// When the primary began to accept writes, in the same unit as `PrimaryWriteAck::at`.
    pub at: u64,
    /// Every write that the primary's database held when it began to accept writes.
    pub holds: BTreeSet<WriteId>,
}

/// Acknowledged writes, and each primary's initial state, in any order.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FencingHistory {
    /// Acknowledged writes.
    pub acknowledgements: Vec<PrimaryWriteAck>,
    /// The state with which each primary began to lead.
    pub beginnings: Vec<WritesHeldAtPromotion>,
}

/// A violation of epoch fencing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum FencingViolation {
    /// Two nodes acknowledged writes in the same failover epoch.
    TwoPrimaries {
        /// The failover epoch that had more than one primary.
        epoch: u64,
        /// The nodes that acknowledged writes in the same epoch, sorted by name.
        nodes: BTreeSet<String>,
    },
    /// A later primary began without an acknowledged write.
    NotContained {
        /// The acknowledged write.
        write: WriteId,
        /// The failover epoch in which the missing write was acknowledged.
        acknowledged_at: u64,
        /// The later epoch, whose primary lacks the write.
        missing_at: u64,
        /// The later epoch's primary, which lacks the acknowledged write.
        node: String,
    },
}

/// Finds all fencing violations. Reports at most one missing write for each new primary.
#[must_use]
pub fn check_fencing(history: &FencingHistory) -> Vec<FencingViolation> {
    let mut nodes: BTreeMap<u64, BTreeSet<String>> = BTreeMap::new();
    for ack in &history.acknowledgements {
        nodes.entry(ack.epoch).or_default().insert(ack.node.clone());
    }
    let two = nodes
        .into_iter()
        .filter(|(_, nodes)| nodes.len() > 1)
        .map(|(epoch, nodes)| FencingViolation::TwoPrimaries { epoch, nodes });
    let missing = history.beginnings.iter().filter_map(|beginning| {
        history
            .acknowledgements
            .iter()
            .find(|ack| ack.epoch < beginning.epoch && !beginning.holds.contains(&ack.write))
            .map(|ack| FencingViolation::NotContained {
                write: ack.write,
                acknowledged_at: ack.epoch,
                missing_at: beginning.epoch,
                node: beginning.node.clone(),
            })
    });
    two.chain(missing).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ack(node: &str, epoch: u64, at: u64) -> PrimaryWriteAck {
        PrimaryWriteAck {
            node: node.to_owned(),
            epoch,
            at,
            write: WriteId(at),
        }
    }

    fn begin(node: &str, epoch: u64, at: u64, holds: &[u64]) -> WritesHeldAtPromotion {
        WritesHeldAtPromotion {
            epoch,
            node: node.to_owned(),
            at,
            holds: holds.iter().copied().map(WriteId).collect(),
        }
    }

    #[test]
    fn one_primary_after_the_other_is_right_and_so_is_a_late_answer() {
        let history = FencingHistory {
            acknowledgements: vec![ack("a", 1, 1), ack("a", 1, 5), ack("b", 2, 6)],
            beginnings: vec![begin("a", 1, 0, &[]), begin("b", 2, 4, &[1, 5])],
        };
        assert_eq!(check_fencing(&history), []);
    }

    #[test]
    fn two_nodes_in_one_epoch_are_found() {
        let history = FencingHistory {
            acknowledgements: vec![ack("a", 3, 1), ack("b", 3, 2)],
            beginnings: Vec::new(),
        };
        assert!(matches!(
            &check_fencing(&history)[..],
            [FencingViolation::TwoPrimaries { epoch: 3, nodes }] if nodes.len() == 2
        ));
    }

    #[test]
    fn a_stale_primary_that_acknowledges_is_found() {
        let history = FencingHistory {
            acknowledgements: vec![ack("a", 1, 1), ack("a", 1, 9)],
            beginnings: vec![begin("b", 2, 4, &[1])],
        };
        assert_eq!(
            check_fencing(&history),
            [FencingViolation::NotContained {
                write: WriteId(9),
                acknowledged_at: 1,
                missing_at: 2,
                node: String::from("b"),
            }]
        );
    }

    #[test]
    fn a_write_must_survive_more_than_one_change_of_primary() {
        let history = FencingHistory {
            acknowledgements: vec![ack("a", 1, 1)],
            beginnings: vec![begin("b", 2, 4, &[1]), begin("c", 3, 8, &[])],
        };
        assert!(matches!(
            &check_fencing(&history)[..],
            [FencingViolation::NotContained { missing_at: 3, .. }]
        ));
    }
}
