//! Lets a new leader learn when a former leader can last have had a quorum.
//!
//! A leader confirms itself by appends that a quorum answers, and it is one of that quorum. Each voter notes when it last sent or
//! received an append of each leader. Any two quorums share a voter, so the latest such time in any quorum is an upper bound.

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::time::Instant;

use quorate_region::transport::{RpcClient, RpcRouter};

use crate::single_group_types::{Raft, VoterId};

const SILENCE: &str = "raft.former-leaders-silence";
const ANSWER_TIMEOUT: Duration = Duration::from_millis(500);

/// A leader's term and voter. Several voters may lead in one term, in the order of their ids.
type LeaderId = openraft::LeaderId<VoterId>;

/// The end of the leadership that preceded this voter's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FormerLeadershipEnd {
    /// The voter that led last, as far as this one knows.
    pub leader: VoterId,
    /// No earlier leader has completed a confirmation by a quorum that it began after this time.
    pub confirmed_until: Instant,
}

/// When this voter last exchanged an append with the newest leader, and with any leader before that.
#[derive(Debug)]
pub(crate) struct LeaderContacts(Mutex<ContactTimes>);

#[derive(Debug)]
struct ContactTimes {
    newest: Option<LeaderId>,
    newest_at: Instant,
    former: Option<VoterId>,
    former_at: Instant,
}

impl LeaderContacts {
    /// A voter that starts has forgotten its contacts, and assumes one just now.
    pub(crate) fn new(now: Instant) -> LeaderContacts {
        LeaderContacts(Mutex::new(ContactTimes {
            newest: None,
            newest_at: now,
            former: None,
            former_at: now,
        }))
    }

    fn lock(&self) -> MutexGuard<'_, ContactTimes> {
        self.0.lock().expect("no holder panics")
    }

    /// Notes an append of `leader`. Call it before the append is sent or handled, whatever its outcome.
    pub(crate) fn note(&self, leader: LeaderId, now: Instant) {
        let mut times = self.lock();
        if Some(leader) < times.newest {
            times.former_at = times.former_at.max(now);
            return;
        }
        if Some(leader) > times.newest {
            times.former = times.newest.map(|former| former.node_id);
            times.former_at = times.former_at.max(times.newest_at);
            times.newest = Some(leader);
        }
        times.newest_at = times.newest_at.max(now);
    }

    /// The last contact with any leader but `leader`, and the voter that led before it.
    fn before(&self, leader: LeaderId) -> (Instant, Option<VoterId>) {
        let times = self.lock();
        if times.newest == Some(leader) {
            return (times.former_at, times.former);
        }
        let newest = times.newest.map(|newest| newest.node_id);
        (times.former_at.max(times.newest_at), newest)
    }
}

/// Registers the RPC that tells a leader for how long this voter has had no contact with another.
pub(crate) fn route(raft: &Raft, contacts: Arc<LeaderContacts>, router: &mut RpcRouter) {
    let raft = raft.clone();
    router.on(SILENCE, move |_, leader: LeaderId| {
        // Until this voter has accepted the new leader, it could still answer a former one.
        let has_accepted = raft.metrics().borrow().vote.leader_id >= leader;
        let silence = has_accepted.then(|| contacts.before(leader).0.elapsed());
        std::future::ready(Ok(silence))
    });
}

/// Asks a quorum when the former leaders' last confirmation can have begun. None if this voter does not lead, no quorum says, or the
/// voters are being changed: their quorums might then share no voter with a former leader's.
pub(crate) async fn find_end(
    raft: &Raft,
    contacts: &LeaderContacts,
    caller: &RpcClient,
) -> Option<FormerLeadershipEnd> {
    let metrics = raft.metrics().borrow().clone();
    let own = metrics.vote.leader_id;
    let membership = metrics.membership_config.membership();
    let changed_by = metrics.membership_config.log_id().as_ref()?.leader_id;
    if metrics.current_leader != Some(metrics.id)
        || membership.get_joint_config().len() > 1
        || changed_by >= own
    {
        return None;
    }
    let voters: Vec<VoterId> = membership.voter_ids().collect();
    let others = voters.iter().filter(|id| **id != metrics.id);
    let mut answers: FuturesUnordered<_> = others
        .filter_map(|id| membership.get_node(id))
        .map(|voter| {
            caller.call::<_, Option<Duration>>(
                &voter.node,
                voter.address,
                SILENCE,
                &own,
                ANSWER_TIMEOUT,
            )
        })
        .collect();
    let (mut confirmed_until, leader) = contacts.before(own);
    let mut lacking = voters.len() / 2 + usize::from(!voters.contains(&metrics.id));
    while lacking > 0 {
        // A voter of an earlier release refuses the call, and counts as one that does not answer.
        if let Ok(Some(silence)) = answers.next().await? {
            confirmed_until = confirmed_until.max(Instant::now().checked_sub(silence)?);
            lacking -= 1;
        }
    }
    Some(FormerLeadershipEnd {
        leader: leader?,
        confirmed_until,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leader_learns_of_every_contact_but_its_own() {
        let start = Instant::now();
        let at = |ms| start + Duration::from_millis(ms);
        let [first, second, third] =
            [(1, 3), (2, 1), (2, 2)].map(|(term, id)| LeaderId::new(term, id));
        let contacts = LeaderContacts::new(start);
        assert_eq!(contacts.before(first), (start, None));
        contacts.note(first, at(100));
        assert_eq!(contacts.before(second), (at(100), Some(3)));
        contacts.note(second, at(900));
        assert_eq!(contacts.before(second), (at(100), Some(3)));
        assert_eq!(
            contacts.before(third),
            (at(900), Some(1)),
            "of the same term"
        );
        contacts.note(first, at(950));
        assert_eq!(contacts.before(second), (at(950), Some(3)), "a late append");
    }
}
