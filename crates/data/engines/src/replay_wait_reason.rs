//! The reasons why a follower does not apply changes that it has received.

use std::fmt;

/// A reason why a replica's replay is waiting. Users cause these waits, and can end them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReplayWaitReason {
    /// A session on the replica holds a lock or a snapshot that conflicts with the change to replay.
    Session,
    /// The replica has a configured apply delay.
    Delay,
}

impl fmt::Display for ReplayWaitReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            ReplayWaitReason::Session => {
                "replication waits for a query or an open transaction on this copy"
            }
            ReplayWaitReason::Delay => "replication waits for its configured delay",
        })
    }
}
