//! Decides the next step of a member's agent.
//!
//! Invariants
//! - A running member's role never changes against Sentinel's view. It changes only when the record and the Sentinel of this zone
//!   name the same other primary, or nobody watches, or its primary is dead and the record names a successor. A Sentinel names
//!   the primary that it elects only once it has seen it lead: until then a role that somebody else has just changed is left
//!   alone.
//! - A recorded primary that may lack what it acknowledged, while others hold it, does not start before an election had its
//!   time: replicas would copy what it lacks. Nor does one that lacks nothing, while Sentinels could elect another: it would
//!   take writes beside that one, and lose them.
//! - A monitored primary delays its restart, for a bounded time, until the Sentinels know a replica that follows it. Otherwise
//!   they could elect a stale one.

use std::net::SocketAddr;

/// How long a primary that went down waits for the Sentinels to elect a replacement, before it restarts as primary itself.
pub const ELECTION_WAIT_MS: u64 = 30_000;
/// How long a replica must have been replicating before all Sentinels can be assumed to know it as promotable.
const FOLLOWED_MIN_MS: u64 = 3_000;
/// How long a server's replication role may differ from the catalog's before its agent corrects it. It applies without a local
/// Sentinel, or after an outside change of the role. It is longer than a Sentinel waits for the replica that it promotes.
pub const CONTRADICTION_MAX_MS: u64 = 5_000;

/// The inputs for deciding a member's next step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberStepInputs {
    /// Whether this cache node is being removed.
    pub leaving: bool,
    /// Whether the data on disk predates the cache node's last rebuild, and so must be discarded.
    pub outdated: bool,
    /// Whether the cache server's replication is outside the agent's control: Memcached has none, and a Redis Cluster manages its
    /// own.
    pub alone: bool,
    /// Whether the catalog names this cache node as its shard's primary.
    pub is_primary: bool,
    /// The address of the shard's primary according to the catalog; none if that is this cache node, or has no address.
    pub primary: Option<SocketAddr>,
    /// The address of this cache node's server, once it is known.
    pub own: Option<SocketAddr>,
    /// Whether Sentinels watch the shard, and there is a replica that they could promote.
    pub watched: bool,
    /// Whether a lossless switchover is in progress.
    pub coordinated: bool,
    /// The address of the shard's primary according to this zone's Sentinel.
    pub sentinel: Option<SocketAddr>,
    /// Whether the port of this replica's primary is closed, so that the primary counts as dead.
    pub primary_dead: bool,
    /// Whether the cache node may lack writes that it acknowledged. That is so if it has served, did not shut down cleanly, and has
    /// not resynced from a primary since.
    pub may_lack: bool,
    /// For a monitored primary that is down with complete data: whether Sentinels know a replica that they could promote
    /// meanwhile.
    pub replaceable: bool,
    /// In cluster mode: the condition that the stopped engine must wait for before it starts, if any (`decide::cluster`).
    pub cluster_waits: Option<&'static str>,
    /// How long the cache node's server has been down, or its agent has been running without one.
    pub down_ms: u64,
    /// How long the running engine's replication role has differed from the one in the catalog record.
    pub contradicts_ms: u64,
    /// How long ago the server's replication role was changed from outside, as by a Sentinel. None unless that happened in the
    /// shard's current failover epoch.
    pub moved_ms: Option<u64>,
    /// The record's `restarts` counter, which is incremented to request a restart.
    pub restarts: u32,
    /// How long a restart of the cache node's server has been pending.
    pub due_ms: u64,
    /// How long at least one replica has been replicating from this member's engine.
    pub followed_ms: u64,
    /// The state of the cache node's server.
    pub engine: ObservedEngineState,
}

/// Whether a cache node's server runs, and with which replication role.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ObservedEngineState {
    /// The cache server is not running.
    Down,
    /// The cache server is running.
    Runs {
        /// The record's `restarts` counter when the engine was started.
        started: u32,
        /// The primary from which the server replicates; none if the server is a primary.
        follows: Option<SocketAddr>,
    },
}

/// The next action of a cache node's reconcile loop.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MemberStep {
    /// Stop the cache server, delete its data, and remove the node from the cache's catalog record.
    Leave,
    /// Stop the cache server and delete its data.
    Discard,
    /// Start the cache server as a replica of the primary at this address, or as a primary if there is none.
    Start(Option<SocketAddr>),
    /// Stop the cache server, so that it is restarted.
    Stop,
    /// Become a replica of this primary, or a primary if there is none.
    Replicate(Option<SocketAddr>),
    /// Supervise the running cache server.
    Supervise,
    /// Do nothing until another component acts. The text says what the cache node waits for.
    Wait(&'static str),
}

