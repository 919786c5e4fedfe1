//! Decides an agent's next step for a member on its node.
//!
//! Invariants
//! - A writer's engine runs only on a mount that was opened at the cluster's current epoch.
//! - A volume is opened at most once per epoch. When the mount or the engine exits, the agent gives that epoch up, and the
//!   controller decides what follows.

use quorate_base::Epoch;
use quorate_rds::model::DesiredInstanceState;

/// The inputs from which an Aurora member's agent decides its next step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberStepInputs {
    /// Whether the Aurora cluster should be running, stopped or deleted.
    pub desired: DesiredInstanceState,
    /// Whether the member is being deleted.
    pub deleted: bool,
    /// Whether the member is serverless and paused.
    pub paused: bool,
    /// Whether the member is the cluster's writer.
    pub writes: bool,
    /// The cluster's epoch, which fences earlier writers.
    pub epoch: Epoch,
    /// Whether the volume has been initialized with an engine's files.
    pub created: bool,
    /// Whether the cluster's writer accepts readers' replication connections.
    pub writer_serves: bool,
    /// Whether the volume is unwritable. Readers then serve from it as it is.
    pub unwritable: bool,
    /// The state of the member's mount of the cluster's volume.
    pub mount: ObservedMountState,
    /// The state of the member's database engine.
    pub engine: ObservedEngineState,
    /// Whether an engine has exited unexpectedly since the volume was mounted.
    pub crashed: bool,
    /// The last epoch at which the writer's mount or engine exited. This node never reopens the volume at that epoch.
    pub gave_up: Option<Epoch>,
    /// Whether a reboot of the member's engine was requested.
    pub reboot: bool,
    /// Whether the cluster's data is being upgraded to another major version, so that no server may start on it.
    pub upgrades: bool,
    /// Whether the member's running reader can be promoted to writer without a restart.
    pub promotable: bool,
}

/// The state of an Aurora member's mount of its cluster's volume.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ObservedMountState {
    /// The member has no mount.
    None,
    /// The volume is being opened.
    Opening {
        /// The epoch at which a writer's mount is opening the volume; none for a reader.
        at: Option<Epoch>,
    },
    /// The volume is mounted.
    Mounted {
        /// The epoch at which a writer's mount has opened the volume; none for a reader.
        at: Option<Epoch>,
    },
    /// A promotion is in progress: the volume is open for writing, but the mount still serves the reader's files.
    Sealed {
        /// The epoch at which the reader that is being promoted has opened the volume for writing.
        at: Epoch,
    },
    /// The process that serves the volume's mount has exited unexpectedly.
    Ended,
}

/// Whether an Aurora member's database engine runs, and in which role.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ObservedEngineState {
    /// The member's engine is not running.
    Down,
    /// The member's engine runs as the writer.
    Writes,
    /// The member's engine runs as a reader, which replicates from the writer.
    Reads,
}

/// The agent's next reconcile step for an Aurora member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MemberStep {
    /// Stop the member's engine, and then unmount the volume.
    StopAll,
    /// Stop the engine cleanly, so that it can write its shutdown checkpoint, then the mount.
    StopInOrder,
    /// Pause the serverless member: stop its engine unless a client has connected, and record the pause.
    Pause,
    /// Record in the catalog that the member has stopped.
    NoteStopped,
    /// Remove the deleted member's local state, and record its removal in the catalog.
    LetGo,
    /// Stop the member's remaining processes, and tell the controller that this node will not be the writer at this epoch again.
    GiveUp,
    /// Mount the volume for writing, at the cluster's current epoch.
    MountWriter,
    /// Begin a reader's promotion: its running mount opens the volume for writing at the cluster's current epoch. That fences the
    /// old writer.
    Seal,
    /// Promote the running reader to writer, once its mount has fenced the old writer.
    Promote,
    /// Stop the reader's engine, and switch its mount to the volume that it has already opened for writing.
    Remount,
    /// Mount a read snapshot (view) of the volume, for a reader.
    MountReader,
    /// Initialize an empty database on the volume.
    Initialize,
    /// Start the member's engine as the cluster's writer.
    StartWriter,
    /// Start the member's engine as a reader, which replicates from the writer.
    StartReader,
    /// Restart the member's database engine.
    Restart,
    /// Continue the major version upgrade of the cluster's data.
    Upgrade,
    /// Supervise the member's running database engine.
    Supervise,
    /// Nothing can be done until something changes; the text says what.
    Wait(&'static str),
}

