//! Decides an agent's next step for one server (member) of a DB instance: for its copy of the data, and for its engine.
//!
//! Invariants
//! - An engine starts as primary only at the instance's current epoch, on a node that holds its lease. Its data is new, or was the
//!   primary's at this epoch before.
//! - Data that ran as primary at an older epoch, or replicated from an earlier primary, is rewound or recopied before it
//!   replicates. That overwrites data, so it is done only for standbys, whose primary has everything. A read replica may hold the
//!   last copy of the data. It continues from its own log position, and is replaced if it cannot.
//! - A standby's or replica's data is removed only with its instance, or once a complete replacement exists.

use std::net::SocketAddr;

use quorate_base::Epoch;

use crate::model::DesiredInstanceState;

const BEHIND: &str = "The primary's data is older than commits that were acknowledged, and no standby is in sync. \
    Bring its newest disk back, restore to a point in time, or promote a read replica. \
    To accept the loss, reboot the DB instance; with ForceFailover it continues from the standby's data";

/// Identifies the primary whose log a copy of the data continues: an instance, by resource id, at one of its epochs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FollowedPrimaryId {
    /// The resource id of the DB instance whose primary wrote the log. For a read replica that is its source, and otherwise its own
    /// instance.
    pub resource_id: String,
    /// The epoch at which that DB instance's primary wrote the log that this copy of the data continues.
    pub epoch: Epoch,
}

/// The primary that a follower should follow.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UpstreamPrimary {
    /// The address on which the primary's engine listens.
    pub address: SocketAddr,
    /// The instance whose primary this upstream is, and its epoch.
    pub lineage: FollowedPrimaryId,
}

/// The state of a member's data on disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MemberDataProvenance {
    /// The server has no data on disk, or only the remains of an interrupted copy.
    None,
    /// The data on disk is complete, but its incarnation number differs from the one that the catalog has for this server.
    Outdated,
    /// The data on disk is complete, and last ran as a primary. Holds the DB instance and the epoch at which it did.
    Led(FollowedPrimaryId),
    /// The data is complete, and last replicated from this instance's primary at this epoch.
    Followed(FollowedPrimaryId),
}

/// Whether the engine of one server of a DB instance is running, and in which role.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ObservedEngineState {
    /// The server's engine is not running.
    Down,
    /// The engine runs as a primary.
    Leads,
    /// The engine runs as a standby or read replica.
    Follows,
}

/// The inputs for deciding a member's next step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberStepInputs {
    /// Whether the instance's engines should be running, stopped or deleted.
    pub desired: DesiredInstanceState,
    /// Whether this server should accept writes: it is the primary of a DB instance that is not a read replica.
    pub leads: bool,
    /// The instance's own resource id and current epoch, which identify the log that its primary writes.
    pub own: FollowedPrimaryId,
    /// Whether this member is a read replica of another instance.
    pub is_replica: bool,
    /// Whether the instance has ever served. If so, a primary without data on disk has lost its data.
    pub ever_served: bool,
    /// Whether this agent has reported the primary as down. It must then not start the engine as primary again at this epoch.
    pub primary_down: bool,
    /// Whether the DB instance has an in-sync standby, which could be promoted in place of this server.
    pub in_sync: bool,
    /// Whether the catalog records that this server's copy of the data is lost.
    pub failed: bool,
    /// Whether the catalog says that this member's copy may lack commits that it had acknowledged.
    pub behind: bool,
    /// Whether data that last ran as primary at an earlier epoch may run as primary at the current one.
    pub resumes: bool,
    /// The primary that a follower should replicate from; none while that primary does not serve.
    pub upstream: Option<UpstreamPrimary>,
    /// The state of the member's data on disk.
    pub copy: MemberDataProvenance,
    /// The state of the engine.
    pub engine: ObservedEngineState,
    /// Whether the engine exited unexpectedly since it was last started.
    pub crashed: bool,
    /// Whether the data is being upgraded to another major version, so that no engine may start on it.
    pub upgrades: bool,
    /// Whether the node holds its lease.
    pub lease_held: bool,
}

