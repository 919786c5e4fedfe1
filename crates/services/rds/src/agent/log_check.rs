//! Detects lost commits before a primary's engine restarts, by comparing its log with the standby's and the archive's
//! (`docs/design/older-copies.md`).
//!
//! Logs are read from their files: a running primary writes new log at once, which would hide that it was behind.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use quorate_backup::open_chain;
use quorate_control::NodeRecord;
use quorate_engines::EngineError;
use quorate_region::transport::{Requester, Router};

use crate::agent::assignment::Assignment;
use crate::agent::driver::StepError;
use crate::agent::facts::lineage;
use crate::agent::host::AgentHost;
use crate::agent::member::Member;
use crate::decide::member::CopyFacts;
use crate::model::Behind;

const METHOD: &str = "rds.log-end";
/// The timeout for the standby's node to report the end of its log. It can be short: the stamp on the node's disk already detects a
/// rolled-back disk, unless only seconds were lost.
const STANDBY_WAIT: Duration = Duration::from_secs(3);
const RETRY: Duration = Duration::from_millis(100);

/// The end position of a copy's log. The positions of a primary and its in-sync standby are comparable.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct LogEnd(pub(crate) u64);

/// Registers the RPC with which a primary asks for the log end of its standby on this node.
pub(crate) fn route(host: &Arc<AgentHost>, router: &mut Router) {
    let host = host.clone();
    router.on(METHOD, move |_: Requester, resource_id: String| {
        let host = host.clone();
        async move {
            standby_end(&host, &resource_id)
                .await
                .map_err(|error| error.to_string())
        }
    });
}

async fn standby_end(
    host: &Arc<AgentHost>,
    resource_id: &str,
) -> Result<Option<LogEnd>, StepError> {
    let Some(assignment) = Assignment::at(&host.catalog, resource_id)? else {
        return Ok(None);
    };
    let member = super::run::member(host, resource_id)?;
    if member.copy(assignment.instance())? != CopyFacts::Followed(lineage(assignment.instance())) {
        return Ok(None);
    }
    assignment.engine().log_end(&member, &assignment).await
}

impl Member {
    /// Marks the primary as having lost commits if its log ends before the standby's or the archive's. Returns whether it did.
    pub(super) async fn mark_if_behind(&self, assignment: &Assignment) -> Result<bool, StepError> {
        let topology = &assignment.instance().topology;
        let is_behind = async {
            Ok::<_, StepError>(
                self.is_behind_archive(assignment).await?
                    || self.is_behind_standby(assignment).await?,
            )
        };
        // Skip the check for lost commits if this agent process has just stopped the engine cleanly, which loses nothing.
        if !topology.is_serving() || self.restarts_as.is_none() {
            return Ok(false);
        }
        match is_behind.await {
            Ok(true) => {}
            Ok(false) => return Ok(false),
            // If the log cannot be read, start the primary anyway. A crash can leave files that only the engine's own recovery
            // understands.
            Err(error) => {
                tracing::warn!(instance = %assignment.id(), %error, "the primary's log cannot be compared before its start");
                return Ok(false);
            }
        }
        assignment
            .change(&self.host, None, |instance| {
                instance
                    .topology
                    .fall_behind(&self.host.config.node, Behind::Log);
                instance.drop_reboot_if_behind();
            })
            .await?;
        Ok(true)
    }

    async fn is_behind_archive(&self, assignment: &Assignment) -> Result<bool, StepError> {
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
                    .ends_before(self, assignment, &archived)
                    .await
            }
            None => Ok(false),
        }
    }

    async fn is_behind_standby(&self, assignment: &Assignment) -> Result<bool, StepError> {
        let topology = &assignment.instance().topology;
        let Some((standby, _)) = topology.standby().filter(|_| topology.in_sync) else {
            return Ok(false);
        };
        let Some(node) = self
            .host
            .catalog
            .view()
            .read::<NodeRecord>(standby.as_str())?
        else {
            return Ok(false);
        };
        let deadline = Instant::now() + STANDBY_WAIT;
        loop {
            let answer = self.host.caller.call::<_, Option<LogEnd>>(
                standby,
                node.record.address,
                METHOD,
                &self.resource_id,
                STANDBY_WAIT,
            );
            match answer.await {
                Ok(Some(theirs)) => {
                    return Ok(assignment
                        .engine()
                        .log_end(self, assignment)
                        .await?
                        .is_some_and(|own| own < theirs));
                }
                answer if Instant::now() >= deadline => {
                    tracing::warn!(instance = %assignment.id(), ?answer, "the standby has not reported the end of its log");
                    return Ok(false);
                }
                _ => tokio::time::sleep(RETRY).await,
            }
        }
    }
}

/// Runs a blocking read of WAL or binlog files off the async threads.
pub(super) async fn read_log<T: Send + 'static>(
    read: impl FnOnce() -> Result<T, EngineError> + Send + 'static,
) -> Result<T, StepError> {
    let read = tokio::task::spawn_blocking(read).await;
    Ok(read.map_err(|error| EngineError::io("read the log")(error.into()))??)
}
