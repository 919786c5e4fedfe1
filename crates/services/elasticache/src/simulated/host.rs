//! The simulated hosts of cache nodes, and the faults that are injected into them.

use rand::RngExt;
use rand::rngs::StdRng;

/// The power and network state of one simulated host.
#[derive(Debug, Clone, Default)]
pub(super) struct SimulatedHostOutages {
    /// The simulation step at which the host has power again.
    off_until: Option<u64>,
    /// The simulation step at which the host's network is connected again.
    unplugged_until: Option<u64>,
    /// Whether the host and its disk are permanently lost.
    lost: bool,
}

/// A fault that is injected into a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SimulatedMemberFault {
    Unplugged,
    PowerLost,
    EngineKilled,
    /// The simulated host of the cache node reboots cleanly.
    StoppedInOrder,
}

impl SimulatedMemberFault {
    /// Whether this fault stops every process on the host.
    pub(super) fn ends_all(self) -> bool {
        matches!(
            self,
            SimulatedMemberFault::PowerLost | SimulatedMemberFault::StoppedInOrder
        )
    }
}

impl SimulatedHostOutages {
    pub(super) fn has_power(&self) -> bool {
        self.off_until.is_none() && !self.lost
    }

    pub(super) fn is_lost(&self) -> bool {
        self.lost
    }

    pub(super) fn lose(&mut self) {
        self.lost = true;
    }

    pub(super) fn is_reached(&self) -> bool {
        self.has_power() && self.unplugged_until.is_none()
    }

    pub(super) fn suffer(&mut self, now: u64, rng: &mut StdRng) -> SimulatedMemberFault {
        let until = now + rng.random_range(3..250);
        match rng.random_range(0..4) {
            0 => {
                self.unplugged_until = Some(until);
                SimulatedMemberFault::Unplugged
            }
            1 => {
                self.off_until = Some(until);
                SimulatedMemberFault::PowerLost
            }
            2 => SimulatedMemberFault::EngineKilled,
            _ => {
                self.off_until = Some(now + rng.random_range(3..30));
                SimulatedMemberFault::StoppedInOrder
            }
        }
    }

    /// Ends the host's faults that have expired. True if its power has just come back.
    pub(super) fn repair(&mut self, now: u64) -> bool {
        self.unplugged_until = self.unplugged_until.filter(|until| *until > now);
        let was_off = !self.has_power();
        self.off_until = self.off_until.filter(|until| *until > now);
        was_off && self.has_power()
    }

    /// Ends all of the host's temporary faults.
    pub(super) fn calm(&mut self, now: u64) {
        self.off_until = self.off_until.map(|_| now);
        self.unplugged_until = None;
    }
}
