//! The state that a replica keeps between polls of its group, to detect a failed leader.

use std::time::Duration;

use openraft::ServerState;
use rand::RngExt;
use tokio::sync::watch;

use crate::host::boot_clock::BootTime;
use crate::host::config::{
    FORM_RETRY_MS, FORM_TRIES_MAX, OUTRANKED_FACTOR, REELECT_MS, RaftHostConfig, SUCCEED_TRIES,
};
use crate::host::election::{ElectionTimeouts, LeaderLivenessForElection, decide_to_campaign};
use crate::host::openraft_type_config::{LeaderId, Vote};
use crate::host::peer_client::LastPeerContact;
use crate::host::replica::OpenraftServerMetrics;
use crate::single_group_types::VoterId;

/// How long a restarted replica follows the leader of its saved Raft vote without hearing from it, before it starts an election.
///
/// A live leader sends a restarted host a heartbeat at once. A leader that restarted too no longer leads, and cannot be re-elected
/// if its disk was rolled back.
const GREETING_WAIT: Duration = Duration::from_secs(4);

/// The replica's role according to openraft's metrics, cached until they change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum CachedRaftRole {
    /// This replica is the leader, or not a voter, so it starts no election.
    Idle,
    /// This replica knows no membership of its Raft group, so the group has not been formed here yet.
    Unformed,
    /// This replica is a voter, and knows of no leader.
    Alone,
    /// A follower. Holds its leader's id, and whether that leader is still a voter.
    Follows(VoterId, bool),
}

/// The action that a replica takes after checking whether its Raft group has a live leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ElectionAction {
    Rest,
    /// Ask for votes.
    Campaign,
    /// Form the Raft group: write its initial membership, and start an election.
    Form,
}

/// A replica's failure detector for its leader.
pub(crate) struct LeaderFailureDetector {
    own: VoterId,
    server: watch::Receiver<OpenraftServerMetrics>,
    role: CachedRaftRole,
    vote: Vote,
    /// When the replica's role or vote last changed.
    since: BootTime,
    /// The Raft leader that this replica last heard from, and the incarnation of that leader's process.
    followed: Option<(LeaderId, u64)>,
    /// The Raft vote that was on disk at startup, kept while the leader that it names is not yet known to be alive. It is cleared
    /// once any leader is heard from, or once that leader's host sends this host a snapshot.
    remembered: Option<Vote>,
    /// The leader whose replica was found to have stopped on a running host, and when.
    stopped: Option<(LeaderId, BootTime)>,
    sent_at: BootTime,
    /// Whether another voter was found to have a longer log since this replica last campaigned.
    outranked: bool,
    patience: ElectionTimeouts,
    silence_ms: std::ops::Range<u64>,
    /// Remaining election attempts with a short timeout, used when the group is new or its leader is known to be dead.
    quick_tries: u32,
}

impl LeaderFailureDetector {
    pub(crate) fn new(
        own: VoterId,
        server: watch::Receiver<OpenraftServerMetrics>,
        config: &RaftHostConfig,
        forms: bool,
        stored_vote: Vote,
    ) -> LeaderFailureDetector {
        let silence_ms =
            config.silence_ms_min..config.silence_ms_max.max(config.silence_ms_min + 1);
        let mut poll = LeaderFailureDetector {
            own,
            server,
            role: CachedRaftRole::Unformed,
            vote: Vote::default(),
            since: BootTime::now(),
            followed: None,
            remembered: Some(stored_vote),
            stopped: None,
            sent_at: BootTime::default(),
            outranked: false,
            patience: ElectionTimeouts {
                silence: Duration::ZERO,
                restart: Duration::ZERO,
            },
            silence_ms,
            quick_tries: if forms { FORM_TRIES_MAX } else { 0 },
        };
        poll.read_role();
        poll.draw_timeouts();
        poll
    }

    /// Records a message from the leader itself, with its host's incarnation.
    pub(crate) fn note_followed(&mut self, leader: LeaderId, incarnation: u64) {
        self.followed = Some((leader, incarnation));
        self.remembered = None;
        self.stopped = None;
        if self.outranked {
            // This replica had delayed its elections, because another voter's log is longer. Return to the normal election timeout,
            // since the leader will bring this log up to date.
            self.draw_timeouts();
        }
    }

    /// Records that another host is sending Raft snapshots to this one. If that host was this group's leader before the restart, it
    /// counts as alive. Its first heartbeat may be queued behind the snapshots.
    pub(crate) fn note_refilling(&mut self, from: VoterId) {
        self.remembered
            .take_if(|vote| vote.leader_id.node_id == from);
    }

    /// Records that the host of `leader` no longer runs its replica.
    pub(crate) fn note_stopped(&mut self, leader: LeaderId, now: BootTime) {
        self.stopped = Some((leader, now));
    }

    /// Records that a voter with a longer log refused its vote. This replica then delays its next campaign, or its rising terms
    /// would keep that voter from winning.
    pub(crate) fn note_outranked(&mut self) {
        if !self.outranked {
            self.outranked = true;
            self.patience.silence *= OUTRANKED_FACTOR;
            self.patience.restart *= OUTRANKED_FACTOR;
        }
    }

