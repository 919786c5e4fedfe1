//! Whether the primary waits for its standby.
//!
//! Invariant: the engine stops waiting only after the catalog says that the standby is not in sync; the catalog
//! says that it is in sync only after the engine waits.
//!
//! An in-sync declaration that timed out may still commit later. So the engine stops waiting only after a write that such a
//! declaration cannot follow: `declared` stays true until the opposite is written.

/// The lag below which commits would wait only briefly for a follower.
pub const CAUGHT_UP_BYTES: u64 = 16 << 20;
/// The lag below which a follower counts as caught up, for engines that report lag only as a time.
pub const CAUGHT_UP_MS: u64 = 2_000;

/// The primary's agent's observations of synchronous replication.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ObservedSyncReplicationState {
    /// The catalog's in-sync flag, as the agent last read it.
    pub in_sync: bool,
    /// Whether an in-sync declaration was sent to the catalog, whatever the reply, and has not been withdrawn since.
    pub declared: bool,
    /// Whether the primary's engine waits for the standby before it acknowledges a commit.
    pub waits: bool,
    /// Whether the instance should have a standby and has one that is not being replaced.
    pub wanted: bool,
    /// Whether the standby streams and has caught up so far that commits would wait only briefly for it.
    pub caught_up: bool,
    /// Whether the standby has been unresponsive for longer than the failure detection timeout.
    pub lost: bool,
}

/// The next step of the primary's agent in managing synchronous replication.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PrimaryAgentSyncStep {
    /// Leave synchronous replication as it is.
    Keep,
    /// Enable synchronous replication, and verify that every commit waits for the standby (the sync barrier).
    StartWaiting,
    /// Record in the catalog that the standby is in sync, so that it may be promoted.
    DeclareInSync,
    /// Record in the catalog that the standby is not in sync, so that it may not be promoted.
    DeclareNotInSync,
    /// Let commits complete without waiting for the standby.
    StopWaiting,
}

/// Decides the next step of the primary's agent in enabling or disabling synchronous replication.
#[must_use]
pub fn decide_sync(facts: ObservedSyncReplicationState) -> PrimaryAgentSyncStep {
    let ObservedSyncReplicationState {
        in_sync,
        declared,
        waits,
        wanted,
        caught_up,
        lost,
    } = facts;
    match (in_sync, waits) {
        // The catalog says in sync, but the engine does not wait for its standby. That happens only after a restart, before it
        // serves.
        (true, false) => PrimaryAgentSyncStep::StartWaiting,
        (true, true) if !wanted || lost => PrimaryAgentSyncStep::DeclareNotInSync,
        (true, true) => PrimaryAgentSyncStep::Keep,
        (false, true) if wanted && !lost => PrimaryAgentSyncStep::DeclareInSync,
        (false, true) if declared => PrimaryAgentSyncStep::DeclareNotInSync,
        (false, true) => PrimaryAgentSyncStep::StopWaiting,
        (false, false) if wanted && caught_up && !lost => PrimaryAgentSyncStep::StartWaiting,
        (false, false) => PrimaryAgentSyncStep::Keep,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn facts(bits: u8) -> ObservedSyncReplicationState {
        let bit = |n: u8| bits & (1 << n) != 0;
        ObservedSyncReplicationState {
            in_sync: bit(0),
            waits: bit(1),
            wanted: bit(2),
            caught_up: bit(3),
            lost: bit(4),
            declared: bit(5),
        }
    }

    #[test]
    fn postgresql_goes_on_alone_only_when_the_catalog_has_said_so() {
        for bits in 0..64 {
            let facts = facts(bits);
            if decide_sync(facts) == PrimaryAgentSyncStep::StopWaiting {
                assert!(!facts.in_sync && !facts.declared, "{facts:?}");
            }
        }
    }

    #[test]
    fn in_sync_is_declared_only_while_postgresql_waits() {
        for bits in 0..64 {
            let facts = facts(bits);
            if decide_sync(facts) == PrimaryAgentSyncStep::DeclareInSync {
                assert!(facts.waits, "{facts:?}");
            }
        }
    }

    #[test]
    fn a_lost_standby_is_given_up_in_two_steps() {
        let mut facts = ObservedSyncReplicationState {
            in_sync: true,
            declared: true,
            waits: true,
            wanted: true,
            caught_up: false,
            lost: true,
        };
        assert_eq!(decide_sync(facts), PrimaryAgentSyncStep::DeclareNotInSync);
        facts.in_sync = false;
        facts.declared = false;
        assert_eq!(decide_sync(facts), PrimaryAgentSyncStep::StopWaiting);
        facts.waits = false;
        assert_eq!(decide_sync(facts), PrimaryAgentSyncStep::Keep);
    }

    #[test]
    fn a_declaration_that_was_not_answered_is_denied_before_going_on_alone() {
        let mut facts = ObservedSyncReplicationState {
            in_sync: false,
            declared: true,
            waits: true,
            wanted: true,
            caught_up: true,
            lost: false,
        };
        assert_eq!(decide_sync(facts), PrimaryAgentSyncStep::DeclareInSync);
        facts.lost = true;
        assert_eq!(decide_sync(facts), PrimaryAgentSyncStep::DeclareNotInSync);
        facts.declared = false;
        assert_eq!(decide_sync(facts), PrimaryAgentSyncStep::StopWaiting);
    }

    #[test]
    fn a_standby_that_caught_up_is_taken_in_in_two_steps() {
        let mut facts = ObservedSyncReplicationState {
            in_sync: false,
            declared: false,
            waits: false,
            wanted: true,
            caught_up: true,
            lost: false,
        };
        assert_eq!(decide_sync(facts), PrimaryAgentSyncStep::StartWaiting);
        facts.waits = true;
        assert_eq!(decide_sync(facts), PrimaryAgentSyncStep::DeclareInSync);
        facts.in_sync = true;
        assert_eq!(decide_sync(facts), PrimaryAgentSyncStep::Keep);
    }
}
