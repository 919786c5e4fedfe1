//! A MySQL or MariaDB standby mirrors its primary's binlog while users read that binlog. After a failover, the mirror becomes its
//! own binlog.
//!
//! The mirror never decides whether a standby is promoted: if it is unusable, the new primary keeps its own binlog.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use quorate_base::{Epoch, NodeId};
use quorate_control::NodeRecord;
use quorate_mysql::{
    AlignedBinlogMirror, BinlogFileExtent, BinlogMirror, MirroredBinlogRange, MysqlPaths,
    RunningMysql, is_log_read_by_users, number_log_apart,
};
use quorate_region::transport::{AuthenticatedRpcCaller, RpcRouter};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::task::JoinHandle;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::agent_context::NodeAgentContext;
use crate::assignment::MemberAssignment;
use crate::member_state::LocalMember;
use crate::primary::space_is_below;
use crate::reconcile_loop::ReconcileError;

const SIZES_METHOD: &str = "rds.binlog-sizes";
const RANGE_METHOD: &str = "rds.binlog-range";
const PULL_EVERY: Duration = Duration::from_millis(500);
const ANSWER_MAX: Duration = Duration::from_secs(30);
/// The free disk space that binlog mirroring leaves for the standby's data.
const SPACE_BYTES_MIN: u64 = 512 << 20;

/// The primary whose binlog a standby mirrors.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct MirroredPrimary {
    resource_id: String,
    node: NodeId,
    epoch: Epoch,
}

/// The tasks that fill or remove a standby's mirror of its primary's binlog.
#[derive(Default)]
pub(crate) struct BinlogMirrorTasks {
    pull: Option<BinlogMirrorTask>,
    /// The task that removes a binlog mirror's folder that is no longer needed.
    removal: Option<JoinHandle<()>>,
    /// Whether the last promotion preserved the old primary's binlog positions.
    pub(crate) has_taken_over: bool,
}

/// The task that keeps a standby's mirror of its primary's binlog up to date. It ends when this is dropped.
struct BinlogMirrorTask {
    primary: MirroredPrimary,
    /// Whether the task's first attempt to fetch the primary's binlog has finished, successfully or not.
    has_tried: Arc<AtomicBool>,
    stop: DropGuard,
    task: JoinHandle<BinlogMirror>,
}

/// Registers the RPC with which standbys fetch the binlogs of this node's primaries.
pub(crate) fn route(host: &Arc<NodeAgentContext>, router: &mut RpcRouter) {
    let own = host.clone();
    router.on(
        SIZES_METHOD,
        move |_: AuthenticatedRpcCaller, primary: MirroredPrimary| {
            let server = server_of(&own, &primary);
            async move { server?.log_sizes().await.map_err(|e| e.to_string()) }
        },
    );
    let own = host.clone();
    router.on(
        RANGE_METHOD,
        move |_: AuthenticatedRpcCaller,
              (primary, range): (MirroredPrimary, MirroredBinlogRange)| {
            let server = server_of(&own, &primary);
            async move {
                let read = server?.read_log(range).await;
                read.map(Bytes::from).map_err(|e| e.to_string())
            }
        },
    );
}

fn server_of(
    host: &NodeAgentContext,
    primary: &MirroredPrimary,
) -> Result<Arc<RunningMysql>, String> {
    let assignment =
        MemberAssignment::at(&host.catalog, &primary.resource_id).map_err(|e| e.to_string())?;
    let leads =
        assignment.is_some_and(|assignment| assignment.instance().topology.epoch == primary.epoch);
    host.mysql_server(&primary.resource_id)
        .filter(|_| leads)
        .ok_or_else(|| String::from("that primary does not run here"))
}

impl LocalMember {
    /// Starts or stops a standby's mirroring of its primary's binlog. Returns true while a planned failover should wait for the
    /// mirror.
    pub(super) async fn keep_mirror(
        &mut self,
        assignment: &MemberAssignment,
        server: &RunningMysql,
    ) -> Result<bool, ReconcileError> {
        let topology = &assignment.instance().topology;
        let is_wanted = !self.storage_full && is_log_read_by_users(server).await?;
        let Some(node) = topology.primary.clone().filter(|_| is_wanted) else {
            self.drop_mirror().await?;
            return Ok(false);
        };
        let primary = MirroredPrimary {
            resource_id: self.resource_id.clone(),
            node,
            epoch: topology.epoch,
        };
        let pull = self.mirroring.pull.as_ref();
        if let Some(pull) = pull.filter(|pull| pull.primary == primary) {
            return Ok(!pull.has_tried.load(Ordering::Relaxed));
        }
        if self.drop_mirror().await? {
            self.mirroring.pull = Some(BinlogMirrorTask::begin(
                &self.host,
                &self.mysql_paths()?,
                primary,
            ));
        }
        Ok(true)
    }

