//! Compares a primary's log with the standby's and the archive's, before its engine restarts (`docs/design/damage.md`).
//!
//! Logs are read from their files: a running primary writes new log at once, which would hide that it was behind.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use quorate_backup::open_chain;
use quorate_base::NodeId;
use quorate_engines::EngineError;
use quorate_integrity::RecoverableLogEnd;
use quorate_rds::decide::member::MemberDataProvenance;
use quorate_region::transport::{AuthenticatedRpcCaller, RpcRouter};

use crate::agent_context::NodeAgentContext;
use crate::assignment::MemberAssignment;
use crate::member_inputs::lineage;
use crate::member_state::LocalMember;
use crate::reconcile_loop::ReconcileError;

const METHOD: &str = "rds.log-end";
/// The timeout for the standby's node to report the end of its log. It can be short: the stamp on the node's disk already detects a
/// rolled-back disk, unless only seconds were lost.
const STANDBY_WAIT: Duration = Duration::from_secs(3);
const RETRY: Duration = Duration::from_millis(100);

/// The end position of a copy's log. The positions of a primary and its in-sync standby are comparable.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct ComparableLogEnd(pub(crate) u64);

/// Registers the RPC with which a primary asks for the log end of its standby on this node.
pub(crate) fn route(host: &Arc<NodeAgentContext>, router: &mut RpcRouter) {
    let host = host.clone();
    router.on(
        METHOD,
        move |_: AuthenticatedRpcCaller, resource_id: String| {
            let host = host.clone();
            async move {
                standby_end(&host, &resource_id)
                    .await
                    .map_err(|error| error.to_string())
            }
        },
    );
}

async fn standby_end(
    host: &Arc<NodeAgentContext>,
    resource_id: &str,
) -> Result<Option<ComparableLogEnd>, ReconcileError> {
    let Some(assignment) = MemberAssignment::at(&host.catalog, resource_id)? else {
        return Ok(None);
    };
    let member = super::main_loop::member(host, resource_id)?;
    if member.copy(assignment.instance())?
        != MemberDataProvenance::Followed(lineage(assignment.instance()))
    {
        return Ok(None);
    }
    assignment
        .engine()
        .log_end(&member, &assignment, None)
        .await
}

impl LocalMember {
    /// Whether the agents on another node answer.
    pub(crate) async fn answers(&self, node: &NodeId) -> bool {
        let call = self
            .host
            .call(node, METHOD, &self.resource_id, STANDBY_WAIT);
        let answer: Result<Option<ComparableLogEnd>, _> = call.await;
        answer.is_ok()
    }

    pub(crate) async fn is_behind_archive(
        &self,
        assignment: &MemberAssignment,
        scan: Option<RecoverableLogEnd>,
    ) -> Result<bool, ReconcileError> {
        let backup = self
            .backup()?
            .map(|stored| stored.record)
            .unwrap_or_default();
        let is_own = backup
            .archiver
            .is_some_and(|archiver| archiver.epoch == assignment.instance().topology.epoch);
        match open_chain(&backup.chains)
            .and(backup.end)
            .filter(|_| is_own)
        {
            Some(archived) => {
                assignment
                    .engine()
                    .ends_before(self, assignment, scan, &archived)
                    .await
            }
            None => Ok(false),
        }
    }

    pub(crate) async fn is_behind_standby(
        &self,
        assignment: &MemberAssignment,
        scan: Option<RecoverableLogEnd>,
    ) -> Result<bool, ReconcileError> {
        let Some(theirs) = self.standby_end(assignment).await? else {
            return Ok(false);
        };
        let own = assignment.engine().log_end(self, assignment, scan).await?;
        Ok(own.is_some_and(|own| own < theirs))
    }

    /// The end of the log of the standby in sync; none if there is none, or its node does not tell in time.
    pub(crate) async fn standby_end(
        &self,
        assignment: &MemberAssignment,
    ) -> Result<Option<ComparableLogEnd>, ReconcileError> {
        let topology = &assignment.instance().topology;
        let Some((standby, _)) = topology.standby().filter(|_| topology.in_sync) else {
            return Ok(None);
        };
        let deadline = Instant::now() + STANDBY_WAIT;
        loop {
            match self
                .host
                .call(standby, METHOD, &self.resource_id, STANDBY_WAIT)
                .await
            {
                Ok(Some(end)) => return Ok(Some(end)),
                answer if Instant::now() >= deadline => {
                    tracing::warn!(instance = %assignment.id(), ?answer, "the standby has not reported the end of its log");
                    return Ok(None);
                }
                _ => tokio::time::sleep(RETRY).await,
            }
        }
    }
}

/// Runs a blocking read of WAL or binlog files off the async threads.
pub(crate) async fn read_log<T: Send + 'static>(
    read: impl FnOnce() -> Result<T, EngineError> + Send + 'static,
) -> Result<T, ReconcileError> {
    let read = tokio::task::spawn_blocking(read).await;
    Ok(read.map_err(|error| EngineError::io("read the log")(error.into()))??)
}
