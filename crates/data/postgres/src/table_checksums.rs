//! Checksums of a PostgreSQL's tables under one snapshot, by ranges of pages: a restored copy has its rows on the same pages.

use std::collections::BTreeSet;
use std::time::Instant;

use quorate_engines::{
    ChecksumComparison, ChecksumQueryResult, EngineError, RestoreCheckChecksums,
    TableChecksumCursor,
};
use tokio_postgres::Client;

use crate::admin_connection::CommitWaitMode;
use crate::error_conversion::sql_error;
use crate::running_server::RunningPostgres;

const DOING: &str = "take checksums";
/// Pages in one checksummed range: 8 MiB. A user's `ALTER TABLE` waits for at most one range.
const PART_PAGES: i64 = 1_024;
/// The most databases that are checksummed in one pass. Each takes a connection that users may need.
const DATABASES_MAX: i64 = 8;
/// The most attempts to take identical snapshots of all databases. They differ if a transaction ends between two of them.
const ATTEMPTS_MAX: u32 = 20;

const DATABASES: &str = "SELECT datname::text FROM pg_database
     WHERE datallowconn AND NOT datistemplate AND datconnlimit <> -2 AND datname >= $1::text::name ORDER BY datname LIMIT $2";
/// Session setup for checksums. It fixes all settings that affect a value's text, and overrides limits that users set on the
/// database.
pub(crate) const SESSION: &str = "SET TimeZone = 'UTC'; SET DateStyle = 'ISO'; SET IntervalStyle = 'postgres'; SET extra_float_digits = 3;
    SET bytea_output = 'hex'; SET lc_monetary = 'C'; SET max_parallel_workers_per_gather = 0; SET jit = off;
    SET idle_in_transaction_session_timeout = 0; SET idle_session_timeout = 0; SET lock_timeout = 1000";
const TABLES: &str = "SELECT name FROM (SELECT format('%I.%I', n.nspname, c.relname) COLLATE \"C\" AS name
      FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace JOIN pg_am a ON a.oid = c.relam AND a.amname = 'heap'
     WHERE c.relkind IN ('r', 'm') AND c.relpersistence = 'p' AND c.relispopulated
       AND (c.oid >= 16384 AND n.nspname <> 'information_schema' OR c.oid = 'pg_largeobject'::regclass AND EXISTS (TABLE pg_largeobject_metadata))
    ) found WHERE name >= $1 ORDER BY name";
const PAGES: &str =
    "SELECT pg_relation_size($1::text::regclass) / current_setting('block_size')::bigint";
/// Queries whether our sessions may be blocking a user. Statements on a whole database fail after waiting five seconds for its
/// sessions, and others wait for old snapshots.
const IS_IN_THE_WAY: &str = "SELECT EXISTS (SELECT FROM pg_locks WHERE classid = 'pg_database'::regclass
                       AND mode IN ('ShareLock', 'AccessExclusiveLock') OR locktype = 'virtualxid' AND NOT granted)";
/// Lists the tables without DDL since the snapshot. Others cannot be checksummed: definitions and `TRUNCATE` ignore snapshots.
const UNCHANGED: &str = "SELECT format('%I.%I', n.nspname, c.relname)
      FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace,
           (SELECT age(pg_snapshot_xmin($1::text::pg_snapshot)::xid) AS since) s
     WHERE c.relkind IN ('r', 'm') AND age(c.xmin) > since AND age(n.xmin) > since
       AND NOT EXISTS (SELECT FROM pg_attribute a WHERE a.attrelid = c.oid AND age(a.xmin) <= since)
       AND NOT EXISTS (SELECT FROM pg_enum e WHERE age(e.xmin) <= since)
       AND NOT EXISTS (SELECT FROM pg_attribute a JOIN pg_class t ON t.oid = a.attrelid
                        WHERE t.relkind = 'c' AND age(a.xmin) <= since)";

/// A session that holds a snapshot of one database.
struct ChecksumSession {
    database: String,
    client: Client,
}