/// Decides the next reconcile step of an Aurora member's agent.
#[must_use]
pub fn decide_member(facts: &MemberStepInputs) -> MemberStep {
    if facts.deleted || facts.desired == DesiredInstanceState::Deleted {
        return MemberStep::LetGo;
    }
    let is_idle =
        facts.engine == ObservedEngineState::Down && facts.mount == ObservedMountState::None;
    if facts.desired == DesiredInstanceState::Stopped {
        return if is_idle {
            MemberStep::NoteStopped
        } else {
            MemberStep::StopInOrder
        };
    }
    if facts.paused {
        return MemberStep::Pause;
    }
    let wanted = facts.writes.then_some(facts.epoch);
    let promotes = facts.writes
        && facts.promotable
        && facts.engine == ObservedEngineState::Reads
        && !facts.crashed;
    match facts.mount {
        ObservedMountState::Mounted { at: None } if promotes && facts.gave_up != wanted => {
            MemberStep::Seal
        }
        ObservedMountState::Sealed { at } if Some(at) != wanted => MemberStep::StopAll,
        ObservedMountState::Sealed { .. } if promotes => MemberStep::Promote,
        ObservedMountState::Sealed { .. } => MemberStep::Remount,
        ObservedMountState::Opening { at } | ObservedMountState::Mounted { at } if at != wanted => {
            MemberStep::StopAll
        }
        ObservedMountState::Ended if facts.writes => MemberStep::GiveUp,
        ObservedMountState::Ended => MemberStep::StopAll,
        ObservedMountState::Opening { .. } => MemberStep::Wait("the volume is being opened"),
        ObservedMountState::None if facts.writes => mount_writer(facts),
        ObservedMountState::None => mount_reader(facts),
        ObservedMountState::Mounted { .. } if facts.crashed => {
            if facts.writes {
                MemberStep::GiveUp
            } else {
                MemberStep::StopAll
            }
        }
        ObservedMountState::Mounted { .. } => engine(facts),
    }
}

fn mount_writer(facts: &MemberStepInputs) -> MemberStep {
    if facts.gave_up == Some(facts.epoch) {
        MemberStep::Wait("mount or engine ended at this epoch")
    } else {
        MemberStep::MountWriter
    }
}

fn mount_reader(facts: &MemberStepInputs) -> MemberStep {
    if facts.created && may_read(facts) {
        MemberStep::MountReader
    } else {
        MemberStep::Wait("the writer does not serve yet")
    }
}

/// Whether a reader may start. It waits for a serving writer, unless the volume is unwritable.
fn may_read(facts: &MemberStepInputs) -> bool {
    facts.writer_serves || facts.unwritable
}