    /// Ends binlog mirroring, and has its files removed in the background. True once they are gone.
    pub(super) async fn drop_mirror(&mut self) -> Result<bool, ReconcileError> {
        if let Some(pull) = self.mirroring.pull.take() {
            pull.end().await;
        }
        let folder = self.mysql_paths()?.log_mirror();
        if !folder.exists() {
            return Ok(true);
        }
        if self
            .mirroring
            .removal
            .as_ref()
            .is_none_or(JoinHandle::is_finished)
        {
            self.mirroring.removal = Some(tokio::task::spawn_blocking(move || {
                if let Err(error) = std::fs::remove_dir_all(&folder) {
                    tracing::warn!(folder = %folder.display(), %error, "a mirror of the binary log could not be removed");
                }
            }));
        }
        Ok(false)
    }

    /// Completes the binlog mirror of a standby that has applied all that it received. None if it has no usable mirror.
    pub(super) async fn complete_mirror(
        &mut self,
        assignment: &MemberAssignment,
        server: &RunningMysql,
    ) -> Option<AlignedBinlogMirror> {
        let mirror = self.mirroring.pull.take()?.end().await;
        let completed = mirror.complete(server).await;
        let warn = |error| tracing::warn!(instance = %assignment.id(), %error, "the standby leads with a binary log of its own");
        completed.map_err(warn).ok()
    }

    /// Stops the standby's server, and installs the mirror of the primary's binlog as its own. It is then started and promoted as
    /// after a crash.
    pub(super) async fn take_mirror_over(
        &mut self,
        assignment: &MemberAssignment,
        server: &RunningMysql,
        mirror: AlignedBinlogMirror,
    ) -> Result<(), ReconcileError> {
        let replaced = mirror.replace_log_of(server).await;
        self.kill_engine().await;
        replaced?;
        // Give new binlog files other numbers than the old primary's: a client's position may be in a file that only the old
        // primary has.
        let epoch = assignment.instance().topology.epoch;
        let zone = self.host.config.node.zone();
        number_log_apart(server.paths(), &self.host.account, epoch, &zone)?;
        self.mirroring.has_taken_over = true;
        Ok(())
    }
}

impl BinlogMirrorTask {
    fn begin(
        host: &Arc<NodeAgentContext>,
        paths: &MysqlPaths,
        primary: MirroredPrimary,
    ) -> BinlogMirrorTask {
        let stop = CancellationToken::new();
        let has_tried = Arc::new(AtomicBool::new(false));
        let puller = StandbyBinlogMirrorTask {
            host: host.clone(),
            paths: paths.clone(),
            primary: primary.clone(),
            stop: stop.clone(),
        };
        BinlogMirrorTask {
            primary,
            task: tokio::spawn(puller.run(has_tried.clone())),
            has_tried,
            stop: stop.drop_guard(),
        }
    }

    /// Stops the task that mirrors the primary's binlog, and returns the mirror once nothing writes to it any more.
    async fn end(self) -> BinlogMirror {
        drop(self.stop);
        self.task.await.expect("mirroring does not panic")
    }
}

struct StandbyBinlogMirrorTask {
    host: Arc<NodeAgentContext>,
    paths: MysqlPaths,
    primary: MirroredPrimary,
    stop: CancellationToken,
}

impl StandbyBinlogMirrorTask {
    async fn run(self, has_tried: Arc<AtomicBool>) -> BinlogMirror {
        let mut mirror = BinlogMirror::new(&self.paths);
        let mut has_failed = false;
        while !self.stop.is_cancelled() {
            let pulled = self.pull(&mut mirror).await;
            if let Err(error) = &pulled
                && !has_failed
                && !self.stop.is_cancelled()
            {
                tracing::warn!(resource = %self.primary.resource_id, %error, "the primary's binary log is not mirrored");
            }
            has_failed = pulled.is_err();
            has_tried.store(true, Ordering::Relaxed);
            self.stop
                .run_until_cancelled(tokio::time::sleep(PULL_EVERY))
                .await;
        }
        mirror
    }

    async fn pull(&self, mirror: &mut BinlogMirror) -> Result<(), ReconcileError> {
        let sizes: Vec<BinlogFileExtent> = self.ask(SIZES_METHOD, &self.primary).await?;
        let lacking = mirror.lacking(&sizes).await?;
        let bytes: u64 = lacking.iter().map(|range| range.bytes).sum();
        if space_is_below(self.paths.root(), bytes + SPACE_BYTES_MIN) {
            return Err(ReconcileError::Host(String::from(
                "the disk has too little space",
            )));
        }
        for range in lacking {
            let part: Bytes = self.ask(RANGE_METHOD, &(&self.primary, &range)).await?;
            mirror.add(range, part.into()).await?;
        }
        mirror.note_complete(sizes);
        Ok(())
    }

    async fn ask<A: DeserializeOwned>(
        &self,
        method: &'static str,
        question: &(impl Serialize + Sync),
    ) -> Result<A, ReconcileError> {
        let node = &self.primary.node;
        let known = self.host.catalog.view().read::<NodeRecord>(node.as_str())?;
        let known =
            known.ok_or_else(|| ReconcileError::Host(format!("{node} is not registered")))?;
        let requested =
            self.host
                .caller
                .call(node, known.record.address, method, question, ANSWER_MAX);
        match self.stop.run_until_cancelled(requested).await {
            Some(answer) => answer.map_err(|e| ReconcileError::Host(e.to_string())),
            None => Err(ReconcileError::Host(String::from(
                "the mirroring has ended",
            ))),
        }
    }
}
