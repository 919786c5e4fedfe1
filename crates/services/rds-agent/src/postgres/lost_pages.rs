//! Compares the versions of a member's pages with those of another copy, to find pages that are missing, zeroed or old.

use std::any::Any;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep, sleep_until};

use quorate_base::NodeId;
use quorate_engines::{EngineError, blocking};
use quorate_integrity::{
    BAD_PAGES_MAX, CheckpointRedoAndXid, FilePageVersions, FirstBadPage, logged_files,
};
use quorate_postgres::RunningPostgres;
use quorate_region::transport::{AuthenticatedRpcCaller, RpcRouter};

use crate::agent_context::NodeAgentContext;
use crate::assignment::MemberAssignment;
use crate::member_state::LocalMember;
use crate::reconcile_loop::ReconcileError;

const METHOD: &str = "rds.page-versions";
const CALL_TIMEOUT: Duration = Duration::from_secs(3_600);
/// One answer ends after this much data, or this many files.
const BATCH_BYTES: u64 = 1 << 30;
const BATCH_FILES: usize = 8_192;
/// Longer than the 15 s after which an idle primary flushes its last records.
const REPLAY_WAIT: Duration = Duration::from_secs(20);
const POLL_EVERY: Duration = Duration::from_millis(100);
/// A primary removes a dropped table's files only after its standby has confirmed the commit.
const CONFIRM_AFTER: Duration = Duration::from_secs(2);

#[derive(Serialize, Deserialize)]
struct LostPageCheckRequest {
    resource_id: String,
    /// Only files after this one, in the order of their names.
    after: PathBuf,
    only: Option<Vec<PathBuf>>,
    /// The files are read once the server has applied the WAL up to here.
    applied: u64,
    bytes_per_s: u64,
}

pub(crate) fn route(host: &Arc<NodeAgentContext>, router: &mut RpcRouter) {
    let host = host.clone();
    router.on(
        METHOD,
        move |_: AuthenticatedRpcCaller, question: LostPageCheckRequest| {
            let host = host.clone();
            async move {
                answer(&host, question)
                    .await
                    .map_err(|error| error.to_string())
            }
        },
    );
}

async fn answer(
    host: &Arc<NodeAgentContext>,
    question: LostPageCheckRequest,
) -> Result<Vec<FilePageVersions>, ReconcileError> {
    let deadline = Instant::now() + REPLAY_WAIT;
    while host.applied_wal(&question.resource_id).await? < question.applied {
        if Instant::now() >= deadline {
            return Err(ReconcileError::Host(String::from(
                "this copy lags too far to be compared",
            )));
        }
        sleep(POLL_EVERY).await;
    }
    let data = crate::main_loop::member(host, &question.resource_id)?
        .paths
        .data();
    let listed = data.clone();
    let mut files = blocking(move || logged_files(&listed))
        .await
        .map_err(unreadable)?;
    files.retain(|file| {
        *file > question.after
            && question
                .only
                .as_ref()
                .is_none_or(|only| only.contains(file))
    });
    let (mut versions, mut bytes) = (Vec::new(), 0);
    for file in files.iter().take(BATCH_FILES) {
        let read = read_versions(&data, file, question.bytes_per_s).await?;
        bytes += read.bytes();
        versions.push(read);
        if bytes >= BATCH_BYTES {
            break;
        }
    }
    Ok(versions)
}

/// Reads one file, and then rests for as long as the rate asks.
async fn read_versions(
    data: &Path,
    file: &Path,
    bytes_per_s: u64,
) -> Result<FilePageVersions, EngineError> {
    let (data, file, began) = (data.to_owned(), file.to_owned(), Instant::now());
    let versions = blocking(move || FilePageVersions::read(&data, &file))
        .await
        .map_err(unreadable)?;
    let due = Duration::from_secs_f64(versions.bytes() as f64 / bytes_per_s as f64);
    if due > began.elapsed() {
        sleep_until(began + due).await;
    }
    Ok(versions)
}

