//! Gets a group a new leader after the leader's replica has stopped on a host that goes on running.
//!
//! That host's heartbeats continue and an idle group sends nothing, so no follower would notice by itself.

use std::sync::{Arc, Weak};
use std::time::Duration;

use openraft::ServerState;

use crate::host::boot_clock::BootTime;
use crate::host::messages::{RaftRequest, RaftResponse};
use crate::host::openraft_type_config::{GroupId, Vote, VoteRequest};
use crate::host::peer_client::PeerClientContext;
use crate::host::replica::GroupReplica;
use crate::single_group_types::VoterNodeAddress;

/// The timeout for asking one voter to start an election, and the pause after none has answered.
const ASK_TIMEOUT: Duration = Duration::from_millis(300);
/// Voters that stay unreachable for this many rounds miss the host's heartbeats too, and so start an election unasked.
const ROUNDS_MAX: usize = 100;

impl GroupReplica {
    /// Stops the replica. A leader then asks the other voters to start an election.
    pub(crate) async fn stop_and_hand_over(&self) {
        let (led, voters) = {
            let server = self.server();
            let server = server.borrow();
            let membership = server.membership_config.membership();
            let others = membership.voter_ids().filter(|id| *id != self.own());
            let voters: Vec<VoterNodeAddress> = others
                .filter_map(|id| membership.get_node(&id).cloned())
                .collect();
            (server.state == ServerState::Leader, voters)
        };
        self.stop().await;
        if led && !ask_for_election(&self.hub, self.id, &voters).await {
            tokio::spawn(keep_asking(Arc::downgrade(&self.hub), self.id, voters));
        }
    }

    /// Asks this follower's leader whether its replica still runs. Called after refusing a candidate for its short log: if the
    /// leader is gone, only a voter with a log as long as this one can win.
    pub(crate) fn check_on_leader(self: &Arc<Self>) {
        let vote = self.log.vote();
        let leader = vote.leader_id.node_id;
        if !vote.committed || leader == self.own() {
            return;
        }
        let Some(post) = self.hub.known(leader) else {
            return;
        };
        let cell = self.clone();
        tokio::spawn(async move {
            // The lowest vote changes nothing where it arrives, and every release answers it.
            let question = RaftRequest::Vote(VoteRequest::new(Vote::default(), None));
            if let Ok(RaftResponse::Refused(_)) = post.ask(cell.id, question).await {
                let mut poll = cell.poll.lock().expect("no holder panics");
                poll.note_stopped(vote.leader_id, BootTime::now());
            }
        });
    }
}

/// Asks the voters in turn to start an election. False if none agreed and one of them did not answer.
async fn ask_for_election(
    hub: &Arc<PeerClientContext>,
    group: GroupId,
    voters: &[VoterNodeAddress],
) -> bool {
    let mut all_answered = true;
    for voter in voters {
        let post = hub.client_for(voter);
        match tokio::time::timeout(ASK_TIMEOUT, post.ask(group, RaftRequest::Campaign)).await {
            Ok(Ok(RaftResponse::Done)) => return true,
            Ok(Ok(_)) => {}
            Ok(Err(_)) | Err(_) => all_answered = false,
        }
    }
    all_answered
}

async fn keep_asking(hub: Weak<PeerClientContext>, group: GroupId, voters: Vec<VoterNodeAddress>) {
    for _ in 0..ROUNDS_MAX {
        tokio::time::sleep(ASK_TIMEOUT).await;
        let Some(hub) = hub.upgrade() else { return };
        // A replica that runs here again starts an election by itself.
        if hub.registry.get(group).is_some() || ask_for_election(&hub, group, &voters).await {
            return;
        }
    }
}
