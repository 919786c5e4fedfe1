//! A voter's replica of the catalog. It serves its own node, and other processes by RPC.

mod session_monitor;

use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use quorate_base::{NodeId, Revision};
use quorate_consensus::{
    GroupError, LeadershipStatus, RaftVoterConfig, SingleGroupVoter, VoterNodeAddress,
};
use quorate_region::transport::{AuthenticatedRpcCaller, RpcClient, RpcRouter};

use crate::catalog::{BoxedFuture, Catalog, CatalogBackend};
use crate::error::CatalogError;
use crate::key_value_map::TxnOutcome;
use crate::leader_client::{CatalogLeaderClient, RpcRetrySafety};
use crate::local_catalog_copy::View;
use crate::messages::{
    BARRIER, COMMIT, LeaderReply, LeaseRenewalRequest, NodeSessionStatus, NodeSessions, RENEW,
    SESSIONS, WATCH, WatchRequest, WatchResponse,
};
use crate::node_exit_detection::NodeExitTimes;
use crate::node_record::NodeRecord;
use crate::node_sessions::NodeSessionTable;
use crate::state_machine::CatalogStateMachine;
use crate::timing_config::{CATALOG_TIMEOUT, LeaseConfig, VOTER_TIMEOUT, WATCH_WAIT};
use crate::txn::Txn;

use session_monitor::UrgentLeaderState;

/// One Raft voter's replica of the catalog.
pub struct CatalogReplica {
    own: NodeId,
    group: SingleGroupVoter,
    machine: Arc<CatalogStateMachine>,
    leader: CatalogLeaderClient,
    lease: LeaseConfig,
    term: Mutex<Option<(u64, NodeSessionTable)>>,
    /// The last term in which this voter, as the leader, had applied all earlier commits.
    caught_up_in: AtomicU64,
    renewed: Notify,
    /// The session state whose changes wake the controllers at once. [`CatalogReplica::monitor_sessions`] publishes it.
    urgent: watch::Sender<Option<UrgentLeaderState>>,
    deaths: NodeExitTimes,
}