fn unreadable(error: io::Error) -> EngineError {
    EngineError::io("read the versions of the pages")(error)
}

impl NodeAgentContext {
    pub(crate) fn postgres_server(
        &self,
        resource_id: &str,
    ) -> Result<Arc<RunningPostgres>, ReconcileError> {
        let server = self
            .server_of(resource_id)
            .map(|it| it as Arc<dyn Any + Send + Sync>);
        let server = server.and_then(|it| it.downcast().ok());
        server.ok_or_else(|| ReconcileError::Host(String::from("its engine does not run")))
    }

    async fn applied_wal(&self, resource_id: &str) -> Result<u64, ReconcileError> {
        let position = self.postgres_server(resource_id)?.applied_wal().await?;
        Ok(position.map_or(0, |at| at.0))
    }
}

/// One comparison of a member's files with another copy's.
struct LostPageScan<'a> {
    member: &'a LocalMember,
    node: NodeId,
    resource_id: String,
    checkpoint: CheckpointRedoAndXid,
    bytes_per_s: u64,
}

impl LocalMember {
    /// The lost pages of all files, or of those that are named. None are found without another copy that is current.
    pub(super) async fn compare_pages(
        &self,
        assignment: &MemberAssignment,
        only: Option<&[PathBuf]>,
        bytes_per_s: u64,
    ) -> Result<Vec<FirstBadPage>, ReconcileError> {
        let Some((node, resource_id)) = self.other_copy(assignment) else {
            return Ok(Vec::new());
        };
        let control = self.tools(assignment)?.controldata().await?;
        let comparison = LostPageScan {
            member: self,
            node,
            resource_id,
            checkpoint: CheckpointRedoAndXid {
                redo: control.redo.0,
                oldest_running: control.oldest_running,
            },
            bytes_per_s,
        };
        let (mut lost, mut after) = (Vec::new(), PathBuf::new());
        while lost.len() < BAD_PAGES_MAX {
            let batch = comparison.ask(after, only.map(<[_]>::to_vec), 0).await?;
            let Some(last) = batch.last() else {
                break;
            };
            after = last.file.clone();
            let mut suspects = Vec::new();
            for theirs in &batch {
                let own = read_versions(&self.paths.data(), &theirs.file, bytes_per_s).await?;
                suspects.extend(own.first_lost(theirs, comparison.checkpoint).map(|_| own));
            }
            lost.extend(comparison.confirm(suspects).await?);
        }
        lost.truncate(BAD_PAGES_MAX);
        Ok(lost)
    }
}

impl LostPageScan<'_> {
    async fn ask(
        &self,
        after: PathBuf,
        only: Option<Vec<PathBuf>>,
        applied: u64,
    ) -> Result<Vec<FilePageVersions>, ReconcileError> {
        let question = LostPageCheckRequest {
            resource_id: self.resource_id.clone(),
            after,
            only,
            applied,
            bytes_per_s: self.bytes_per_s,
        };
        self.member
            .host
            .call(&self.node, METHOD, &question, CALL_TIMEOUT)
            .await
    }

    /// Compares files again once the other copy has replayed all that this one did to them, as a drop or a truncation.
    async fn confirm(
        &self,
        suspects: Vec<FilePageVersions>,
    ) -> Result<Vec<FirstBadPage>, ReconcileError> {
        if suspects.is_empty() {
            return Ok(Vec::new());
        }
        let applied = self
            .member
            .host
            .applied_wal(&self.member.resource_id)
            .await?;
        sleep(CONFIRM_AFTER).await;
        let files = suspects.iter().map(|own| own.file.clone()).collect();
        let theirs = self.ask(PathBuf::new(), Some(files), applied).await?;
        let lost = suspects.iter().filter_map(|own| {
            let theirs = theirs.iter().find(|theirs| theirs.file == own.file)?;
            own.first_lost(theirs, self.checkpoint)
        });
        Ok(lost.collect())
    }
}
