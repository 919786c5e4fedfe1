//! Decides an agent's next step for a member's copy and engine.
//!
//! Invariants
//! - An engine is started as leader only at the topology's epoch, by a node that holds its lease, on a copy that
//!   led at this epoch before or is new.
//! - A copy that led at an older epoch, or followed an earlier primary, is rewound or recopied (realigned) before it follows.
//!   That writes into the copy, so it is for standbys, whose primary has everything. A read replica may be the last copy that
//!   there is: it follows from where it is, and is replaced when it cannot.
//! - A follower's copy is removed only with its instance, or once a complete replacement exists.

use std::net::SocketAddr;

use quorate_base::Epoch;

use crate::model::Desired;

const BEHIND: &str = "The primary's data is older than commits that were acknowledged, and no standby is in sync. \
    Bring its newest disk back, restore to a point in time, or promote a read replica. \
    To accept the loss, reboot the DB instance; with ForceFailover it continues from the standby's data";

/// Identifies the primary whose log a copy of the data continues: an instance, by resource id, at one of its epochs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Lineage {
    /// Resource id of the instance whose primary is followed, or of the member's own instance.
    pub resource_id: String,
    /// The epoch of the primary whose log the copy continues.
    pub epoch: Epoch,
}

/// The primary that a follower should follow.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UpstreamFacts {
    /// Where its engine listens.
    pub address: SocketAddr,
    /// The instance and epoch of which it is the primary.
    pub lineage: Lineage,
}

/// The state of the copy on disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CopyFacts {
    /// No data, or the remains of an interrupted copy.
    None,
    /// A whole copy of another incarnation than the topology asks for.
    Outdated,
    /// A complete copy that last ran as primary of this instance and epoch.
    Led(Lineage),
    /// A complete copy that last replicated from this instance and epoch.
    Followed(Lineage),
}

/// The state of the engine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EngineFacts {
    /// No engine runs.
    Down,
    /// The engine runs as a primary.
    Leads,
    /// The engine runs as a standby or read replica.
    Follows,
}

/// The inputs for deciding a member's next step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberFacts {
    /// Whether engines should run.
    pub desired: Desired,
    /// Whether this member should lead: it is the primary of an instance that is no replica.
    pub leads: bool,
    /// The instance's own lineage: its resource id at its present epoch.
    pub own: Lineage,
    /// Whether it follows another instance's primary, to serve reads.
    pub is_replica: bool,
    /// Whether the instance ever served: a primary without a copy has lost it then.
    pub ever_served: bool,
    /// Whether the agent has promised not to start the engine as leader at this epoch.
    pub primary_down: bool,
    /// Whether the instance has a standby that could be promoted in place of this member.
    pub in_sync: bool,
    /// Whether the catalog says that this member's copy is lost.
    pub failed: bool,
    /// Whether the catalog says that this member's copy may lack commits that it had acknowledged.
    pub behind: bool,
    /// Whether data that last ran as primary at an earlier epoch may run as primary at the current one.
    pub resumes: bool,
    /// The primary that a follower should replicate from; none while that primary does not serve.
    pub upstream: Option<UpstreamFacts>,
    /// The state of the copy on disk.
    pub copy: CopyFacts,
    /// The state of the engine.
    pub engine: EngineFacts,
    /// Whether the engine ended by itself since it was last started.
    pub crashed: bool,
    /// Whether the data is being brought to another major version, and no server is to start on it.
    pub upgrades: bool,
    /// Whether the node holds its lease.
    pub lease_held: bool,
}

