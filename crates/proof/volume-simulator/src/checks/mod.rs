//! Checkers of the Aurora volume protocol's guarantees, one in each file.

mod acknowledged;
mod pages;
mod recovery_history;
mod segment_invariants;

use quorate_volume::protocol::{Lsn, VolumeEpoch};

pub(crate) use acknowledged::acknowledged_is_kept;
pub(crate) use pages::page_is_right;
pub(crate) use recovery_history::{log_is_complete, truncations_are_kept};
pub(crate) use segment_invariants::copy_is_intact;

/// A violated guarantee.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum InvariantViolation {
    /// A recovery truncated records that a writer of an older epoch acknowledged, before or afterwards.
    Lost {
        /// The epoch of the writer that had acknowledged the lost records.
        writer: VolumeEpoch,
        /// The highest acknowledged LSN.
        acknowledged: Lsn,
        /// The epoch of the recovery that truncated the log.
        recovery: VolumeEpoch,
        /// The LSN at which the recovery truncated the log.
        cut: Lsn,
    },
    /// A reader's view of the volume lacks writes that were acknowledged before it was opened.
    ViewBehind {
        /// The highest acknowledged LSN.
        acknowledged: Lsn,
        /// The LSN at which the reader's snapshot of the volume was opened.
        view: Lsn,
    },
    /// A volume recovery produced a history of log truncations that does not extend the previous recovery's history.
    Line(String),
    /// The volume after a recovery is not a prefix of its log, up to a consistency point.
    NotAPrefix(String),
    /// A page differs from the result of replaying its records.
    WrongPage(String),
    /// A volume segment broke one of its invariants.
    Copy(String),
    /// A writer's volume durable LSN (VDL) decreased.
    Fell {
        /// The epoch of the writer whose durable LSN decreased.
        writer: VolumeEpoch,
        /// The previous VDL.
        from: Lsn,
        /// The new volume durable LSN, which is lower than the previous one.
        to: Lsn,
    },
    /// An LSN was given out twice.
    Repeated(Lsn),
    /// A recovery truncated log records that a writer had already declared complete.
    Overruled(String),
    /// The volume did not become usable again after the injected faults had ended.
    Stuck(String),
    /// The protocol code panicked on one of its own invariants.
    Panicked(String),
}
