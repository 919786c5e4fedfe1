//! The RPC client for one peer: batches of Raft messages from all groups, and when the peer was last heard.
//!
//! Only a few batches are in flight at a time; later messages wait for the next batch. A new commit index is sent at once, unless
//! an upcoming append will carry it.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::Duration;

use tokio::sync::{oneshot, watch};

use quorate_region::transport::RpcError;

use crate::host::boot_clock::BootTime;
use crate::host::config::{
    APPEND_BYTES_MAX, APPEND_TIMEOUT_MS, BUNDLE_MESSAGES_MAX, BUNDLES_IN_FLIGHT_MAX,
    MESSAGES_WAITING_MAX, NOTICE_AGAIN_AFTER,
};
use crate::host::faults::InjectedFaults;
use crate::host::log::entries_size;
use crate::host::messages::{
    BUNDLE, HostHeartbeat, PULSE, RaftMessageBatch, RaftRequest, RaftResponse, RaftResponseBatch,
};
use crate::host::openraft_type_config::{AppendRequest, AppendResponse, GroupId};
use crate::host::poison::PoisonFlag;
use crate::host::registry::GroupRegistry;
use crate::host::transport::RaftTransport;
use crate::single_group_types::{ON_ITS_WAY, VoterId, VoterNodeAddress};

/// Timeout of a host heartbeat.
const PULSE_TIMEOUT: Duration = Duration::from_millis(1_000);

/// Counts of a host's outgoing traffic since its start.
#[derive(Debug, Default)]
pub(crate) struct TrafficCounters {
    pub(crate) pulses: AtomicU64,
    pub(crate) bundles: AtomicU64,
    pub(crate) messages: AtomicU64,
}

/// When a peer host was last heard from, and the incarnation of its process, which changes at each restart.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct LastPeerContact {
    pub(crate) at: BootTime,
    pub(crate) incarnation: Option<u64>,
    /// When the peer's current process was first heard from.
    pub(crate) started: BootTime,
    /// When the peer's process was seen to have exited; none once the peer is heard from again.
    pub(crate) ended: Option<BootTime>,
}

/// The state that a Raft host shares among its RPC clients for all peers.
pub(crate) struct PeerClientContext {
    pub(crate) own: VoterNodeAddress,
    pub(crate) pulse: HostHeartbeat,
    pub(crate) transport: RaftTransport,
    pub(crate) faults: Arc<InjectedFaults>,
    pub(crate) registry: Arc<GroupRegistry>,
    pub(crate) poison: Arc<PoisonFlag>,
    pub(crate) counters: TrafficCounters,
    /// After a peer has been silent for this long, it is sent only vote requests and heartbeats.
    pub(crate) silence: Duration,
    posts: Mutex<BTreeMap<VoterId, Arc<PeerClient>>>,
}

impl PeerClientContext {
    pub(crate) fn new(
        own: VoterNodeAddress,
        incarnation: u64,
        transport: RaftTransport,
        faults: Arc<InjectedFaults>,
        registry: Arc<GroupRegistry>,
        poison: Arc<PoisonFlag>,
        silence: Duration,
    ) -> PeerClientContext {
        let from = own.id();
        PeerClientContext {
            own,
            pulse: HostHeartbeat { from, incarnation },
            transport,
            faults,
            registry,
            poison,
            counters: TrafficCounters::default(),
            silence,
            posts: Mutex::default(),
        }
    }

    /// The client for a voter; made when there is none, or when its address changed.
    pub(crate) fn client_for(self: &Arc<Self>, voter: &VoterNodeAddress) -> Arc<PeerClient> {
        let mut posts = self.posts.lock().expect("no holder panics");
        let kept = posts.get(&voter.id()).filter(|post| post.peer == *voter);
        if let Some(post) = kept {
            return post.clone();
        }
        let post = Arc::new(PeerClient {
            hub: Arc::downgrade(self),
            peer: voter.clone(),
            queue: Mutex::default(),
            heard: watch::Sender::new(LastPeerContact::default()),
            pulsing: AtomicBool::new(false),
        });
        posts.insert(voter.id(), post.clone());
        post
    }

    pub(crate) fn known(&self, id: VoterId) -> Option<Arc<PeerClient>> {
        let posts = self.posts.lock().expect("no holder panics");
        posts.get(&id).cloned()
    }