/// The agent's next reconcile step for a member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MemberStep {
    /// Stop the engine.
    Stop,
    /// Stop the engine and remove the member's data.
    Remove,
    /// Initialize a new, empty database in the server's data folder.
    Initialize,
    /// Copy the data of the primary that this server replicates from. Any existing data stays until the new copy is complete.
    Copy(UpstreamPrimary),
    /// Switch replication to this primary, which is of another DB instance or epoch. Continue from the data's current log position,
    /// without a rewind.
    Turn(UpstreamPrimary),
    /// Stop the engine, and rewind or recopy its data so that it can follow this upstream.
    Realign(UpstreamPrimary),
    /// Start the engine as the DB instance's primary, which accepts writes.
    StartLeader,
    /// Start the engine as a standby or replica. It has no upstream if it is about to be promoted.
    StartFollower(Option<UpstreamPrimary>),
    /// Continue upgrading the data to another major version.
    Upgrade,
    /// Promote the running follower.
    Promote,
    /// Record in the catalog that the primary's engine is dead, and will not be started again at this epoch.
    ReportDown,
    /// Supervise the running engine.
    Supervise,
    /// Nothing can be done until something changes; the sentence says what.
    Wait(&'static str),
    /// This server's copy of the data is lost, for the reason given. Its engine is not started again at this epoch, so an in-sync
    /// standby takes over.
    Lost(&'static str),
    /// Record in the data folder that this member is the primary at the current epoch.
    Resume,
    /// Mark the data of this standby or replica as outdated, so that it is copied afresh from its primary.
    Rebuild,
    /// This server's data was reported as lost, but is there again. Reset the server's state in the catalog to `Building`.
    Found,
}

/// Decides the agent's next reconcile step for one server of a DB instance.
#[must_use]
pub fn decide_member(facts: &MemberStepInputs) -> MemberStep {
    match facts.desired {
        DesiredInstanceState::Deleted => return MemberStep::Remove,
        DesiredInstanceState::Stopped if facts.engine != ObservedEngineState::Down => {
            return MemberStep::Stop;
        }
        DesiredInstanceState::Stopped => return MemberStep::Wait("the instance is stopped"),
        DesiredInstanceState::Running => {}
    }
    if facts.leads {
        decide_primary_step(facts)
    } else {
        decide_follower(facts)
    }
}

fn decide_primary_step(facts: &MemberStepInputs) -> MemberStep {
    if facts.behind && facts.copy != MemberDataProvenance::None {
        return match facts.engine {
            ObservedEngineState::Down if facts.in_sync => {
                MemberStep::Wait("its data is older than the standby's, which has to take over")
            }
            ObservedEngineState::Down => MemberStep::Lost(BEHIND),
            _ => MemberStep::Stop,
        };
    }
    match (&facts.copy, facts.engine) {
        (_, ObservedEngineState::Follows) if facts.lease_held => MemberStep::Promote,
        (MemberDataProvenance::Led(lineage), ObservedEngineState::Leads)
            if *lineage == facts.own =>
        {
            MemberStep::Supervise
        }
        // The engine is still primary of an older epoch, although the catalog has failed over and back. Stop it: only followers are
        // rewound or recopied.
        (_, ObservedEngineState::Leads) => MemberStep::Stop,
        (MemberDataProvenance::Led(lineage), _)
            if facts.primary_down && facts.failed && *lineage == facts.own =>
        {
            MemberStep::Found
        }
        (_, _) if facts.primary_down => MemberStep::Wait("the standby is about to be promoted"),
        (MemberDataProvenance::Led(lineage), ObservedEngineState::Down)
            if facts.upgrades && *lineage == facts.own =>
        {
            MemberStep::Upgrade
        }
        (MemberDataProvenance::Led(lineage), ObservedEngineState::Down)
            if facts.crashed && facts.in_sync && *lineage == facts.own =>
        {
            MemberStep::ReportDown
        }
        (_, _) if !facts.lease_held => MemberStep::Wait("the node does not hold its lease"),
        (MemberDataProvenance::None | MemberDataProvenance::Outdated, _) if facts.ever_served => {
            MemberStep::Lost("the primary's data is missing")
        }
        (MemberDataProvenance::None, _) => MemberStep::Initialize,
        (MemberDataProvenance::Outdated, _) => MemberStep::Remove,
        (MemberDataProvenance::Led(lineage), _) if *lineage == facts.own => MemberStep::StartLeader,
        (MemberDataProvenance::Led(_), _) if facts.resumes => MemberStep::Resume,
        (MemberDataProvenance::Led(_), _) => {
            MemberStep::Lost("the primary's data is from an older epoch")
        }
        (MemberDataProvenance::Followed(_), _) => MemberStep::StartFollower(None),
    }
}

fn decide_follower(facts: &MemberStepInputs) -> MemberStep {
    // Among followers, only a read replica continues a major version upgrade. A former primary that has become a standby abandons
    // its upgrade.
    if facts.is_replica && facts.upgrades && facts.engine == ObservedEngineState::Down {
        return MemberStep::Upgrade;
    }
    let Some(upstream) = &facts.upstream else {
        return match facts.engine {
            // A primary of an older epoch must stop serving at once.
            ObservedEngineState::Leads => MemberStep::Stop,
            ObservedEngineState::Follows => MemberStep::Supervise,
            ObservedEngineState::Down => MemberStep::Wait("there is no primary to follow"),
        };
    };
    if facts.behind {
        return MemberStep::Rebuild;
    }
    match (&facts.copy, facts.engine) {
        (MemberDataProvenance::Followed(lineage), engine) if *lineage == upstream.lineage => {
            match engine {
                ObservedEngineState::Down => MemberStep::StartFollower(Some(upstream.clone())),
                ObservedEngineState::Follows => MemberStep::Supervise,
                ObservedEngineState::Leads => MemberStep::Stop,
            }
        }
        (_, ObservedEngineState::Leads) => MemberStep::Stop,
        // The data is missing, or belongs to an earlier incarnation of the member, so the engine must not keep running on it.
        (
            MemberDataProvenance::None | MemberDataProvenance::Outdated,
            ObservedEngineState::Follows,
        ) => MemberStep::Stop,
        (
            MemberDataProvenance::None | MemberDataProvenance::Outdated,
            ObservedEngineState::Down,
        ) => MemberStep::Copy(upstream.clone()),
        (MemberDataProvenance::Followed(_), _) if facts.is_replica => {
            MemberStep::Turn(upstream.clone())
        }
        (MemberDataProvenance::Led(_) | MemberDataProvenance::Followed(_), _) => {
            MemberStep::Realign(upstream.clone())
        }
    }
}

#[cfg(test)]
#[path = "member_tests.rs"]
mod tests;
