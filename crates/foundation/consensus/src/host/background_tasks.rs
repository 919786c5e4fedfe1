//! A host's background tasks: heartbeats, elections, flushes and cleanup.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use openraft::error::{InitializeError, RaftError};
use tokio::sync::Notify;

use crate::host::boot_clock::BootTime;
use crate::host::config::POLL_EVERY;
use crate::host::leader_failure_detector::ElectionAction;
use crate::host::openraft_type_config::LeaderId;
use crate::host::peer_client::PeerClientContext;
use crate::host::poison::PoisonFlag;
use crate::host::receive_snapshot::SnapshotReceiver;
use crate::host::registry::GroupRegistry;
use crate::host::replica::GroupReplica;
use crate::single_group_types::{VoterId, VoterNodeAddress};
use crate::single_group_voter::GroupError;

/// Time without an append after which a group's cached entries are given up.
const COOL_AFTER: Duration = Duration::from_secs(5);
/// Interval of the cleanup of idle groups' caches, former peers and abandoned transfers.
const SWEEP_EVERY: Duration = Duration::from_secs(5);

/// While all peers are healthy, a host checks for failed leaders less often. It skips one check per this many Raft groups that it
/// hosts.
const GROUPS_PER_SKIP: usize = 16;
const SKIPS_MAX: usize = 20;
/// A peer counts as healthy only if it was heard from within this time.
const HEARD_WITHIN: Duration = Duration::from_millis(500);
const RUNS_FOR: Duration = Duration::from_secs(5);

/// Periodically sends this Raft host's heartbeat to each peer host.
pub(super) async fn send_heartbeats(hub: Arc<PeerClientContext>, every_ms: u64) {
    let mut ticks = tokio::time::interval(Duration::from_millis(every_ms));
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        for post in hub.posts() {
            // Skip the heartbeat if the peer was heard recently: any RPC proves both sides alive.
            let is_fresh =
                BootTime::now().since(post.heard().at) < Duration::from_millis(every_ms * 3 / 4);
            if post.peer.id() != hub.pulse.from && !is_fresh {
                post.send_heartbeat();
            }
        }
    }
}

/// Periodically checks this host's Raft groups for a leader that is gone.
pub(super) async fn poll(hub: Arc<PeerClientContext>, poison: Arc<PoisonFlag>) {
    let mut ticks = tokio::time::interval(POLL_EVERY);
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let mut groups = 0;
    let mut skips = 0;
    while !poison.is_set() {
        ticks.tick().await;
        let now = BootTime::now();
        let heard: BTreeMap<_, _> = hub
            .posts()
            .into_iter()
            .map(|post| (post.peer.id(), post.heard()))
            .collect();
        let are_peers_well =
            heard
                .iter()
                .filter(|(id, _)| **id != hub.pulse.from)
                .all(|(_, peer)| {
                    peer.ended.is_none()
                        && now.since(peer.at) < HEARD_WITHIN
                        && now.since(peer.started) > RUNS_FOR
                });
        if skips > 0 && are_peers_well && groups == hub.registry.len() {
            skips -= 1;
            continue;
        }
        groups = hub.registry.len();
        skips = (groups / GROUPS_PER_SKIP).min(SKIPS_MAX);
        for cell in hub.registry.all() {
            if cell.log.is_vote_settling(now) || cell.first_election.should_delay_campaign() {
                skips = 0;
                continue;
            }
            let action = {
                let mut poll = cell.poll.lock().expect("no holder panics");
                let action = poll.poll(now, |id: VoterId| heard.get(&id).copied());
                if !poll.is_settled() {
                    skips = 0;
                }
                action
            };
            match action {
                ElectionAction::Rest => {}
                ElectionAction::Campaign => cell.campaign().await,
                ElectionAction::Form => {
                    if let Err(e) = cell.form().await {
                        tracing::warn!(group = %cell.id, error = %e, "the group is not formed");
                    }
                }
            }
        }
    }
}

/// Periodically frees idle caches, unused peer clients and abandoned transfers.
pub(super) async fn sweep(hub: Arc<PeerClientContext>, incoming: SnapshotReceiver) {
    let mut ticks = tokio::time::interval(SWEEP_EVERY);
    loop {
        ticks.tick().await;
        let now = BootTime::now();
        incoming.sweep(now);
        let mut wanted = BTreeSet::new();
        for cell in hub.registry.all() {
            cell.log.evict_if_idle(now - COOL_AFTER);
            for (id, voter) in cell.nodes() {
                hub.client_for(&voter);
                wanted.insert(id);
            }
            let origin = cell.origin.iter().flat_map(|origin| &origin.voters);
            wanted.extend(origin.map(VoterNodeAddress::id));
        }
        hub.keep_only(|id| wanted.contains(&id));
    }
}

/// Flushes the state machines whose logs have grown past the flush threshold.
pub(super) async fn flush(registry: Arc<GroupRegistry>, wakeup: Arc<Notify>) {
    loop {
        wakeup.notified().await;
        for cell in registry.all() {
            cell.flush_if_due().await;
        }
    }
}

impl GroupReplica {
    /// Starts an election, unless this replica's promise not to vote during its leader's lease still holds.
    pub(crate) async fn campaign(&self) {
        let another = LeaderId::new(u64::MAX, self.own());
        if !self
            .log
            .guard()
            .vote_waits(another, BootTime::now())
            .is_zero()
        {
            return;
        }
        // This fails only if the replica has stopped.
        let _ = self.raft.trigger().elect().await;
    }

    /// Bootstraps the group: writes the initial membership, which is the same on every voter, and starts an election.
    pub(super) async fn form(&self) -> Result<(), GroupError> {
        let Some(origin) = &self.origin else {
            return Ok(());
        };
        let voters: BTreeMap<_, _> = origin.voters.iter().map(|v| (v.id(), v.clone())).collect();
        match self.raft.initialize(voters).await {
            Ok(()) | Err(RaftError::APIError(InitializeError::NotAllowed(_))) => Ok(()),
            Err(e) => Err(GroupError::Unavailable(e.to_string())),
        }
    }
}
