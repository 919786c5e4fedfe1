//! The simulated network: loss, delay, duplication, reordering, and one-way or two-way partitions.

use std::collections::BTreeSet;

use crate::message::ActorIndex;
use crate::rng::SeededRng;

#[derive(Debug, Default)]
pub(crate) struct SimulatedNetwork {
    drop_per_mille: u64,
    repeat_per_mille: u64,
    late_per_mille: u64,
    late_ms: u64,
    cut: BTreeSet<(ActorIndex, ActorIndex)>,
}

impl SimulatedNetwork {
    pub(crate) fn of_seed(chance: &mut SeededRng) -> SimulatedNetwork {
        let mut one_of = |of: &[u64]| chance.pick(of).unwrap_or_default();
        SimulatedNetwork {
            drop_per_mille: one_of(&[0, 5, 30, 100]),
            repeat_per_mille: one_of(&[0, 10, 50]),
            late_per_mille: one_of(&[0, 20, 100]),
            late_ms: one_of(&[20, 100, 500]),
            cut: BTreeSet::new(),
        }
    }

    /// The delay in ms of each delivery of a message.
    pub(crate) fn arrivals(
        &self,
        from: ActorIndex,
        to: ActorIndex,
        chance: &mut SeededRng,
        is_quiet: bool,
    ) -> Vec<u64> {
        if is_quiet {
            return vec![chance.between(1, 2)];
        }
        if self.cut.contains(&(from, to)) || chance.per_mille(self.drop_per_mille) {
            return Vec::new();
        }
        let times = if chance.per_mille(self.repeat_per_mille) {
            2
        } else {
            1
        };
        let mut delay = || {
            if chance.per_mille(self.late_per_mille) {
                chance.between(3, self.late_ms)
            } else {
                chance.between(1, 3)
            }
        };
        (0..times).map(|_| delay()).collect()
    }

    /// Partitions the endpoints in `one` from all others below `others`, in both directions or in one.
    pub(crate) fn cut(&mut self, one: &BTreeSet<ActorIndex>, others: usize, both_ways: bool) {
        for inside in one {
            for outside in (0..others).filter(|outside| !one.contains(outside)) {
                self.cut.insert((*inside, outside));
                if both_ways {
                    self.cut.insert((outside, *inside));
                }
            }
        }
    }

    pub(crate) fn heal(&mut self) {
        self.cut.clear();
    }
}