impl CatalogReplica {
    /// Opens the voter whose log is in `folder`.
    ///
    /// # Errors
    /// `Unavailable` when the log cannot be read.
    pub fn open<'a>(
        own: &'a VoterNodeAddress,
        voters: Vec<VoterNodeAddress>,
        folder: &'a Path,
        timing: &'a RaftVoterConfig,
        lease: LeaseConfig,
        caller: Arc<RpcClient>,
    ) -> BoxedFuture<'a, Result<Arc<CatalogReplica>, CatalogError>> {
        Box::pin(async move {
            let machine = Arc::new(CatalogStateMachine::default());
            // Give Raft its own connections, so that its heartbeats do not queue behind Aurora's pages and DynamoDB's items.
            let for_raft = Arc::new(caller.separate());
            let group = SingleGroupVoter::open(own.id(), timing, folder, for_raft, machine.clone())
                .await
                .map_err(unavailable)?;
            Ok(Arc::new(CatalogReplica {
                own: own.node.clone(),
                group,
                machine,
                leader: CatalogLeaderClient::new(Arc::new(caller.separate()), voters),
                lease,
                term: Mutex::new(None),
                caught_up_in: AtomicU64::new(0),
                renewed: Notify::new(),
                urgent: watch::Sender::default(),
                deaths: NodeExitTimes::default(),
            }))
        })
    }

    /// Bootstraps the catalog's Raft group, if it is not formed yet. Call it once the node answers RPCs.
    ///
    /// # Errors
    /// `Unavailable` when storage failed.
    pub async fn form(&self) -> Result<(), CatalogError> {
        self.group
            .form(self.leader.voters())
            .await
            .map_err(unavailable)
    }

    /// The catalog, for services on this node.
    #[must_use]
    pub fn catalog(self: &Arc<Self>) -> Catalog {
        Catalog::new(self.clone())
    }

    /// Registers the catalog's RPC handlers.
    pub fn route(self: &Arc<Self>, router: &mut RpcRouter) {
        self.group.route(router);
        let replica = self.clone();
        router.on(COMMIT, move |_: AuthenticatedRpcCaller, txn: Txn| {
            let replica = replica.clone();
            async move { Ok(replica.commit_here(&txn).await) }
        });
        let replica = self.clone();
        router.on(BARRIER, move |_: AuthenticatedRpcCaller, (): ()| {
            let replica = replica.clone();
            async move { Ok(replica.barrier_here().await) }
        });
        let replica = self.clone();
        router.on(
            WATCH,
            move |_: AuthenticatedRpcCaller, question: WatchRequest| {
                let replica = replica.clone();
                async move { Ok(replica.watch_here(&question).await) }
            },
        );
        let replica = self.clone();
        router.on(
            RENEW,
            move |who: AuthenticatedRpcCaller, question: LeaseRenewalRequest| {
                let replica = replica.clone();
                async move {
                    if !who.is_node(&question.node) {
                        return Err(format!("you are not {}", question.node));
                    }
                    Ok(replica.renew_here(question).await)
                }
            },
        );
        let replica = self.clone();
        router.on(SESSIONS, move |_: AuthenticatedRpcCaller, (): ()| {
            let replica = replica.clone();
            async move { Ok(replica.sessions_here().await) }
        });
    }

    /// Watches leadership changes.
    #[must_use]
    pub fn watch_leadership(&self) -> watch::Receiver<LeadershipStatus> {
        self.group.watch_leadership()
    }

    /// The sessions of all registered nodes, when this voter leads and a quorum confirms it.
    pub(crate) async fn sessions_here(&self) -> LeaderReply<NodeSessions> {
        match self.confirm_leadership(VOTER_TIMEOUT).await {
            Ok(_) => match self.sessions() {
                Ok(sessions) => LeaderReply::Answer(sessions),
                Err(e) => LeaderReply::NoQuorum(e.to_string()),
            },
            Err(e) => refusal(e),
        }
    }

    /// The nodes' sessions as this voter sees them, without a quorum's confirmation. A decision based on them must be a conditional
    /// commit.
    ///
    /// # Errors
    /// `Unavailable` when this voter does not lead, or still replays its log. Tables that are read during the replay are from
    /// different times: a backup could seem to have no database, and be deleted.
    pub fn sessions(&self) -> Result<NodeSessions, CatalogError> {
        let leadership = self.group.leadership();
        if self.is_catching_up(&leadership) {
            return Err(CatalogError::Unavailable(String::from(
                "the new leader still replays its log",
            )));
        }
        let nodes = self.view().table::<NodeRecord>()?;
        let now = Instant::now();
        let sessions = self
            .with_table(&leadership, |table| {
                table.poll(now);
                nodes
                    .iter()
                    .filter_map(|stored| stored.id.parse().ok())
                    .map(|node: NodeId| table.session(&node, now, self.deaths.of(&node)))
                    .collect::<Vec<NodeSessionStatus>>()
            })
            .ok_or_else(|| CatalogError::Unavailable(String::from("this voter does not lead")))?;
        Ok(NodeSessions {
            leader: self.own.clone(),
            term: leadership.term,
            sessions,
        })
    }

    /// Commits a transaction that was based on this voter's sessions, only while it still leads in that term. It is never
    /// forwarded: a partitioned leader considers all nodes down, and its successor must not commit decisions based on that.
    ///
    /// # Errors
    /// As `Catalog::commit`; `Unavailable` too when this voter does not lead in that term any more.
    pub async fn commit_in_term(&self, term: u64, txn: Txn) -> Result<Revision, CatalogError> {
        let deposed = || CatalogError::Unavailable(format!("this voter does not lead in {term}"));
        let leadership = self.group.leadership();
        if !leadership.own || leadership.term != term {
            return Err(deposed());
        }
        match self.commit_here(&txn).await {
            LeaderReply::Answer(TxnOutcome::Committed(revision)) => {
                reach(self.view(), revision).await?;
                Ok(revision)
            }
            LeaderReply::Answer(TxnOutcome::Conflict(key)) => Err(CatalogError::Conflict { key }),
            LeaderReply::Elsewhere(_) => Err(deposed()),
            LeaderReply::NoQuorum(why) => Err(CatalogError::Unavailable(why)),
        }
    }

    /// Waits until this voter has stopped by itself; returns why. A voter whose log could not be written never
    /// answers again: its process should end.
    pub async fn stopped(&self) -> String {
        self.group.stopped().await
    }

    /// Stops this voter.
    pub async fn shutdown(&self) {
        self.group.shutdown().await;
    }

    /// This voter's node.
    pub(crate) fn own(&self) -> &NodeId {
        &self.own
    }

    pub(crate) fn allow_elections(&self, is_allowed: bool) {
        self.group.allow_elections(is_allowed);
    }

    pub(crate) fn deaths(&self) -> &NodeExitTimes {
        &self.deaths
    }

    /// Waits until a new leader has applied all earlier commits. Returns at once on any other voter.
    pub(crate) async fn catch_up(&self) {
        if self.is_catching_up(&self.group.leadership())
            && let Err(error) = self.confirm_leadership(VOTER_TIMEOUT).await
        {
            tracing::debug!(%error, "no quorum has confirmed the new leader");
        }
    }

    fn is_catching_up(&self, leadership: &LeadershipStatus) -> bool {
        leadership.own && self.caught_up_in.load(Ordering::Acquire) < leadership.term
    }

    async fn confirm_leadership(&self, timeout: Duration) -> Result<u64, GroupError> {
        let term = self.group.leadership().term;
        let index = self.group.confirm_leadership(timeout).await?;
        self.caught_up_in.fetch_max(term, Ordering::Release);
        Ok(index)
    }

    async fn commit_here(&self, txn: &Txn) -> LeaderReply<TxnOutcome> {
        let command = postcard::to_vec(txn).expect("transactions are plain data");
        match self.group.propose(command, VOTER_TIMEOUT).await {
            Ok(answer) => match postcard::from_bytes(&answer) {
                Ok(outcome) => LeaderReply::Answer(outcome),
                Err(e) => LeaderReply::NoQuorum(format!("unreadable outcome: {e}")),
            },
            Err(e) => refusal(e),
        }
    }

    async fn barrier_here(&self) -> LeaderReply<Revision> {
        match self.confirm_leadership(VOTER_TIMEOUT).await {
            Ok(index) => LeaderReply::Answer(Revision(index)),
            Err(e) => refusal(e),
        }
    }

    async fn watch_here(&self, question: &WatchRequest) -> WatchResponse {
        let mut wakeup = self.view().subscribe();
        // A timeout just means that nothing changed.
        let _ =
            tokio::time::timeout(WATCH_WAIT, wakeup.wait_for(|seen| *seen > question.since)).await;
        self.machine.changes_since(question.since)
    }

    async fn renew_here(&self, question: LeaseRenewalRequest) -> LeaderReply<Revision> {
        let received = Instant::now();
        let index = match self.confirm_leadership(self.lease.lease() / 2).await {
            Ok(index) => index,
            Err(e) => return refusal(e),
        };
        let leadership = self.group.leadership();
        let noted = self.with_table(&leadership, |table| {
            table.renew(question.node, received, question.observed)
        });
        match noted {
            None => return LeaderReply::Elsewhere(None),
            Some(true) => self.renewed.notify_waiters(),
            Some(false) => {}
        }
        LeaderReply::Answer(Revision(index))
    }

    /// Calls `work` with the table of nodes' sessions for the current term, which starts empty. None when this voter does not lead.
    fn with_table<T>(
        &self,
        leadership: &LeadershipStatus,
        work: impl FnOnce(&mut NodeSessionTable) -> T,
    ) -> Option<T> {
        if !leadership.own {
            return None;
        }
        let mut slot = self.term.lock().expect("no holder of the lock panics");
        let started = slot
            .as_ref()
            .is_some_and(|(term, _)| *term == leadership.term);
        if !started {
            *slot = Some((
                leadership.term,
                NodeSessionTable::new(self.lease, Instant::now()),
            ));
        }
        slot.as_mut().map(|(_, table)| work(table))
    }
}