impl RunningPostgres {
    /// Checksums tables, resuming where the previous call stopped. Stops at the deadline, or when it blocks a user.
    ///
    /// # Errors
    /// [`EngineError::Sql`].
    pub async fn checksums(
        &self,
        from: Option<TableChecksumCursor>,
        deadline: Instant,
    ) -> Result<RestoreCheckChecksums, EngineError> {
        let mut sums = RestoreCheckChecksums {
            is_from_start: from.is_none(),
            ..RestoreCheckChecksums::default()
        };
        let from = from.unwrap_or_default();
        let admin = self.admin.connect_somewhere(CommitWaitMode::Local).await;
        let admin = admin.map_err(failed())?;
        let listed = admin
            .query(DATABASES, &[&from.database, &(DATABASES_MAX + 1)])
            .await;
        let names: Vec<String> = listed
            .map_err(failed())?
            .iter()
            .map(|row| row.get(0))
            .collect();
        let mut readers = Vec::new();
        for (database, _) in names.iter().zip(0..DATABASES_MAX) {
            readers.push(self.reader(database).await?);
        }
        // Commit an empty transaction. A verifying restore stops at a commit, so one must follow its base backup.
        let marked = admin.batch_execute("SELECT pg_current_xact_id()").await;
        marked.map_err(failed())?;
        sums.seen = match hold_one_snapshot(&mut readers).await? {
            Some(seen) => seen,
            None => snapshot(&admin).await?,
        };
        let start_of = |database: &String| TableChecksumCursor {
            database: database.clone(),
            ..TableChecksumCursor::default()
        };
        let after_all = names.get(readers.len()).map(start_of);
        for reader in readers {
            let own = Some(from.clone()).filter(|from| from.database == reader.database);
            let own = own.unwrap_or_else(|| start_of(&reader.database));
            sums.next = reader.read(own, deadline, &mut sums).await?;
            reader.doubt_changed(&mut sums).await?;
            if sums.next.is_some() {
                return Ok(sums);
            }
        }
        sums.next = after_all;
        Ok(sums)
    }

    /// Compares this copy with the checksums of its source.
    ///
    /// # Errors
    /// [`EngineError::Sql`].
    pub async fn compare(
        &self,
        sums: &RestoreCheckChecksums,
    ) -> Result<ChecksumComparison, EngineError> {
        let mut answers = Vec::new();
        for parts in sums.parts.chunk_by(|a, b| a.database == b.database) {
            let reader = self.reader(&parts[0].database).await?;
            reader.run("SET statement_timeout = 0").await?;
            for part in parts {
                let answer = reader.client.query_one(&part.query, &[]).await;
                answers.push(unless_refused(answer)?.map(|row| row.get(0)));
            }
        }
        Ok(sums.compare(&answers))
    }

    async fn reader(&self, database: &str) -> Result<ChecksumSession, EngineError> {
        let client = self.admin.connect(database, CommitWaitMode::Local).await;
        let reader = ChecksumSession {
            database: database.to_owned(),
            client: client.map_err(failed())?,
        };
        reader.run(SESSION).await?;
        Ok(reader)
    }
}

/// Makes the per-database sessions take identical snapshots, and returns that snapshot. A snapshot cannot be shared between
/// databases, so on a busy server only the first sessions may be left.
async fn hold_one_snapshot(
    readers: &mut Vec<ChecksumSession>,
) -> Result<Option<String>, EngineError> {
    let mut held = Vec::new();
    for attempt in 0..ATTEMPTS_MAX {
        let holding = readers.iter().map(|reader| reader.hold(attempt > 0));
        held = futures_util::future::try_join_all(holding).await?;
        if held.iter().all(|seen| *seen == held[0]) {
            break;
        }
    }
    readers.truncate(held.iter().take_while(|seen| **seen == held[0]).count());
    Ok(held.into_iter().next())
}

async fn snapshot(client: &Client) -> Result<String, EngineError> {
    let seen = client
        .query_one("SELECT pg_current_snapshot()::text", &[])
        .await;
    Ok(seen.map_err(failed())?.get(0))
}

