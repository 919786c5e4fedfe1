//! One connection to a writer, whatever its engine.

use async_trait::async_trait;

use crate::error::DataApiError;
use crate::placeholders::RewrittenStatement;
use crate::request::SqlParameter;
use crate::service_lookups::WriterConnectionInfo;
use crate::statement_result::StatementResult;

/// A transaction is rolled back after this long without a call.
pub(crate) const IDLE_S: u64 = 180;
/// The engine's own idle transaction timeout. It is slightly longer, and covers a gateway whose host loses power.
pub(crate) const ENGINE_IDLE_S: u64 = IDLE_S + 10;
/// The most bytes that a SQL driver may read, because drivers hold a whole row in memory.
pub(crate) const READ_BYTES_MAX: usize = 16 << 20;

/// The login of a session. Sessions with equal logins are interchangeable in the pool.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct DatabaseLogin {
    pub(crate) writer: WriterConnectionInfo,
    pub(crate) user: String,
    pub(crate) password: String,
    pub(crate) database: Option<String>,
}

/// A session control command, such as BEGIN or COMMIT, which returns no rows.
#[derive(Clone, Copy)]
pub(crate) enum SessionControlCommand {
    Begin,
    /// Commits the transaction, and fails if it was rolled back instead.
    Commit,
    Rollback,
    /// Checks that the session's connection to the cluster's writer still works.
    Ping,
    /// Discards all state that a client has left in the database session.
    Reset,
}

#[async_trait]
pub(crate) trait DatabaseSession: Send {
    async fn run(
        &mut self,
        statement: &RewrittenStatement,
        parameters: &[&SqlParameter],
    ) -> Result<StatementResult, DataApiError>;

    async fn step(&mut self, step: SessionControlCommand) -> Result<(), DataApiError>;

    /// Ends the session, and the statement that it may still run.
    async fn abort(self: Box<Self>, login: &DatabaseLogin) -> Result<(), DataApiError>;
}
