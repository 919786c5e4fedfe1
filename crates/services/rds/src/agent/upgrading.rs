//! An upgrade that a node is at: what is done beside the engine that serves, and what while none does.

use std::sync::Arc;

use tokio::sync::Notify;
use tokio::task::JoinHandle;

use quorate_base::UnixMillis;
use quorate_engines::{EngineError, MemberPaths, UpgradeTool};

/// How far a node is with an upgrade.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    /// The copy's place is made, and the data checked, while its server runs.
    Checking,
    /// It can be brought over.
    Fit,
    /// It is brought over, and no server runs.
    Changing,
    /// The copy is whole.
    Whole,
}

/// An upgrade that this node is at. Ends when it is dropped.
pub struct Upgrading {
    tool: Arc<dyn UpgradeTool>,
    /// Where the copy lies.
    pub place: MemberPaths,
    /// The time that its transaction has, however often that is tried: numbers of copies may hang on it.
    pub began: UnixMillis,
    phase: Phase,
    task: JoinHandle<Result<(), EngineError>>,
    /// Rings when a step is over.
    done: Arc<Notify>,
}

impl Drop for Upgrading {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Upgrading {
    /// Begins with the check.
    #[must_use]
    pub fn begin(tool: Arc<dyn UpgradeTool>, place: MemberPaths, done: Arc<Notify>) -> Upgrading {
        let its_tool = tool.clone();
        let bell = done.clone();
        let task = tokio::spawn(async move {
            let checked = its_tool.check().await;
            bell.notify_one();
            checked
        });
        Upgrading {
            tool,
            place,
            began: UnixMillis::now(),
            phase: Phase::Checking,
            task,
            done,
        }
    }

    /// Whether no server may start on the data meanwhile.
    #[must_use]
    pub fn needs_data(&self) -> bool {
        matches!(self.phase, Phase::Changing | Phase::Whole)
    }

    /// Whether the copy is not whole yet, and so cannot count.
    #[must_use]
    pub fn grows(&self) -> bool {
        self.phase != Phase::Whole
    }

    /// Whether nothing of it runs.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.task.is_finished()
    }

    /// How far it is by now.
    ///
    /// # Errors
    /// Why the data cannot be brought over, or was not.
    pub async fn poll(&mut self) -> Result<Phase, EngineError> {
        let next = match self.phase {
            Phase::Checking => Phase::Fit,
            Phase::Changing => Phase::Whole,
            phase => return Ok(phase),
        };
        if self.task.is_finished() {
            let failed = |e| EngineError::io("upgrade the data")(std::io::Error::other(e));
            (&mut self.task).await.unwrap_or_else(|e| Err(failed(e)))?;
            self.phase = next;
        }
        Ok(self.phase)
    }

    /// The last step before the server is stopped.
    ///
    /// # Errors
    /// Those of the server's statements.
    pub async fn before_stop(&self) -> Result<(), EngineError> {
        self.tool.before_stop().await
    }

    /// Has the data brought over, on which no server runs any more.
    pub fn change(&mut self) {
        let tool = self.tool.clone();
        let done = self.done.clone();
        self.phase = Phase::Changing;
        self.task = tokio::spawn(async move {
            let brought = tool.bring_over().await;
            done.notify_one();
            brought
        });
    }
}