/// The agent's next step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MemberStep {
    /// Stop the engine.
    Stop,
    /// Stop the engine and remove the copy.
    Remove,
    /// Make an empty database.
    Initialize,
    /// Copy the upstream's data. Any existing copy stays until the new one is complete.
    Copy(UpstreamFacts),
    /// Follow an upstream of another instance or epoch from the copy's current position, without a rewind.
    Turn(UpstreamFacts),
    /// Stop the engine, and rewind or recopy its data so that it can follow this upstream.
    Realign(UpstreamFacts),
    /// Start the engine as leader.
    StartLeader,
    /// Start the engine as a standby or replica. It has no upstream if it is about to be promoted.
    StartFollower(Option<UpstreamFacts>),
    /// Go on bringing the data to another major version.
    Upgrade,
    /// Promote the running follower.
    Promote,
    /// Tell the catalog that the engine is dead and will not be started at this epoch.
    ReportDown,
    /// Supervise the running engine.
    Supervise,
    /// Nothing can be done until something changes; the sentence says what.
    Wait(&'static str),
    /// The copy is gone; the sentence says why. A standby in sync takes over: as after `ReportDown`, this engine is not
    /// started at this epoch.
    Lost(&'static str),
    /// Record in the data folder that this member is the primary at the current epoch.
    Resume,
    /// Mark a follower's data as outdated, so that it is copied afresh.
    Rebuild,
    /// The data that was reported lost has reappeared.
    Found,
}

/// Decides the next step.
#[must_use]
pub fn decide_member(facts: &MemberFacts) -> MemberStep {
    match facts.desired {
        Desired::Deleted => return MemberStep::Remove,
        Desired::Stopped if facts.engine != EngineFacts::Down => return MemberStep::Stop,
        Desired::Stopped => return MemberStep::Wait("the instance is stopped"),
        Desired::Running => {}
    }
    if facts.leads {
        decide_leader(facts)
    } else {
        decide_follower(facts)
    }
}

fn decide_leader(facts: &MemberFacts) -> MemberStep {
    if facts.behind && facts.copy != CopyFacts::None {
        return match facts.engine {
            EngineFacts::Down if facts.in_sync => {
                MemberStep::Wait("its data is older than the standby's, which has to take over")
            }
            EngineFacts::Down => MemberStep::Lost(BEHIND),
            _ => MemberStep::Stop,
        };
    }
    match (&facts.copy, facts.engine) {
        (_, EngineFacts::Follows) if facts.lease_held => MemberStep::Promote,
        (CopyFacts::Led(lineage), EngineFacts::Leads) if *lineage == facts.own => {
            MemberStep::Supervise
        }
        // The engine is still primary of an older epoch, although the catalog has failed over and back. Stop it: only followers
        // are realigned.
        (_, EngineFacts::Leads) => MemberStep::Stop,
        (CopyFacts::Led(lineage), _)
            if facts.primary_down && facts.failed && *lineage == facts.own =>
        {
            MemberStep::Found
        }
        (_, _) if facts.primary_down => MemberStep::Wait("the standby is about to be promoted"),
        (CopyFacts::Led(lineage), EngineFacts::Down) if facts.upgrades && *lineage == facts.own => {
            MemberStep::Upgrade
        }
        (CopyFacts::Led(lineage), EngineFacts::Down)
            if facts.crashed && facts.in_sync && *lineage == facts.own =>
        {
            MemberStep::ReportDown
        }
        (_, _) if !facts.lease_held => MemberStep::Wait("the node does not hold its lease"),
        (CopyFacts::None | CopyFacts::Outdated, _) if facts.ever_served => {
            MemberStep::Lost("the primary's data is missing")
        }
        (CopyFacts::None, _) => MemberStep::Initialize,
        (CopyFacts::Outdated, _) => MemberStep::Remove,
        (CopyFacts::Led(lineage), _) if *lineage == facts.own => MemberStep::StartLeader,
        (CopyFacts::Led(_), _) if facts.resumes => MemberStep::Resume,
        (CopyFacts::Led(_), _) => MemberStep::Lost("the primary's data is from an older epoch"),
        (CopyFacts::Followed(_), _) => MemberStep::StartFollower(None),
    }
}

fn decide_follower(facts: &MemberFacts) -> MemberStep {
    // A primary that was replaced meanwhile gives its upgrade up.
    if facts.is_replica && facts.upgrades && facts.engine == EngineFacts::Down {
        return MemberStep::Upgrade;
    }
    let Some(upstream) = &facts.upstream else {
        return match facts.engine {
            // A primary of an older epoch must stop serving at once.
            EngineFacts::Leads => MemberStep::Stop,
            EngineFacts::Follows => MemberStep::Supervise,
            EngineFacts::Down => MemberStep::Wait("there is no primary to follow"),
        };
    };
    if facts.behind {
        return MemberStep::Rebuild;
    }
    match (&facts.copy, facts.engine) {
        (CopyFacts::Followed(lineage), engine) if *lineage == upstream.lineage => match engine {
            EngineFacts::Down => MemberStep::StartFollower(Some(upstream.clone())),
            EngineFacts::Follows => MemberStep::Supervise,
            EngineFacts::Leads => MemberStep::Stop,
        },
        (_, EngineFacts::Leads) => MemberStep::Stop,
        // The copy's incarnation is over: nothing may rely on its data.
        (CopyFacts::None | CopyFacts::Outdated, EngineFacts::Follows) => MemberStep::Stop,
        (CopyFacts::None | CopyFacts::Outdated, EngineFacts::Down) => {
            MemberStep::Copy(upstream.clone())
        }
        (CopyFacts::Followed(_), _) if facts.is_replica => MemberStep::Turn(upstream.clone()),
        (CopyFacts::Led(_) | CopyFacts::Followed(_), _) => MemberStep::Realign(upstream.clone()),
    }
}

#[cfg(test)]
#[path = "member_tests.rs"]
mod tests;