    pub(crate) fn posts(&self) -> Vec<Arc<PeerClient>> {
        let posts = self.posts.lock().expect("no holder panics");
        posts.values().cloned().collect()
    }

    /// Drops the clients for voters that share no group any more.
    pub(crate) fn keep_only(&self, wanted: impl Fn(VoterId) -> bool) {
        let mut posts = self.posts.lock().expect("no holder panics");
        posts.retain(|id, _| wanted(*id));
    }

    /// Whether this host may communicate with `peer`. False over a cut link, and for all peers while this host is muted or its
    /// storage has failed, so that they consider it dead.
    pub(crate) fn talks_to(&self, peer: VoterId) -> bool {
        !self.faults.is_cut(peer) && !self.poison.is_set() && !self.transport.is_muted()
    }

    /// Records a peer's heartbeat. True if the peer has a new incarnation.
    pub(crate) fn note_heard(&self, pulse: HostHeartbeat) -> bool {
        self.known(pulse.from)
            .is_some_and(|post| post.note_heard(pulse.incarnation))
    }
}

struct QueuedRaftMessage {
    group: GroupId,
    ask: RaftRequest,
    bytes: usize,
    waiting: RaftResponseRecipient,
}

/// The handling of a peer's response to a queued Raft message.
enum RaftResponseRecipient {
    /// A caller waits for the response.
    Asker(oneshot::Sender<Result<RaftResponse, RpcError>>),
    /// An empty Raft append that only carries the commit index. Nobody waits for its reply, and it is resent if it is lost.
    Notice(Box<AppendRequest>),
}

#[derive(Default)]
struct PeerSendQueue {
    waiting: VecDeque<QueuedRaftMessage>,
    notices: BTreeMap<GroupId, AppendRequest>,
    notices_due: bool,
    /// Whether the queued commit index updates are due to be sent, even without other messages to batch them with.
    sends_notices: bool,
    /// The commit index updates that were lost. They wait in a separate queue, so that they are resent after a backoff and not in a
    /// tight loop.
    unheard: BTreeMap<GroupId, AppendRequest>,
    lanes: usize,
}

/// The RPC client for one peer.
pub(crate) struct PeerClient {
    hub: Weak<PeerClientContext>,
    pub(crate) peer: VoterNodeAddress,
    queue: Mutex<PeerSendQueue>,
    heard: watch::Sender<LastPeerContact>,
    pulsing: AtomicBool,
}