/// Decides a member's next step.
#[must_use]
pub fn decide_member(facts: &MemberStepInputs) -> MemberStep {
    if facts.leaving {
        return MemberStep::Leave;
    }
    if facts.outdated {
        return MemberStep::Discard;
    }
    match facts.engine {
        ObservedEngineState::Down => decide_start(facts),
        ObservedEngineState::Runs { started, .. } if started != facts.restarts => {
            let succeeded = facts.followed_ms >= FOLLOWED_MIN_MS;
            if facts.is_primary && facts.watched && !succeeded && facts.due_ms < ELECTION_WAIT_MS {
                return MemberStep::Supervise;
            }
            MemberStep::Stop
        }
        ObservedEngineState::Runs { .. } if facts.alone || facts.coordinated => {
            MemberStep::Supervise
        }
        ObservedEngineState::Runs { follows, .. } => decide_role(facts, follows),
    }
}

fn decide_start(facts: &MemberStepInputs) -> MemberStep {
    if let Some(why) = facts.cluster_waits {
        return MemberStep::Wait(why);
    }
    if facts.alone {
        return MemberStep::Start(None);
    }
    let elected_other = facts.sentinel.filter(|at| Some(*at) != facts.own);
    if facts.is_primary {
        return match elected_other {
            Some(other) if facts.watched => MemberStep::Start(Some(other)),
            _ if facts.watched
                && (facts.may_lack || facts.replaceable)
                && facts.down_ms < ELECTION_WAIT_MS =>
            {
                MemberStep::Wait("the Sentinels may elect another primary")
            }
            _ => MemberStep::Start(None),
        };
    }
    match facts.primary {
        Some(primary) => MemberStep::Start(Some(primary)),
        None => MemberStep::Wait("the primary has no address yet"),
    }
}

