//! A replica's current leader, its promise not to vote for another, and its read lease as leader. Pure: the time is an argument.
//!
//! Invariants
//! - While its lease promise to a leader holds, this replica votes for no other candidate, including itself.
//! - A lease promise (not to vote for others) is made only to the leader of the highest vote that is saved or about to be.
//! - A leader's lease ends before its followers' promises not to vote, as long as two clocks differ in rate by less than 10 %: it
//!   is 400 ms from before the request, a promise is 500 ms from after it, and 400 × 1.1 < 500 × 0.9.

use std::time::Duration;

use crate::host::boot_clock::BootTime;
use crate::host::config::{LEASE, PROMISE};
use crate::host::openraft_type_config::{LeaderId, Vote};

/// One replica's lease state: its promise as a follower not to vote, and its read lease as a leader.
#[derive(Debug, Clone, Default)]
pub(crate) struct RaftLeaseState {
    following: Option<LeaderId>,
    promised_until: BootTime,
    lease: Option<(LeaderId, BootTime)>,
    /// Incremented when the leader's read lease is dropped early, to invalidate reads that were authorized under it.
    epoch: u64,
}

impl RaftLeaseState {
    /// A replica's lease state after a restart. Its promises not to vote against a leader are not persisted. So a replica that has
    /// voted before assumes that it has just made one.
    pub(crate) fn opened(vote: Option<&Vote>, now: BootTime) -> RaftLeaseState {
        RaftLeaseState {
            following: vote.map(|vote| vote.leader_id),
            promised_until: vote.map_or(BootTime::default(), |_| now + PROMISE),
            lease: None,
            epoch: 0,
        }
    }

    /// Promises `leader` to vote for nobody else for a while. False if this replica does not follow that leader.
    pub(crate) fn promise(&mut self, leader: LeaderId, now: BootTime) -> bool {
        if self.following != Some(leader) {
            return false;
        }
        self.promised_until = self.promised_until.max(now + PROMISE);
        true
    }

    /// How long a vote for `candidate` must be delayed, because this replica has promised its leader not to vote during the
    /// leader's lease.
    pub(crate) fn vote_waits(&self, candidate: LeaderId, now: BootTime) -> Duration {
        if self.following == Some(candidate) {
            return Duration::ZERO;
        }
        self.promised_until.since(now)
    }

    /// Call before saving a Raft vote. Leaders below `vote` then get no more promises that this replica will not vote against them.
    ///
    /// Returns how long the save must wait for the current promise to expire. A committed vote need not wait, since a quorum
    /// without such promises already granted it.
    pub(crate) fn begin_vote(&mut self, vote: &Vote, now: BootTime) -> Duration {
        let wait = if vote.committed {
            Duration::ZERO
        } else {
            self.vote_waits(vote.leader_id, now)
        };
        if self.following != Some(vote.leader_id) {
            self.following = Some(vote.leader_id);
            self.drop_lease();
        }
        wait
    }

    /// Extends this leader's read lease, after a quorum confirmed the request that it sent at `sent_at`.
    pub(crate) fn extend_lease(&mut self, leader: LeaderId, sent_at: BootTime) {
        if self.following != Some(leader) {
            return;
        }
        let until = sent_at + LEASE;
        match &mut self.lease {
            Some((holder, end)) if *holder == leader => *end = (*end).max(until),
            lease => *lease = Some((leader, until)),
        }
    }

    /// The expiry and the generation number of the read lease that this replica holds as `leader`, if any.
    pub(crate) fn lease(&self, leader: LeaderId, now: BootTime) -> Option<(BootTime, u64)> {
        match self.lease {
            Some((holder, until)) if holder == leader && now < until => Some((until, self.epoch)),
            _ => None,
        }
    }

    /// Drops the leader's read lease, and invalidates all read permits.
    pub(crate) fn drop_lease(&mut self) {
        self.lease = None;
        self.epoch += 1;
    }

    /// Whether a read permit that was issued under this leader id and lease epoch has not been revoked.
    pub(crate) fn holds(&self, leader: LeaderId, epoch: u64) -> bool {
        self.following == Some(leader) && self.epoch == epoch
    }

    /// The lease's generation number. Read permits are valid only while it is unchanged.
    pub(crate) fn epoch(&self) -> u64 {
        self.epoch
    }
}

#[cfg(test)]
mod tests;
