//! Decides when a replica starts an election. Pure.

use std::time::Duration;

use crate::host::boot_clock::BootTime;
use crate::single_group_types::VoterId;

/// A replica's knowledge of its Raft group's leader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum LeaderLivenessForElection {
    /// This replica is the leader or is not a voter, so it never starts an election.
    NotMine,
    /// The group has had no leader since this instant.
    Nobody { since: BootTime },
    /// The leader was removed from the Raft voters at this instant, so it will step down.
    Leaving { since: BootTime },
    /// Another replica is the leader.
    Leader {
        leader: VoterId,
        /// When the leader's host was last heard from.
        heard: BootTime,
        /// When this replica saw the Raft leader's process restart or exit. Either event ends that leadership.
        gone: Option<BootTime>,
    },
}

/// A replica's election timeouts, randomized so that not all campaign at once.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ElectionTimeouts {
    /// The normal election timeout: how long the leader's host may be silent, or the Raft group may have no leader.
    pub(crate) silence: Duration,
    /// The election timeout after the leader's process has restarted or exited.
    pub(crate) restart: Duration,
}

/// Decides whether this replica starts an election. `sent_at` is when it last started one.
pub(crate) fn decide_to_campaign(
    seen: &LeaderLivenessForElection,
    sent_at: BootTime,
    patience: ElectionTimeouts,
    now: BootTime,
) -> bool {
    let past = |since: BootTime, wait: Duration| now.since(since.max(sent_at)) >= wait;
    match seen {
        LeaderLivenessForElection::NotMine => false,
        LeaderLivenessForElection::Nobody { since }
        | LeaderLivenessForElection::Leaving { since } => past(*since, patience.silence),
        LeaderLivenessForElection::Leader { heard, gone, .. } => {
            past(*heard, patience.silence)
                || gone.is_some_and(|since| past(since, patience.restart))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PATIENCE: ElectionTimeouts = ElectionTimeouts {
        silence: Duration::from_millis(1_000),
        restart: Duration::from_millis(100),
    };

    fn at(ms: u64) -> BootTime {
        BootTime::default() + Duration::from_millis(ms)
    }

    fn leader(heard: u64, gone: Option<u64>) -> LeaderLivenessForElection {
        LeaderLivenessForElection::Leader {
            leader: 2,
            heard: at(heard),
            gone: gone.map(at),
        }
    }

    #[test]
    fn a_replica_asks_for_votes_when_its_leader_is_gone() {
        let never = at(0);
        let cases = [
            (LeaderLivenessForElection::NotMine, 50_000, false),
            (
                LeaderLivenessForElection::Nobody { since: at(1_000) },
                1_999,
                false,
            ),
            (
                LeaderLivenessForElection::Nobody { since: at(1_000) },
                2_000,
                true,
            ),
            (
                LeaderLivenessForElection::Leaving { since: at(1_000) },
                2_000,
                true,
            ),
            (leader(1_000, None), 1_999, false),
            (leader(1_000, None), 2_000, true),
            (leader(1_000, Some(1_000)), 1_099, false),
            (leader(1_000, Some(1_000)), 1_100, true),
        ];
        for (seen, now, campaigns) in cases {
            assert_eq!(
                decide_to_campaign(&seen, never, PATIENCE, at(now)),
                campaigns,
                "{seen:?}"
            );
        }
    }

    #[test]
    fn a_replica_that_just_asked_waits_its_time_again() {
        let seen = LeaderLivenessForElection::Nobody { since: at(0) };
        assert!(!decide_to_campaign(&seen, at(1_500), PATIENCE, at(2_400)));
        assert!(decide_to_campaign(&seen, at(1_500), PATIENCE, at(2_500)));
    }
}
