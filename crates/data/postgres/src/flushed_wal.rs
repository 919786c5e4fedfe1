//! How far a running server's WAL is on its disk.

use quorate_engines::{EngineError, WalPosition};

use crate::running_server::RunningPostgres;
use crate::status_queries::{ask, get, position};

const PAGE_BYTES: u64 = 8_192;

/// A server's positions in its WAL. Each is the end of a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReplayedAndFlushedWal {
    /// How far a follower has replayed; none on a primary.
    pub replayed: Option<WalPosition>,
    /// How far the server has written or received, and flushed; none while that is in the middle of a record.
    pub flushed: Option<WalPosition>,
}

impl RunningPostgres {
    /// The end of all WAL that has had an effect here: what a primary has made, flushed or not, or what a follower has replayed.
    ///
    /// # Errors
    /// [`EngineError::Sql`].
    pub async fn applied_wal(&self) -> Result<Option<WalPosition>, EngineError> {
        const QUERY: &str = "SELECT CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_insert_lsn() END::text";
        let rows = ask(&*self.admin().await?, "ask what is applied", QUERY, &[]).await?;
        position(&rows[0], 0)
    }

    /// Where the last checkpoint's recovery would begin, and whether all transactions from before it are ended or prepared here.
    ///
    /// # Errors
    /// [`EngineError::Sql`].
    pub async fn last_checkpoint(&self) -> Result<(Option<WalPosition>, bool), EngineError> {
        // A follower replays in order, and so has no file operations under way from before its checkpoint.
        const QUERY: &str = "SELECT redo_lsn::text, pg_is_in_recovery() OR NOT EXISTS (SELECT FROM pg_stat_get_activity(NULL)
            WHERE age(backend_xid) > age(split_part(next_xid, ':', 2)::xid)) FROM pg_control_checkpoint()";
        let rows = ask(
            &*self.admin().await?,
            "ask for the last checkpoint",
            QUERY,
            &[],
        )
        .await?;
        Ok((position(&rows[0], 0)?, get(&rows[0], 1)?))
    }

    /// How often clients and base backups have met a bad page.
    ///
    /// # Errors
    /// [`EngineError::Sql`].
    pub async fn checksum_failures(&self) -> Result<i64, EngineError> {
        const QUERY: &str =
            "SELECT coalesce(sum(checksum_failures), 0)::bigint FROM pg_stat_database";
        get(
            &ask(&*self.admin().await?, "count bad pages", QUERY, &[]).await?[0],
            0,
        )
    }

    /// Asks how far the WAL is flushed.
    ///
    /// # Errors
    /// [`EngineError::Sql`].
    pub async fn flushed_wal(&self) -> Result<ReplayedAndFlushedWal, EngineError> {
        const QUERY: &str = "SELECT CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn()::text END,
            CASE WHEN pg_is_in_recovery() THEN pg_last_wal_receive_lsn() ELSE pg_current_wal_flush_lsn() END::text";
        let rows = ask(&*self.admin().await?, "ask what is flushed", QUERY, &[]).await?;
        Ok(ReplayedAndFlushedWal {
            replayed: position(&rows[0], 0)?,
            // PostgreSQL splits a record only at a page's boundary, when it writes and when it sends.
            flushed: position(&rows[0], 1)?.filter(|at| !at.0.is_multiple_of(PAGE_BYTES)),
        })
    }
}
