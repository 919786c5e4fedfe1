//! The sessions of a server's users, for Performance Insights.

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use crate::EngineError;

/// A session that runs a statement, or has a transaction open.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the others are as in the engines' views")]
pub struct UserSession {
    pub id: u64,
    pub user: String,
    pub host: String,
    pub database: String,
    pub application: String,
    /// The kind of database session, in the terms of PostgreSQL's `backend_type`.
    pub kind: String,
    /// The statement's text with its literals, possibly truncated.
    pub statement: String,
    pub wait: SessionWaitEvent,
    /// The age of the session's running statement, or the time since its last one.
    pub age_s: f64,
    /// The ids of the sessions whose locks this session waits for.
    pub blocked_by: Vec<u64>,
}

/// A session's wait event at the time of a sample.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum SessionWaitEvent {
    /// The session is running, or waiting for a CPU.
    #[default]
    Cpu,
    /// The session waits for its client's next statement.
    Idle,
    /// The session's commit waits for the standby's acknowledgement.
    Standby,
    /// A backup blocks the session.
    Backup,
    /// The session's commit waits for the log's fsync. Holds the engine's name for that wait event.
    LogSync(String),
    /// Any other wait event, under the engine's own name: `TYPE:EVENT`.
    Other(String),
}

/// A dedicated administrator connection that lists and terminates users' sessions.
#[async_trait]
pub trait SessionAdminConnection: Send + Sync {
    /// Lists the current sessions. Finding their blockers reads the engine's lock tables, so periodic sampling leaves
    /// `with_blockers` off.
    async fn sessions(&self, with_blockers: bool) -> Result<Vec<UserSession>, EngineError>;

    /// Ends a user's session. False if there is none with this id.
    async fn end(&self, id: u64) -> Result<bool, EngineError>;
}
