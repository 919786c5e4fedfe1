//! A voter's first election after a restart waits for all voters, not only for a majority.
//!
//! Raft assumes that no disk goes back in time. A voter whose disk did can form a majority with one that lagged, and their leader
//! would overwrite the only whole log. So a restarted candidate counts no vote until it knows that no other log is ahead of its own.
//! The wait is bounded, because two voters must be able to go on without the third.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use openraft::error::Fatal;
use openraft::raft::{AppendEntriesRequest, VoteResponse};
use openraft::{Raft, RaftLogId, RaftTypeConfig};
use tokio::time::{Instant, sleep};

use crate::single_group_types::{VoterId, VoterNodeAddress};

/// After a restart, how long a Raft candidate with a majority still waits for a voter that does not answer.
const SILENT_WAIT: Duration = Duration::from_secs(3);
/// How long a restarted candidate waits for a voter with a longer log to win the election.
const AHEAD_WAIT: Duration = Duration::from_secs(10);
const POLL_EVERY: Duration = Duration::from_millis(40);

/// A voter's state for its first election after a restart; none once it has led or caught up.
pub(crate) struct RestartElectionVoteBarrier(Mutex<Option<PostRestartVoteWaits>>);

#[derive(Default)]
struct PostRestartVoteWaits {
    first_grant: Option<Instant>,
    /// How long the first election after a restart waits for each other voter's reply.
    waits: BTreeMap<VoterId, Duration>,
}

impl RestartElectionVoteBarrier {
    pub(crate) fn new(has_restarted: bool) -> RestartElectionVoteBarrier {
        RestartElectionVoteBarrier(Mutex::new(
            has_restarted.then(PostRestartVoteWaits::default),
        ))
    }

    /// Records the Raft voters whose replies the first election after a restart must wait for: those in the log, or `founders` if
    /// that is empty. Call it before that election. openraft asks each voter from a separate task, so one may grant its vote before
    /// another is even asked.
    pub(crate) async fn expect_voters<C>(
        &self,
        raft: &Raft<C>,
        own: VoterId,
        founders: &[VoterNodeAddress],
    ) -> Result<(), Fatal<VoterId>>
    where
        C: RaftTypeConfig<NodeId = VoterId>,
    {
        let mut voters = raft
            .with_raft_state(|state| Vec::from_iter(state.membership_state.effective().voter_ids()))
            .await?;
        if voters.is_empty() {
            voters.extend(founders.iter().map(VoterNodeAddress::id));
        }
        self.expect(voters.into_iter().filter(|voter| *voter != own));
        Ok(())
    }

    fn expect(&self, peers: impl IntoIterator<Item = VoterId>) {
        if let Some(pending) = &mut *self.lock() {
            pending
                .waits
                .extend(peers.into_iter().map(|peer| (peer, SILENT_WAIT)));
        }
    }

    /// Whether this restarted Raft voter should delay campaigning because another voter has a longer log. Each campaign would raise
    /// the term that the other must beat.
    pub(crate) fn should_delay_campaign(&self) -> bool {
        self.lock().as_ref().is_some_and(|pending| {
            pending
                .first_grant
                .is_some_and(|at| at.elapsed() < AHEAD_WAIT)
                && pending.waits.values().any(|wait| *wait == AHEAD_WAIT)
        })
    }

    /// Whether a voter that accepts this append has all that is committed: the leader's log up to its own term, and up to its commit.
    /// Any other append may leave a rolled-back log short.
    pub(crate) fn is_caught_up_by<C>(append: &AppendEntriesRequest<C>) -> bool
    where
        C: RaftTypeConfig<NodeId = VoterId>,
    {
        let last = append.entries.last().map(RaftLogId::get_log_id);
        last.or(append.prev_log_id.as_ref()).is_some_and(|last| {
            last.leader_id.term == append.vote.leader_id.term && Some(*last) >= append.leader_commit
        })
    }

    /// Stops waiting for all voters in elections after a restart, once this voter leads or has caught up with a leader.
    pub(crate) fn end(&self) {
        *self.lock() = None;
    }

