//! An upgrade in progress on a node: its online check, and its offline conversion.

use std::sync::Arc;

use tokio::sync::Notify;
use tokio::task::JoinHandle;

use quorate_base::UnixMillis;
use quorate_engines::{EngineError, MajorVersionUpgrader, MemberPaths};

/// The phase of a major version upgrade on this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LocalUpgradePhase {
    /// The upgrade's folder is prepared and the data is checked, while the old server runs.
    Checking,
    /// The data has passed the check of its compatibility with the new major version.
    Fit,
    /// The data is being converted to the new major version, and no server runs.
    Changing,
    /// The upgraded copy is complete.
    Whole,
}

/// A major version upgrade in progress on this node. Dropping it cancels the upgrade.
pub struct MajorUpgradeTask {
    tool: Arc<dyn MajorVersionUpgrader>,
    /// The folder in which the data's copy for the new major version is built.
    pub place: MemberPaths,
    /// The timestamp of the upgrade's catalog transaction. It is the same on every retry, because incarnation numbers may derive
    /// from it.
    pub began: UnixMillis,
    phase: LocalUpgradePhase,
    task: JoinHandle<Result<(), EngineError>>,
    /// Notified when a background task of the upgrade finishes.
    done: Arc<Notify>,
}

impl Drop for MajorUpgradeTask {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl MajorUpgradeTask {
    /// Starts an upgrade with its compatibility check.
    #[must_use]
    pub fn begin(
        tool: Arc<dyn MajorVersionUpgrader>,
        place: MemberPaths,
        done: Arc<Notify>,
    ) -> MajorUpgradeTask {
        MajorUpgradeTask::begin_after(async { Ok(()) }, tool, place, done)
    }

    /// The same, once the data has passed a verification.
    pub(crate) fn begin_after(
        verified: impl Future<Output = Result<(), EngineError>> + Send + 'static,
        tool: Arc<dyn MajorVersionUpgrader>,
        place: MemberPaths,
        done: Arc<Notify>,
    ) -> MajorUpgradeTask {
        let its_tool = tool.clone();
        let wakeup = done.clone();
        let task = tokio::spawn(async move {
            let checked = async {
                verified.await?;
                its_tool.check().await
            }
            .await;
            wakeup.notify_one();
            checked
        });
        MajorUpgradeTask {
            tool,
            place,
            began: UnixMillis::now(),
            phase: LocalUpgradePhase::Checking,
            task,
            done,
        }
    }

    /// Whether the major version upgrade needs the database's data for itself, so that no server may start on it.
    #[must_use]
    pub fn needs_data(&self) -> bool {
        matches!(
            self.phase,
            LocalUpgradePhase::Changing | LocalUpgradePhase::Whole
        )
    }

    /// Whether the data's copy for the new major version is still incomplete, so that the upgrade cannot be committed in the
    /// catalog.
    #[must_use]
    pub fn is_copy_incomplete(&self) -> bool {
        self.phase != LocalUpgradePhase::Whole
    }

    /// Whether no step of the upgrade is running.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.task.is_finished()
    }

    /// Polls the upgrade's current phase.
    ///
    /// # Errors
    /// Why the check or the upgrade failed.
    pub async fn poll(&mut self) -> Result<LocalUpgradePhase, EngineError> {
        let next = match self.phase {
            LocalUpgradePhase::Checking => LocalUpgradePhase::Fit,
            LocalUpgradePhase::Changing => LocalUpgradePhase::Whole,
            phase => return Ok(phase),
        };
        if self.task.is_finished() {
            let failed = |e| EngineError::io("upgrade the data")(std::io::Error::other(e));
            (&mut self.task).await.unwrap_or_else(|e| Err(failed(e)))?;
            self.phase = next;
        }
        Ok(self.phase)
    }

    /// Runs the upgrade's last preparations on the old server, before that is stopped.
    ///
    /// # Errors
    /// If an SQL statement on the server fails.
    pub async fn before_stop(&self) -> Result<(), EngineError> {
        self.tool.before_stop().await
    }

    /// Starts upgrading the data, whose server must be stopped.
    pub fn change(&mut self) {
        let tool = self.tool.clone();
        let done = self.done.clone();
        self.phase = LocalUpgradePhase::Changing;
        self.task = tokio::spawn(async move {
            let brought = tool.bring_over().await;
            done.notify_one();
            brought
        });
    }
}
