//! Ends clients' write transactions when a server becomes read-only.
//!
//! `default_transaction_read_only` holds for transactions that begin after the server has read it. Those that write already go on
//! until they are ended.

use quorate_engines::EngineError;
use tokio_postgres::Client;

use crate::status_queries::{ask, get};
use crate::{ADMIN_ROLE, REPLICATION_ROLE};

/// The server's current time, as text in its own format.
///
/// # Errors
/// [`EngineError::Sql`].
pub async fn server_time(client: &Client) -> Result<String, EngineError> {
    let rows = ask(
        client,
        "ask for the time",
        "SELECT clock_timestamp()::text",
        &[],
    )
    .await?;
    get(&rows[0], 0)
}

/// Ends the transactions of clients that have written something and began before `timestamp`. A commit that waits for its standby
/// goes on.
///
/// # Errors
/// [`EngineError::Sql`].
pub async fn end_writes_before(client: &Client, timestamp: &str) -> Result<(), EngineError> {
    // Sessions that are idle in a transaction must be terminated, since a cancel does nothing to them.
    const QUERY: &str = "
        SELECT CASE WHEN state = 'active' THEN pg_cancel_backend(pid) ELSE pg_terminate_backend(pid) END
          FROM pg_stat_activity
         WHERE backend_type = 'client backend' AND usename <> ALL ($1) AND backend_xid IS NOT NULL
           AND xact_start < $2::text::timestamptz AND lower(wait_event) IS DISTINCT FROM 'syncrep'";
    let own = [ADMIN_ROLE, REPLICATION_ROLE].as_slice();
    ask(
        client,
        "end the clients' writes",
        QUERY,
        &[&own, &timestamp],
    )
    .await
    .map(drop)
}