fn engine(facts: &MemberStepInputs) -> MemberStep {
    match facts.engine {
        ObservedEngineState::Down if facts.upgrades => MemberStep::Upgrade,
        ObservedEngineState::Down if facts.writes && !facts.created => MemberStep::Initialize,
        ObservedEngineState::Down if facts.writes => MemberStep::StartWriter,
        ObservedEngineState::Down if may_read(facts) => MemberStep::StartReader,
        ObservedEngineState::Down => MemberStep::Wait("the writer does not serve yet"),
        ObservedEngineState::Writes | ObservedEngineState::Reads if facts.reboot => {
            MemberStep::Restart
        }
        ObservedEngineState::Writes | ObservedEngineState::Reads => MemberStep::Supervise,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn writer() -> MemberStepInputs {
        MemberStepInputs {
            desired: DesiredInstanceState::Running,
            deleted: false,
            paused: false,
            writes: true,
            epoch: Epoch(3),
            created: true,
            writer_serves: false,
            unwritable: false,
            mount: ObservedMountState::None,
            engine: ObservedEngineState::Down,
            crashed: false,
            gave_up: None,
            reboot: false,
            upgrades: false,
            promotable: false,
        }
    }

    fn mounted(at: Option<u64>) -> ObservedMountState {
        ObservedMountState::Mounted { at: at.map(Epoch) }
    }

    #[test]
    fn a_running_reader_is_promoted_and_no_writer_starts_on_its_files() {
        use ObservedEngineState::{Down, Reads};
        let sealed = |at| ObservedMountState::Sealed { at: Epoch(at) };
        for (mount, engine, promotable, step) in [
            (mounted(None), Reads, true, MemberStep::Seal),
            (mounted(None), Reads, false, MemberStep::StopAll),
            (mounted(None), Down, true, MemberStep::StopAll),
            (sealed(3), Reads, true, MemberStep::Promote),
            (sealed(3), Reads, false, MemberStep::Remount),
            (sealed(3), Down, true, MemberStep::Remount),
            (sealed(2), Reads, true, MemberStep::StopAll),
        ] {
            let facts = MemberStepInputs {
                mount,
                engine,
                promotable,
                ..writer()
            };
            assert_eq!(decide_member(&facts), step, "{facts:?}");
        }
    }

    #[test]
    fn a_writer_mounts_at_the_records_epoch_and_starts_its_engine() {
        let facts = writer();
        assert_eq!(decide_member(&facts), MemberStep::MountWriter);
        let facts = MemberStepInputs {
            mount: mounted(Some(3)),
            ..facts
        };
        assert_eq!(decide_member(&facts), MemberStep::StartWriter);
        let empty = MemberStepInputs {
            created: false,
            ..facts.clone()
        };
        assert_eq!(decide_member(&empty), MemberStep::Initialize);
        let upgrades = MemberStepInputs {
            upgrades: true,
            ..facts.clone()
        };
        assert_eq!(decide_member(&upgrades), MemberStep::Upgrade);
        let runs = MemberStepInputs {
            engine: ObservedEngineState::Writes,
            ..facts
        };
        assert_eq!(decide_member(&runs), MemberStep::Supervise);
    }

    #[test]
    fn a_writer_of_an_older_epoch_stops_and_a_reader_becomes_the_writer_by_another_mount() {
        for at in [Some(2), None] {
            let facts = MemberStepInputs {
                mount: mounted(at),
                engine: ObservedEngineState::Writes,
                ..writer()
            };
            assert_eq!(decide_member(&facts), MemberStep::StopAll);
        }
        let replaced = MemberStepInputs {
            writes: false,
            mount: mounted(Some(3)),
            engine: ObservedEngineState::Writes,
            ..writer()
        };
        assert_eq!(decide_member(&replaced), MemberStep::StopAll);
    }

    #[test]
    fn a_writer_that_lost_mount_or_engine_gives_its_epoch_up() {
        let ended = MemberStepInputs {
            mount: ObservedMountState::Ended,
            ..writer()
        };
        assert_eq!(decide_member(&ended), MemberStep::GiveUp);
        let crashed = MemberStepInputs {
            mount: mounted(Some(3)),
            crashed: true,
            ..writer()
        };
        assert_eq!(decide_member(&crashed), MemberStep::GiveUp);
        let gave_up = MemberStepInputs {
            gave_up: Some(Epoch(3)),
            ..writer()
        };
        assert!(matches!(decide_member(&gave_up), MemberStep::Wait(_)));
        let next = MemberStepInputs {
            epoch: Epoch(4),
            ..gave_up
        };
        assert_eq!(decide_member(&next), MemberStep::MountWriter);
    }

    #[test]
    fn a_reader_waits_for_the_writer_and_is_made_anew_when_it_ends() {
        let facts = MemberStepInputs {
            writes: false,
            ..writer()
        };
        assert!(matches!(decide_member(&facts), MemberStep::Wait(_)));
        let facts = MemberStepInputs {
            writer_serves: true,
            ..facts
        };
        assert_eq!(decide_member(&facts), MemberStep::MountReader);
        let facts = MemberStepInputs {
            mount: mounted(None),
            ..facts
        };
        assert_eq!(decide_member(&facts), MemberStep::StartReader);
        let crashed = MemberStepInputs {
            crashed: true,
            ..facts.clone()
        };
        assert_eq!(decide_member(&crashed), MemberStep::StopAll);
        let reads = MemberStepInputs {
            engine: ObservedEngineState::Reads,
            writer_serves: false,
            ..facts
        };
        assert_eq!(decide_member(&reads), MemberStep::Supervise);
    }

    #[test]
    fn a_reader_of_a_volume_that_takes_no_writes_waits_for_nobody() {
        let facts = MemberStepInputs {
            writes: false,
            unwritable: true,
            ..writer()
        };
        assert_eq!(decide_member(&facts), MemberStep::MountReader);
        let mounted = MemberStepInputs {
            mount: mounted(None),
            ..facts.clone()
        };
        assert_eq!(decide_member(&mounted), MemberStep::StartReader);
        let empty = MemberStepInputs {
            created: false,
            ..facts
        };
        assert!(matches!(decide_member(&empty), MemberStep::Wait(_)));
    }

    #[test]
    fn stopped_and_deleted_members_end() {
        let running = MemberStepInputs {
            mount: mounted(Some(3)),
            engine: ObservedEngineState::Writes,
            ..writer()
        };
        let stop = MemberStepInputs {
            desired: DesiredInstanceState::Stopped,
            ..running.clone()
        };
        assert_eq!(decide_member(&stop), MemberStep::StopInOrder);
        let stopped = MemberStepInputs {
            desired: DesiredInstanceState::Stopped,
            ..writer()
        };
        assert_eq!(decide_member(&stopped), MemberStep::NoteStopped);
        let gone = MemberStepInputs {
            deleted: true,
            ..running
        };
        assert_eq!(decide_member(&gone), MemberStep::LetGo);
    }
}