    /// Whether the group is stable, so that only a host's failure could require an election.
    pub(crate) fn is_settled(&self) -> bool {
        self.role == CachedRaftRole::Idle
            || (matches!(self.role, CachedRaftRole::Follows(_, true)) && self.remembered.is_none())
    }

    /// Whether another voter is known to have a longer log, and so should be elected instead.
    pub(crate) fn is_outranked(&self) -> bool {
        self.outranked
    }

    /// Checks whether the Raft group needs an election. `heard` tells when a voter's host was last heard from.
    pub(crate) fn poll(
        &mut self,
        now: BootTime,
        heard: impl Fn(VoterId) -> Option<LastPeerContact>,
    ) -> ElectionAction {
        if self.server.has_changed().unwrap_or(false) {
            self.read_role();
        }
        if self.role == CachedRaftRole::Idle {
            self.quick_tries = 0;
            return ElectionAction::Rest;
        }
        let seen = self.seen(now, heard);
        if matches!(seen, LeaderLivenessForElection::Leader { gone: None, .. })
            && self.quick_tries > 0
        {
            // The group has a leader, so stop the quick election retries, which would depose it.
            self.quick_tries = 0;
            self.draw_timeouts();
        }
        if !decide_to_campaign(&seen, self.sent_at, self.patience, now) {
            return ElectionAction::Rest;
        }
        self.sent_at = now;
        self.quick_tries = match seen {
            // The leader is known to be dead, so allow some elections with a short timeout. Other replicas campaign too, and the
            // votes may be split.
            LeaderLivenessForElection::Leader { gone: Some(_), .. } => SUCCEED_TRIES,
            _ => self.quick_tries.saturating_sub(1),
        };
        self.draw_timeouts();
        match self.role {
            CachedRaftRole::Unformed => ElectionAction::Form,
            _ => ElectionAction::Campaign,
        }
    }

    fn seen(
        &self,
        now: BootTime,
        heard: impl Fn(VoterId) -> Option<LastPeerContact>,
    ) -> LeaderLivenessForElection {
        let since = self.since;
        match self.role {
            CachedRaftRole::Idle => LeaderLivenessForElection::NotMine,
            CachedRaftRole::Unformed | CachedRaftRole::Alone => {
                LeaderLivenessForElection::Nobody { since }
            }
            CachedRaftRole::Follows(_, false) => LeaderLivenessForElection::Leaving { since },
            CachedRaftRole::Follows(..)
                if self.remembered == Some(self.vote) && now.since(since) > GREETING_WAIT =>
            {
                LeaderLivenessForElection::Nobody { since }
            }
            CachedRaftRole::Follows(leader, true) => {
                let heard = heard(leader).unwrap_or_default();
                let incarnation = self
                    .followed
                    .filter(|(followed, _)| *followed == self.vote.leader_id)
                    .map(|(_, incarnation)| incarnation);
                let restarted = incarnation.is_some() && heard.incarnation != incarnation;
                let stopped = self.stopped.filter(|(id, _)| *id == self.vote.leader_id);
                LeaderLivenessForElection::Leader {
                    leader,
                    heard: heard.at.max(since),
                    gone: heard
                        .ended
                        .or(restarted.then_some(heard.started))
                        .or(stopped.map(|(_, at)| at))
                        .map(|gone| gone.max(since)),
                }
            }
        }
    }

    fn read_role(&mut self) {
        let server = self.server.borrow_and_update();
        let membership = server.membership_config.membership();
        let votes = |id: VoterId| {
            membership
                .get_joint_config()
                .iter()
                .any(|c| c.contains(&id))
        };
        let role = if membership.get_joint_config().iter().all(|c| c.is_empty()) {
            CachedRaftRole::Unformed
        } else if server.state == ServerState::Leader || !votes(self.own) {
            CachedRaftRole::Idle
        } else {
            match server.current_leader {
                Some(leader) if leader != self.own => {
                    CachedRaftRole::Follows(leader, votes(leader))
                }
                _ => CachedRaftRole::Alone,
            }
        };
        let vote = server.vote;
        drop(server);
        if role != self.role || vote != self.vote {
            self.role = role;
            self.vote = vote;
            self.since = BootTime::now();
        }
    }

    /// Draws new election timeouts for each attempt, so that replicas that collided do not collide again.
    fn draw_timeouts(&mut self) {
        self.outranked = false;
        let mut random = rand::rng();
        let silence_ms = if self.quick_tries > 0 {
            let tried = u64::from(FORM_TRIES_MAX - self.quick_tries);
            random.random_range(FORM_RETRY_MS) * (1 + tried)
        } else {
            random.random_range(self.silence_ms.clone())
        };
        self.patience = ElectionTimeouts {
            silence: Duration::from_millis(silence_ms),
            restart: Duration::from_millis(random.random_range(REELECT_MS)),
        };
    }
}