    /// Requests the vote of `peer` through `ask`. The caller bounds the time.
    pub(crate) async fn request_vote<E, F>(
        &self,
        peer: VoterId,
        own_last: Option<openraft::LogId<VoterId>>,
        ask: impl Fn() -> F,
    ) -> Result<VoteResponse<VoterId>, E>
    where
        F: Future<Output = Result<VoteResponse<VoterId>, E>>,
    {
        let mut answer = ask().await;
        // Keep asking a voter that does not answer: voters often start at slightly different times.
        while !self.note(peer, own_last, answer.as_ref().ok()) {
            sleep(POLL_EVERY).await;
            answer = ask().await;
        }
        let is_granted = answer.as_ref().is_ok_and(|answer| answer.vote_granted);
        while is_granted && self.holds_grants() {
            sleep(POLL_EVERY).await;
        }
        answer
    }

    /// Records another Raft voter's reply to a vote request, in the first election after a restart. Returns false if that voter
    /// must be asked again.
    fn note(
        &self,
        peer: VoterId,
        own_last: Option<openraft::LogId<VoterId>>,
        answer: Option<&VoteResponse<VoterId>>,
    ) -> bool {
        let Some(pending) = &mut *self.lock() else {
            return true;
        };
        // A vote that was refused because of the leader's read lease carries no log position, so the peer must be asked again.
        let Some(answer) =
            answer.filter(|answer| answer.vote_granted || answer.last_log_id.is_some())
        else {
            return false;
        };
        let is_ahead = answer.last_log_id > own_last;
        pending
            .waits
            .insert(peer, if is_ahead { AHEAD_WAIT } else { Duration::ZERO });
        true
    }

    fn holds_grants(&self) -> bool {
        self.lock().as_mut().is_some_and(|pending| {
            let waited = pending
                .first_grant
                .get_or_insert_with(Instant::now)
                .elapsed();
            pending.waits.values().any(|wait| waited < *wait)
        })
    }

    fn lock(&self) -> MutexGuard<'_, Option<PostRestartVoteWaits>> {
        self.0.lock().expect("no holder panics")
    }
}

#[cfg(test)]
mod tests {
    use openraft::{LeaderId, LogId, Vote};
    use tokio::time::timeout;

    use super::*;

    /// Measures how many seconds a restarted candidate, whose log ends at index 5, holds back the second voter's vote. `third` is
    /// the third voter's last log index; none if it does not answer.
    async fn delay_s(election: &RestartElectionVoteBarrier, third: Option<u64>) -> u64 {
        let at = |index| Some(LogId::new(LeaderId::new(1, 1), index));
        let answer = |index: Option<u64>| async move {
            sleep(Duration::from_millis(1)).await;
            index.ok_or(()).map(|index| VoteResponse {
                vote: Vote::default(),
                vote_granted: index <= 5,
                last_log_id: at(index),
            })
        };
        election.expect([2, 3]);
        let began = Instant::now();
        let second = async {
            election
                .request_vote(2, at(5), || answer(Some(4)))
                .await
                .unwrap();
            began.elapsed().as_secs()
        };
        let third = async {
            // Delay the vote request to the third voter, so that the second voter has already answered.
            sleep(Duration::from_millis(5)).await;
            let refused = election
                .request_vote(3, at(5), || answer(third))
                .await
                .is_ok_and(|answer| !answer.vote_granted);
            assert_eq!(
                election.should_delay_campaign(),
                refused && election.lock().is_some()
            );
        };
        tokio::join!(second, timeout(AHEAD_WAIT, third)).0
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_restarted_candidate_waits_for_a_log_that_may_be_ahead() {
        for (third, expected_s) in [(Some(5), 0), (None, 3), (Some(6), 10)] {
            assert_eq!(
                delay_s(&RestartElectionVoteBarrier::new(true), third).await,
                expected_s
            );
            let has_followed = RestartElectionVoteBarrier::new(true);
            has_followed.end();
            assert_eq!(delay_s(&has_followed, third).await, 0);
        }
    }
}