impl PeerClient {
    fn queue(&self) -> MutexGuard<'_, PeerSendQueue> {
        self.queue.lock().expect("no holder panics")
    }

    pub(crate) fn heard(&self) -> LastPeerContact {
        *self.heard.borrow()
    }

    /// Notes that the peer's process has ended.
    pub(crate) fn note_ended(&self) {
        let now = BootTime::now();
        self.heard.send_modify(|heard| heard.ended = Some(now));
    }

    fn note_heard(&self, incarnation: u64) -> bool {
        let now = BootTime::now();
        let mut restarted = false;
        self.heard.send_modify(|heard| {
            heard.at = now;
            let is_there = |ended: BootTime| now.since(ended) >= ON_ITS_WAY;
            heard.ended = heard.ended.filter(|ended| !is_there(*ended));
            if heard.incarnation != Some(incarnation) {
                restarted = true;
                heard.incarnation = Some(incarnation);
                heard.started = now;
            }
        });
        restarted
    }

    /// Waits until the peer is heard from. Returns at once if it was heard recently, or has never been heard.
    pub(crate) async fn reachable(&self, silence: Duration) {
        let fresh = |heard: &LastPeerContact| {
            heard.incarnation.is_none() || BootTime::now().since(heard.at) < silence
        };
        // This wait cannot fail, because `self` owns the channel's sender.
        let _ = self.heard.subscribe().wait_for(fresh).await;
    }

    /// Queues a Raft message of one group for the peer, and waits for the response.
    pub(crate) async fn ask(
        self: &Arc<Self>,
        group: GroupId,
        ask: RaftRequest,
    ) -> Result<RaftResponse, RpcError> {
        let (answer, waiting) = oneshot::channel();
        let bytes = match &ask {
            RaftRequest::Append(append) => entries_size(&append.entries),
            _ => 0,
        };
        {
            let mut queue = self.queue();
            if queue.waiting.len() >= MESSAGES_WAITING_MAX {
                return Err(self.unreachable("too many messages are queued for it"));
            }
            if let RaftRequest::Append(append) = &ask
                && let Some(notice) = queue.notices.get(&group)
                && notice.leader_commit <= append.leader_commit
            {
                queue.notices.remove(&group);
            }
            queue.waiting.push_back(QueuedRaftMessage {
                group,
                ask,
                bytes,
                waiting: RaftResponseRecipient::Asker(answer),
            });
            self.start_lane(&mut queue);
        }
        waiting
            .await
            .unwrap_or_else(|_| Err(self.unreachable("the host is stopping")))
    }

    /// Sends the peer the group's commit index after `delay`, since an append may carry it first. The reply matters only if it is
    /// a refusal.
    pub(crate) fn send_commit_index(
        self: &Arc<Self>,
        group: GroupId,
        append: AppendRequest,
        delay: Duration,
    ) {
        let mut queue = self.queue();
        queue.notices.insert(group, append);
        if delay.is_zero() {
            queue.sends_notices = true;
            self.start_lane(&mut queue);
        } else if !queue.notices_due {
            queue.notices_due = true;
            drop(queue);
            self.send_notices_after(delay);
        }
    }

    fn send_notices_after(self: &Arc<Self>, delay: Duration) {
        let post = self.clone();
        tokio::spawn(async move {
            tokio::time::sleep(delay).await;
            let mut queue = post.queue();
            queue.notices_due = false;
            if !queue.notices.is_empty() {
                queue.sends_notices = true;
                post.start_lane(&mut queue);
            }
        });
    }

    fn unreachable(&self, why: &str) -> RpcError {
        RpcError::Unreachable {
            node: self.peer.node.clone(),
            why: why.to_owned(),
        }
    }

    fn start_lane(self: &Arc<Self>, queue: &mut PeerSendQueue) {
        if queue.lanes < BUNDLES_IN_FLIGHT_MAX {
            queue.lanes += 1;
            tokio::spawn(self.clone().run_lane());
        }
    }

    async fn run_lane(self: Arc<Self>) {
        loop {
            let taken = {
                let mut queue = self.queue();
                let taken = take_bundle(&mut queue);
                if taken.is_empty() {
                    queue.lanes -= 1;
                    return;
                }
                taken
            };
            self.send(taken).await;
        }
    }

    async fn send(self: &Arc<Self>, taken: Vec<QueuedRaftMessage>) {
        let mut answers = Vec::with_capacity(taken.len());
        let mut asks = Vec::with_capacity(taken.len());
        for outgoing in taken {
            // Skip a message whose caller has stopped waiting.
            let wanted = match &outgoing.waiting {
                RaftResponseRecipient::Asker(asker) => !asker.is_closed(),
                RaftResponseRecipient::Notice(_) => true,
            };
            if wanted {
                answers.push((outgoing.group, outgoing.waiting));
                asks.push((outgoing.group, outgoing.ask));
            }
        }
        if asks.is_empty() {
            return;
        }
        let sent = self.exchange(asks).await;
        let (mut received, error) = match sent {
            Ok(received) => (received.into_iter(), None),
            Err(e) => (Vec::new().into_iter(), Some(e)),
        };
        for (group, waiting) in answers {
            let answer = match (&error, received.next()) {
                (Some(e), _) => Err(e.clone()),
                (None, Some(answer)) => Ok(answer),
                (None, None) => Err(self.unreachable("it left out an answer")),
            };
            match waiting {
                RaftResponseRecipient::Asker(asker) => drop(asker.send(answer)),
                RaftResponseRecipient::Notice(append) => self.check_notice(group, *append, &answer),
            }
        }
    }

    async fn exchange(
        &self,
        asks: Vec<(GroupId, RaftRequest)>,
    ) -> Result<Vec<RaftResponse>, RpcError> {
        let hub = self.hub.upgrade();
        let hub = hub.ok_or_else(|| self.unreachable("the host is stopping"))?;
        if !hub.talks_to(self.peer.id()) {
            return Err(self.unreachable("the link is cut, or this host has stopped"));
        }
        hub.counters.bundles.fetch_add(1, Ordering::Relaxed);
        let messages = asks.len() as u64;
        hub.counters.messages.fetch_add(messages, Ordering::Relaxed);
        let bundle = RaftMessageBatch {
            from: hub.pulse,
            asks,
        };
        let answer: RaftResponseBatch = hub
            .transport
            .call(
                &self.peer,
                BUNDLE,
                &bundle,
                Duration::from_millis(APPEND_TIMEOUT_MS),
            )
            .await?;
        if hub.note_heard(answer.from) {
            hub.registry.heartbeat_restarted_peer(answer.from.from);
        }
        Ok(answer.answers)
    }

    /// Handles a follower's reply to a commit index update. A refusal triggers full Raft heartbeats, since the follower has another
    /// leader or lacks entries. A lost update is resent, since an idle group sends nothing else.
    fn check_notice(
        self: &Arc<Self>,
        group: GroupId,
        append: AppendRequest,
        answer: &Result<RaftResponse, RpcError>,
    ) {
        let Some(hub) = self.hub.upgrade() else {
            return;
        };
        let Some(cell) = hub.registry.get(group) else {
            return;
        };
        match answer {
            Ok(RaftResponse::Append(AppendResponse::HigherVote(_) | AppendResponse::Conflict)) => {
                cell.probe();
            }
            Ok(RaftResponse::Append(_)) => {}
            _ if hub.poison.is_set() || !cell.leads_as(append.vote.leader_id) => {}
            _ => self.notice_again(group, append),
        }
    }

    fn notice_again(self: &Arc<Self>, group: GroupId, append: AppendRequest) {
        let mut queue = self.queue();
        let is_first = queue.unheard.is_empty();
        let known = queue.unheard.get(&group);
        if known.is_none_or(|known| {
            (known.vote.leader_id, known.leader_commit)
                <= (append.vote.leader_id, append.leader_commit)
        }) {
            queue.unheard.insert(group, append);
        }
        if !is_first {
            return;
        }
        let post = self.clone();
        tokio::spawn(async move {
            tokio::time::sleep(NOTICE_AGAIN_AFTER).await;
            let mut queue = post.queue();
            for (group, append) in std::mem::take(&mut queue.unheard) {
                queue.notices.entry(group).or_insert(append);
            }
            queue.sends_notices = true;
            post.start_lane(&mut queue);
        });
    }

    /// Records that the peer refused its vote because it has a longer log, and so should lead the group instead.
    pub(crate) fn note_outranked(&self, group: GroupId) {
        if let Some(hub) = self.hub.upgrade()
            && let Some(cell) = hub.registry.get(group)
        {
            let mut poll = cell.poll.lock().expect("no holder panics");
            poll.note_outranked();
        }
    }

    /// Sends the peer a host heartbeat, unless the previous one is still in flight.
    pub(crate) fn send_heartbeat(self: &Arc<Self>) {
        let Some(hub) = self.hub.upgrade() else {
            return;
        };
        if !hub.talks_to(self.peer.id()) || self.pulsing.swap(true, Ordering::AcqRel) {
            return;
        }
        let post = self.clone();
        hub.counters.pulses.fetch_add(1, Ordering::Relaxed);
        tokio::spawn(async move {
            let answer: Result<HostHeartbeat, RpcError> = hub
                .transport
                .call(&post.peer, PULSE, &hub.pulse, PULSE_TIMEOUT)
                .await;
            post.pulsing.store(false, Ordering::Release);
            if let Ok(pulse) = answer
                && hub.talks_to(pulse.from)
                && hub.note_heard(pulse)
            {
                hub.registry.heartbeat_restarted_peer(pulse.from);
            }
        });
    }
}

fn take_bundle(queue: &mut PeerSendQueue) -> Vec<QueuedRaftMessage> {
    let mut taken = Vec::new();
    let mut bytes = 0;
    while taken.len() < BUNDLE_MESSAGES_MAX
        && let Some(next) = queue.waiting.front()
    {
        bytes += next.bytes;
        if bytes > 2 * APPEND_BYTES_MAX && !taken.is_empty() {
            return taken;
        }
        taken.extend(queue.waiting.pop_front());
    }
    if taken.is_empty() && !queue.sends_notices {
        return taken;
    }
    // Piggyback delayed commit index updates on a batch that is being sent anyway.
    while taken.len() < BUNDLE_MESSAGES_MAX
        && let Some((group, append)) = queue.notices.pop_first()
    {
        taken.push(QueuedRaftMessage {
            group,
            waiting: RaftResponseRecipient::Notice(Box::new(append.clone())),
            ask: RaftRequest::Append(append),
            bytes: 0,
        });
    }
    queue.sends_notices &= !queue.notices.is_empty();
    taken
}
