//! Decides when to ask a writer for a checkpoint, ahead of the engine's own schedule.
//!
//! A checkpoint ships every changed page, and only shortens an engine's crash recovery. A running reader is promoted without that
//! recovery.

use quorate_rds::clusters::model::Cluster;

/// Below this much WAL no checkpoint is needed, since it replays almost instantly. Without full-page writes, it may still change a
/// few thousand pages.
const REPLAY_BYTES_MIN: u64 = 1 << 20;
/// A writer that logs less than this between two polls counts as idle, so a checkpoint costs it little.
const IDLE_BYTES_MAX: u64 = 32 << 10;

/// The WAL that crash recovery would have to replay, as of one poll of a writer.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct WalReplayBacklog {
    /// The bytes of WAL that the writer has written since its last checkpoint.
    pub bytes: u64,
    /// Whether the writer has replication slots. A reader that is promoted without a restart cannot take those over.
    pub has_slots: bool,
}

/// Whether a running reader on another node could replace the writer without a restart, and no reader is waiting to start.
#[must_use]
pub fn has_successor(cluster: &Cluster) -> bool {
    let awake = || {
        cluster
            .readers()
            .map(|(_, reader)| reader)
            .filter(|reader| !reader.is_paused())
    };
    let writers_node = cluster
        .writer_member()
        .and_then(|writer| writer.node.as_ref());
    awake().all(|reader| cluster.runs(reader))
        && awake().any(|reader| reader.node.as_ref() != writers_node)
}

/// Whether a checkpoint is due, given the writer's last two polls.
#[must_use]
pub fn is_checkpoint_due(
    before: WalReplayBacklog,
    now: WalReplayBacklog,
    has_successor: bool,
) -> bool {
    let is_idle = now.bytes.abs_diff(before.bytes) < IDLE_BYTES_MAX;
    now.bytes >= REPLAY_BYTES_MIN && (is_idle || now.has_slots || !has_successor)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn megabytes(count: u64) -> WalReplayBacklog {
        WalReplayBacklog {
            bytes: count << 20,
            has_slots: false,
        }
    }

    #[test]
    fn a_busy_writer_is_left_alone_only_while_a_running_reader_can_take_over() {
        let before = megabytes(50);
        let now = megabytes(52);
        assert!(!is_checkpoint_due(before, now, true));
        assert!(is_checkpoint_due(before, now, false));
        assert!(is_checkpoint_due(
            before,
            WalReplayBacklog {
                has_slots: true,
                ..now
            },
            true
        ));
    }

    #[test]
    fn an_idle_writer_checkpoints_once() {
        assert!(is_checkpoint_due(megabytes(50), megabytes(50), true));
        assert!(!is_checkpoint_due(megabytes(0), megabytes(0), false));
    }

    #[test]
    fn the_end_of_the_engines_own_checkpoint_does_not_look_idle() {
        assert!(!is_checkpoint_due(megabytes(300), megabytes(140), true));
    }
}
