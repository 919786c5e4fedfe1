//! Gathers planner statistics after a major version upgrade, which does not carry them over.

use std::sync::Arc;

use tokio::sync::Notify;
use tokio::task::JoinHandle;

use quorate_engines::{EngineError, SqlServer};

use crate::assignment::MemberAssignment;
use crate::member_state::LocalMember;
use crate::reconcile_loop::ReconcileError;

/// The task that gathers planner statistics. It is cancelled when dropped.
pub struct AnalyzeTask(JoinHandle<Result<(), EngineError>>);

impl Drop for AnalyzeTask {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl AnalyzeTask {
    /// Starts gathering statistics. `done` is notified at the end.
    #[must_use]
    pub fn begin(server: Arc<dyn SqlServer>, done: Arc<Notify>) -> AnalyzeTask {
        AnalyzeTask(tokio::spawn(async move {
            let analyzed = server.gather_statistics().await;
            done.notify_one();
            analyzed
        }))
    }

    /// Whether gathering the planner statistics after an upgrade has finished. Must not be called again after it returns true.
    ///
    /// # Errors
    /// If gathering the statistics failed. The caller must start it again.
    pub async fn is_over(&mut self) -> Result<bool, EngineError> {
        if !self.0.is_finished() {
            return Ok(false);
        }
        let analyzed = (&mut self.0).await;
        let failed = |e| EngineError::io("gather statistics")(std::io::Error::other(e));
        analyzed.unwrap_or_else(|e| Err(failed(e)))?;
        Ok(true)
    }
}

impl LocalMember {
    /// Gathers statistics after an upgrade while clients work, and starts over if interrupted.
    pub(crate) async fn keep_statistics(
        &mut self,
        assignment: &MemberAssignment,
        server: Arc<dyn SqlServer>,
    ) -> Result<(), ReconcileError> {
        if !assignment.instance().was_upgraded {
            return Ok(());
        }
        let Some(analyzing) = &mut self.analyzing else {
            self.analyzing = Some(AnalyzeTask::begin(server, self.grown.clone()));
            return Ok(());
        };
        let over = analyzing.is_over().await;
        if !matches!(over, Ok(false)) {
            self.analyzing = None;
        }
        if !over? {
            return Ok(());
        }
        tracing::info!(instance = %assignment.id(), "statistics are gathered after the upgrade");
        assignment
            .change(&self.host, None, |instance| instance.was_upgraded = false)
            .await
    }
}