impl CatalogBackend for CatalogReplica {
    fn commit(&self, txn: Txn) -> BoxedFuture<'_, Result<TxnOutcome, CatalogError>> {
        Box::pin(async move {
            let outcome: TxnOutcome = match self.commit_here(&txn).await {
                LeaderReply::Answer(outcome) => outcome,
                LeaderReply::Elsewhere(to) => {
                    self.leader.hint(to.as_ref());
                    self.leader
                        .ask(COMMIT, &txn, RpcRetrySafety::Never, CATALOG_TIMEOUT)
                        .await?
                }
                LeaderReply::NoQuorum(why) => return Err(CatalogError::Unavailable(why)),
            };
            if let TxnOutcome::Committed(revision) = outcome {
                reach(self.view(), revision).await?;
            }
            Ok(outcome)
        })
    }

    fn read_barrier(&self) -> BoxedFuture<'_, Result<(), CatalogError>> {
        Box::pin(async move {
            let revision = match self.barrier_here().await {
                LeaderReply::Answer(revision) => revision,
                other => {
                    if let LeaderReply::Elsewhere(to) = &other {
                        self.leader.hint(to.as_ref());
                    }
                    self.leader
                        .ask(BARRIER, &(), RpcRetrySafety::Harmless, CATALOG_TIMEOUT)
                        .await?
                }
            };
            reach(self.view(), revision).await
        })
    }

    fn sessions(&self, within: Duration) -> BoxedFuture<'_, Result<NodeSessions, CatalogError>> {
        Box::pin(async move {
            match self.sessions_here().await {
                LeaderReply::Answer(sessions) => return Ok(sessions),
                LeaderReply::Elsewhere(to) => self.leader.hint(to.as_ref()),
                LeaderReply::NoQuorum(why) => return Err(CatalogError::Unavailable(why)),
            }
            self.leader
                .ask(SESSIONS, &(), RpcRetrySafety::Harmless, within)
                .await
        })
    }

    fn view(&self) -> &View {
        self.machine.view()
    }
}

/// Waits until the catalog view holds `revision`.
pub(crate) async fn reach(view: &View, revision: Revision) -> Result<(), CatalogError> {
    tokio::time::timeout(CATALOG_TIMEOUT, view.reach(revision))
        .await
        .map_err(|_| {
            CatalogError::Unavailable(format!("the local view did not reach revision {revision}"))
        })
}

fn unavailable(e: GroupError) -> CatalogError {
    CatalogError::Unavailable(e.to_string())
}

fn refusal<T>(e: GroupError) -> LeaderReply<T> {
    match e {
        GroupError::NotLeader(to) => LeaderReply::Elsewhere(to),
        GroupError::Unavailable(why) => LeaderReply::NoQuorum(why),
    }
}