impl ChecksumSession {
    async fn run(&self, sql: &str) -> Result<(), EngineError> {
        self.client.batch_execute(sql).await.map_err(failed())
    }

    async fn hold(&self, holds_one: bool) -> Result<String, EngineError> {
        if holds_one {
            self.run("ROLLBACK").await?;
        }
        self.run("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SAVEPOINT part")
            .await?;
        snapshot(&self.client).await
    }

    /// Checksums a database range by range, from a given position. Returns where it stopped, unless it reached the end.
    async fn read(
        &self,
        from: TableChecksumCursor,
        deadline: Instant,
        sums: &mut RestoreCheckChecksums,
    ) -> Result<Option<TableChecksumCursor>, EngineError> {
        let tables = self.client.query(TABLES, &[&from.table]).await;
        for row in tables.map_err(failed())? {
            let table: String = row.get(0);
            let first = from.from.as_ref().filter(|_| table == from.table);
            let mut page = Some(first.and_then(|page| page.parse().ok()).unwrap_or(0));
            while let Some(first) = page {
                if !sums.parts.is_empty()
                    && (Instant::now() >= deadline || self.is_in_the_way().await?)
                {
                    return Ok(Some(TableChecksumCursor {
                        database: self.database.clone(),
                        table,
                        from: Some(first.to_string()),
                    }));
                }
                let read = unless_refused(self.part(&table, first).await)?;
                // Rolling back to the savepoint releases the table's lock, and keeps the snapshot.
                self.run("ROLLBACK TO part").await?;
                let Some((part, next)) = read else {
                    sums.unread.insert(format!("{}.{table}", self.database));
                    break;
                };
                sums.parts.push(part);
                page = next;
            }
        }
        Ok(None)
    }

    /// Checksums the range of a table that starts at the page `first`. Also returns the next range's first page.
    async fn part(
        &self,
        table: &str,
        first: i64,
    ) -> Result<(ChecksumQueryResult, Option<i64>), tokio_postgres::Error> {
        let pages: i64 = self.client.query_one(PAGES, &[&table]).await?.get(0);
        let next = Some(first + PART_PAGES).filter(|next| *next < pages);
        let end = next
            .map(|next| format!("AND r.ctid < '({next},0)'"))
            .unwrap_or_default();
        // Use `record_out`, because a cast to text could run a user-defined function.
        let query = format!(
            "SELECT concat(count(*), ' ', sum(hashtextextended(textin(record_out(ROW(r.*))) COLLATE \"C\", 0))) \
             FROM ONLY {table} r WHERE r.ctid >= '({first},0)' {end}"
        );
        let part = ChecksumQueryResult {
            database: self.database.clone(),
            table: table.to_owned(),
            answer: self.client.query_one(&query, &[]).await?.get(0),
            query,
            is_certain: true,
        };
        Ok((part, next))
    }

    async fn is_in_the_way(&self) -> Result<bool, EngineError> {
        let found = self.client.query_one(IS_IN_THE_WAY, &[]).await;
        Ok(found.map_err(failed())?.get(0))
    }

    async fn doubt_changed(&self, sums: &mut RestoreCheckChecksums) -> Result<(), EngineError> {
        self.run("ROLLBACK").await?;
        let rows = self.client.query(UNCHANGED, &[&sums.seen]).await;
        let unchanged: BTreeSet<String> = rows
            .map_err(failed())?
            .iter()
            .map(|row| row.get(0))
            .collect();
        sums.mark_unreliable(|part| {
            part.database == self.database && !unchanged.contains(&part.table)
        });
        Ok(())
    }
}

fn failed() -> impl FnOnce(tokio_postgres::Error) -> EngineError {
    sql_error(DOING)
}

/// Maps the server's refusal of a query to `None`: the table may be locked or dropped.
fn unless_refused<T>(reply: Result<T, tokio_postgres::Error>) -> Result<Option<T>, EngineError> {
    match reply {
        Err(error) if error.as_db_error().is_some() => {
            tracing::info!(error = %failed()(error), "a table gives no checksum");
            Ok(None)
        }
        reply => reply.map(Some).map_err(failed()),
    }
}
