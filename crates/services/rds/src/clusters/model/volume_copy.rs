//! An attempt to copy a volume's pages for a snapshot or a restore: its node and its progress.

use serde::{Deserialize, Serialize};

use quorate_base::{Epoch, NodeId, UnixMillis};

/// One attempt to copy an Aurora volume's data, such as for a snapshot or a restore. An attempt that has ended is never resumed. A
/// retry is a new attempt, with the next number.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct VolumeCopyAttempt {
    /// The sequence number of this attempt to copy the volume, from 1.
    pub number: u32,
    /// The node whose agent copies the volume in this attempt.
    pub node: NodeId,
    /// When the attempt to copy the volume began, or failed.
    pub since: UnixMillis,
    /// The epoch at which the agent opens the source volume, if that has no writer. No other attempt gets this epoch.
    pub reading_epoch: Option<Epoch>,
    /// The epoch at which the agent opens a restore's target volume. No other attempt gets this epoch.
    pub filling_epoch: Option<Epoch>,
    /// The id of the agent process that claimed the attempt. A restarted agent has another id, and does not resume the attempt.
    pub run: Option<u64>,
    /// Why the attempt to copy the volume failed, once it has.
    pub failure: Option<String>,
    /// The percentage of pages copied.
    pub percent: u8,
}

/// Identifies an attempt to copy a volume's data, and the agent process that owns it. A later attempt may supersede it at any time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct VolumeCopyAttemptId {
    /// The sequence number of the attempt to copy the volume.
    pub number: u32,
    /// The id of the agent process, which changes when its node restarts.
    pub run: u64,
}

impl VolumeCopyAttempt {
    /// Whether an agent is running this attempt to copy a volume, or is due to.
    #[must_use]
    pub fn is_open(&self) -> bool {
        self.failure.is_none()
    }

    /// Whether this attempt to copy a volume still belongs to the agent process in `run`.
    #[must_use]
    pub fn is_of(&self, run: VolumeCopyAttemptId) -> bool {
        self.is_open() && self.number == run.number && self.run == Some(run.run)
    }

    /// This attempt to copy a volume, marked as failed for the reason `why`.
    #[must_use]
    pub fn failed(&self, why: String, now: UnixMillis) -> VolumeCopyAttempt {
        VolumeCopyAttempt {
            failure: Some(why),
            since: now,
            ..self.clone()
        }
    }

    /// This attempt to copy a volume, as claimed by the agent process with the id `run`. It is marked as failed if an earlier
    /// process had claimed it.
    #[must_use]
    pub fn claimed_by(&self, run: u64, now: UnixMillis) -> VolumeCopyAttempt {
        match self.run {
            None => VolumeCopyAttempt {
                run: Some(run),
                ..self.clone()
            },
            Some(other) if other == run => self.clone(),
            Some(_) => self.failed(String::from("its node restarted"), now),
        }
    }
}