fn decide_role(facts: &MemberStepInputs, follows: Option<SocketAddr>) -> MemberStep {
    let wanted = if facts.is_primary {
        None
    } else if facts.primary.is_some() {
        facts.primary
    } else {
        return MemberStep::Supervise;
    };
    if follows == wanted {
        return MemberStep::Supervise;
    }
    if facts.watched && facts.moved_ms.is_some_and(|ms| ms < CONTRADICTION_MAX_MS) {
        return MemberStep::Supervise;
    }
    if wanted.is_none() && facts.may_lack && facts.contradicts_ms < ELECTION_WAIT_MS {
        return MemberStep::Supervise;
    }
    let named = if facts.is_primary {
        facts.own
    } else {
        facts.primary
    };
    let agreed = match facts.sentinel {
        _ if !facts.watched => true,
        // The primary is dead, and the local Sentinel has not heard of its successor yet, so do not wait for it to agree.
        at if facts.primary_dead && at.is_none_or(|at| Some(at) == follows) => true,
        Some(at) => Some(at) == named,
        None => facts.contradicts_ms >= CONTRADICTION_MAX_MS,
    };
    if agreed {
        MemberStep::Replicate(wanted)
    } else {
        MemberStep::Supervise
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decide::fixture::at;

    fn facts() -> MemberStepInputs {
        MemberStepInputs {
            primary_dead: false,
            leaving: false,
            outdated: false,
            alone: false,
            is_primary: false,
            primary: Some(at(1)),
            own: Some(at(2)),
            watched: true,
            coordinated: false,
            sentinel: Some(at(1)),
            may_lack: true,
            replaceable: false,
            cluster_waits: None,
            down_ms: 0,
            contradicts_ms: 0,
            moved_ms: None,
            restarts: 0,
            due_ms: 0,
            followed_ms: FOLLOWED_MIN_MS,
            engine: ObservedEngineState::Down,
        }
    }

    fn runs(follows: Option<SocketAddr>) -> ObservedEngineState {
        ObservedEngineState::Runs {
            started: 0,
            follows,
        }
    }

    fn decide(change: impl FnOnce(&mut MemberStepInputs)) -> MemberStep {
        let mut facts = facts();
        change(&mut facts);
        decide_member(&facts)
    }

    fn primary(facts: &mut MemberStepInputs) {
        facts.is_primary = true;
        facts.primary = None;
        facts.own = Some(at(1));
    }

    #[test]
    fn a_start_goes_by_the_record_and_waits_for_an_election() {
        assert_eq!(decide(|_| ()), MemberStep::Start(Some(at(1))));
        let unplaced = decide(|f| f.primary = None);
        assert!(matches!(unplaced, MemberStep::Wait(_)));
        let held = decide(primary);
        assert!(matches!(held, MemberStep::Wait(_)), "{held:?}");
        let waited = decide(|f| {
            primary(f);
            f.down_ms = ELECTION_WAIT_MS;
        });
        assert_eq!(waited, MemberStep::Start(None));
        let replaced = decide(|f| {
            primary(f);
            f.sentinel = Some(at(3));
        });
        assert_eq!(replaced, MemberStep::Start(Some(at(3))));
        let stopped = decide(|f| {
            primary(f);
            (f.may_lack, f.replaceable) = (false, true);
        });
        assert!(matches!(stopped, MemberStep::Wait(_)), "{stopped:?}");
        for first in [
            decide(|f| {
                primary(f);
                f.may_lack = false;
            }),
            decide(|f| {
                primary(f);
                f.watched = false;
            }),
        ] {
            assert_eq!(first, MemberStep::Start(None));
        }
    }

    #[test]
    fn a_stray_primary_is_made_a_replica_once_sentinel_and_record_agree() {
        let stray = decide(|f| f.engine = runs(None));
        assert_eq!(stray, MemberStep::Replicate(Some(at(1))));
        let promoted = decide(|f| {
            f.engine = runs(None);
            f.sentinel = Some(at(2));
        });
        assert_eq!(promoted, MemberStep::Supervise);
        let blind = |contradicts_ms| {
            decide(|f| {
                f.engine = runs(None);
                f.sentinel = None;
                f.contradicts_ms = contradicts_ms;
            })
        };
        assert_eq!(blind(0), MemberStep::Supervise);
        assert_eq!(
            blind(CONTRADICTION_MAX_MS),
            MemberStep::Replicate(Some(at(1)))
        );
        let unwatched = decide(|f| {
            f.engine = runs(Some(at(3)));
            f.watched = false;
            f.sentinel = None;
        });
        assert_eq!(unwatched, MemberStep::Replicate(Some(at(1))));
        let handing_over = decide(|f| {
            f.engine = runs(None);
            f.coordinated = true;
        });
        assert_eq!(handing_over, MemberStep::Supervise);
    }

    #[test]
    fn a_promotion_under_way_is_left_alone_and_a_member_that_lacks_writes_does_not_lead() {
        let moved = |moved_ms, may_lack| {
            decide(|f| {
                f.engine = runs(None);
                f.moved_ms = Some(moved_ms);
                f.may_lack = may_lack;
            })
        };
        assert_eq!(moved(0, false), MemberStep::Supervise);
        let stray = MemberStep::Replicate(Some(at(1)));
        assert_eq!(moved(CONTRADICTION_MAX_MS, false), stray);
        let lacking = |may_lack, contradicts_ms| {
            decide(|f| {
                primary(f);
                f.engine = runs(Some(at(3)));
                f.may_lack = may_lack;
                f.contradicts_ms = contradicts_ms;
            })
        };
        assert_eq!(lacking(true, 0), MemberStep::Supervise);
        assert_eq!(lacking(false, 0), MemberStep::Replicate(None));
        let waited = lacking(true, ELECTION_WAIT_MS);
        assert_eq!(waited, MemberStep::Replicate(None));
    }

    #[test]
    fn a_member_of_a_cluster_starts_when_the_cluster_has_nothing_against_it() {
        let waits = decide(|f| {
            f.alone = true;
            f.cluster_waits = Some("an election");
        });
        assert_eq!(waits, MemberStep::Wait("an election"));
        assert_eq!(decide(|f| f.alone = true), MemberStep::Start(None));
    }

    #[test]
    fn leaving_comes_before_restarting_before_roles() {
        assert_eq!(
            decide(|f| {
                f.leaving = true;
                f.outdated = true;
            }),
            MemberStep::Leave
        );
        assert_eq!(decide(|f| f.outdated = true), MemberStep::Discard);
        let restart = decide(|f| {
            f.engine = runs(None);
            f.restarts = 1;
        });
        assert_eq!(restart, MemberStep::Stop);
        let primary_restarts = |followed_ms, due_ms| {
            decide(|f| {
                primary(f);
                f.engine = runs(None);
                f.restarts = 1;
                (f.followed_ms, f.due_ms) = (followed_ms, due_ms);
            })
        };
        assert_eq!(primary_restarts(FOLLOWED_MIN_MS, 0), MemberStep::Stop);
        assert_eq!(primary_restarts(0, 0), MemberStep::Supervise);
        assert_eq!(primary_restarts(0, ELECTION_WAIT_MS), MemberStep::Stop);
        let memcached = decide(|f| {
            f.alone = true;
            f.primary = None;
            f.engine = runs(None);
        });
        assert_eq!(memcached, MemberStep::Supervise);
    }
}
