//! A model of the volume's guarantees, with checks on its writers.

use std::collections::BTreeMap;

use quorate_base::Epoch;

/// A violated guarantee.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum GuaranteeViolation {
    OpenedTwice(Epoch),
    /// An engine accepted a new write although it lacked an earlier acknowledged one.
    Lost,
    /// An engine acknowledged a write that went only to a reader's local page file (overlay), not to the volume.
    NotDurable,
    /// The writer's endpoint routes to a member that has not opened the volume at the current epoch.
    Misled,
    Stuck(String),
}

/// A bug that is injected into the simulated agents, to show that the checks detect it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum InjectedBug {
    /// Injected bug: an agent opens the volume at an epoch without claiming that epoch in the catalog.
    Claim,
    /// Injected bug: a reader is promoted without replaying the rest of the log.
    Tail,
    /// Injected bug: a reader is promoted without fencing the old writer at the volume's segments.
    Seal,
}

#[derive(Default)]
pub(super) struct SimulatedVolume {
    /// The member that opened each epoch. The last one may write.
    pub(super) opened: BTreeMap<Epoch, String>,
    /// The number of acknowledged writes on the simulated volume.
    pub(super) rows: u64,
    /// The number of readers that were promoted without a restart.
    pub(super) promotions: u64,
    /// The number of times that a serverless member paused.
    pub(super) pauses: u64,
}

impl SimulatedVolume {
    fn is_fenced(&self, at: Epoch) -> bool {
        self.opened.keys().next_back() > Some(&at)
    }

    /// Opens the volume at an epoch. False if a later epoch has fenced this one.
    pub(super) fn open(&mut self, at: Epoch, member: &str) -> Result<bool, GuaranteeViolation> {
        match self.opened.insert(at, member.to_owned()) {
            Some(_) => Err(GuaranteeViolation::OpenedTwice(at)),
            None => Ok(!self.is_fenced(at)),
        }
    }

    /// Simulates one client write by the writer of epoch `at`, incrementing its row count. Returns false if that writer is fenced.
    pub(super) fn write(&mut self, at: Epoch, rows: &mut u64) -> Result<bool, GuaranteeViolation> {
        if self.is_fenced(at) {
            return Ok(false);
        }
        if *rows != self.rows {
            return Err(GuaranteeViolation::Lost);
        }
        self.rows += 1;
        *rows = self.rows;
        Ok(true)
    }
}
