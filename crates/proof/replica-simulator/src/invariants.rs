//! The invariant violations that the simulation checks for.

use std::collections::{BTreeMap, BTreeSet};

use quorate_oracle::linearizability::RegisterOperation;

/// An invariant violation that the simulation found.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum InvariantViolation {
    /// Two replicas of a partition hold a lease at the same time.
    TwoLeases {
        /// The partition that has two leaseholders.
        partition: u64,
        /// The nodes of the two replicas that hold the partition's read lease at the same time.
        nodes: (usize, usize),
    },
    /// Two replicas of a partition applied different commands at the same position.
    Diverged {
        /// The partition whose replicas diverged.
        partition: u64,
        /// The node whose state machine diverged.
        node: usize,
        /// The command's position in the partition's sequence of applied commands.
        at: u64,
    },
    /// A key's operation history is not linearizable. Holds the operation at which the checker got stuck.
    NotLinearizable(Box<RegisterOperation>),
    /// The linearizability checker could not reach a verdict on this key.
    Undecided(String),
    /// An item whose write was acknowledged is missing.
    Lost(String),
    /// An item is present although its write definitely failed.
    Undead(String),
    /// An item is in two partitions, or in one whose range does not hold it.
    Misplaced(String),
    /// A counter's final value does not match its increments.
    Miscounted {
        /// The key of the counter whose final value is wrong.
        key: String,
        /// The counter's final value.
        final_value: u64,
        /// The lowest and highest final value that the counter may have, given its acknowledged increments and those of unknown
        /// outcome.
        within: (u64, u64),
    },
    /// A partition's replicas still differ at the end of the simulation, after the faults have stopped.
    Unequal {
        /// The partition whose replicas differ.
        partition: u64,
        /// Two nodes whose replicas of the partition differ.
        nodes: (usize, usize),
    },
    /// The system makes no progress, although no fault is active.
    Stuck(String),
    /// A replica fails to start, although no fault explains it.
    NotStarted(String),
}

/// The count and the running hash of the commands that a state machine has applied.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct AppliedCommandHash {
    pub(crate) count: u64,
    pub(crate) sum: u64,
}

impl AppliedCommandHash {
    pub(crate) fn link(self, term: u64, command: &[u8]) -> AppliedCommandHash {
        let mut sum = self.sum ^ 0xCBF2_9CE4_8422_2325;
        for byte in term.to_le_bytes().iter().chain(command) {
            sum = (sum ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01B3);
        }
        AppliedCommandHash {
            count: self.count + 1,
            sum,
        }
    }
}

/// The commands applied at each position of each partition, and the history of leaderships.
#[derive(Debug, Default)]
pub(crate) struct ObservedRaftHistory {
    applied: BTreeMap<(u64, u64), u64>,
    /// All leaderships seen, as (partition, term, node).
    pub(crate) leaderships: BTreeSet<(u64, u64, usize)>,
    pub(crate) snapshots: u64,
}

impl ObservedRaftHistory {
    /// Records a replica's count and hash of applied commands, to detect divergence between replicas.
    pub(crate) fn applied(
        &mut self,
        partition: u64,
        node: usize,
        chain: AppliedCommandHash,
    ) -> Option<InvariantViolation> {
        let place = (partition, chain.count);
        let known = *self.applied.entry(place).or_insert(chain.sum);
        (known != chain.sum).then_some(InvariantViolation::Diverged {
            partition,
            node,
            at: chain.count,
        })
    }

    /// Records that a replica considers itself the leader of a term. Openraft orders leaderships by term and voter, so two voters
    /// may lead in one term, one after the other.
    pub(crate) fn leads(&mut self, partition: u64, term: u64, node: usize) {
        self.leaderships.insert((partition, term, node));
    }
}
