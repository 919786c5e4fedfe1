//! A drill's test writes (its ledger) as a table of a MySQL or MariaDB instance, reached through its endpoint.
//!
//! A write is three round trips, as with PostgreSQL, so that it is known for each error whether the commit had been asked for.

use std::time::Duration;

use anyhow::Context as _;
use mysql_async::prelude::Queryable as _;
use mysql_async::{Conn, Opts, OptsBuilder};
use quorate_oracle::WriteId;

use crate::database_target::DatabaseTarget;
use crate::region::BoxedFuture;
use crate::workload::{TestWriteStore, WriteResult, WriteSession};

/// Timeout for connecting to the database.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for one round trip of a write. It exceeds any failover, so reaching it means that the client hangs.
const WRITE_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for reading the drill's test rows back.
const READ_TIMEOUT: Duration = Duration::from_secs(120);

const CREATE: &str = "CREATE TABLE IF NOT EXISTS quorate_ledger (run BIGINT NOT NULL, id BIGINT NOT NULL, \
     written_at TIMESTAMP(3) NOT NULL DEFAULT CURRENT_TIMESTAMP(3))";

/// One drill run's test writes, as rows of the MySQL table `quorate_ledger`.
#[derive(Debug, Clone)]
pub struct MysqlLedger {
    target: DatabaseTarget,
    run: i64,
}

impl MysqlLedger {
    /// A handle on the same test writes in another database, such as a replica.
    pub(crate) fn at(&self, target: DatabaseTarget) -> MysqlLedger {
        MysqlLedger {
            target,
            run: self.run,
        }
    }

    /// Creates the drill's table if it is missing, and picks a new id for this execution's rows. Rows of earlier executions are
    /// ignored.
    ///
    /// # Errors
    /// When the database cannot be reached or refuses.
    pub async fn prepare(target: DatabaseTarget) -> anyhow::Result<MysqlLedger> {
        let mut connection = connect(&target).await?;
        let made = connection.query_drop(CREATE).await;
        made.context("create the ledger table")?;
        let next = "SELECT COALESCE(MAX(run), 0) + 1 FROM quorate_ledger";
        let run = connection.query_first(next).await;
        let run = run.context("find the number of the run")?;
        Ok(MysqlLedger {
            target,
            run: run.context("the run has no number")?,
        })
    }
}

async fn connect(target: &DatabaseTarget) -> anyhow::Result<Conn> {
    let options = OptsBuilder::default()
        .ip_or_hostname(&target.host)
        .tcp_port(target.port)
        .user(Some(&target.user))
        .pass(Some(&target.password))
        .db_name(Some(&target.database))
        .prefer_socket(Some(false));
    let connected = tokio::time::timeout(CONNECT_TIMEOUT, Conn::new(Opts::from(options)));
    Ok(connected.await.context("no connection in time")??)
}

impl TestWriteStore for MysqlLedger {
    fn connect(&self) -> BoxedFuture<'_, anyhow::Result<Box<dyn WriteSession>>> {
        Box::pin(async move {
            let session = MysqlSession {
                connection: connect(&self.target).await?,
                run: self.run,
            };
            Ok(Box::new(session) as Box<dyn WriteSession>)
        })
    }

    fn read_back(&self) -> BoxedFuture<'_, anyhow::Result<Vec<WriteId>>> {
        Box::pin(async move {
            let mut connection = connect(&self.target).await?;
            let select = format!("SELECT id FROM quorate_ledger WHERE run = {}", self.run);
            let rows = tokio::time::timeout(READ_TIMEOUT, connection.query::<u64, _>(select));
            let rows = rows
                .await
                .context("the rows were not read back in time")??;
            Ok(rows.into_iter().map(WriteId).collect())
        })
    }
}

struct MysqlSession {
    connection: Conn,
    run: i64,
}

impl MysqlSession {
    /// Begins a transaction and inserts the write's row, without committing.
    async fn insert(&mut self, id: WriteId) -> anyhow::Result<()> {
        self.connection.query_drop("BEGIN").await?;
        let insert = format!(
            "INSERT INTO quorate_ledger (run, id) VALUES ({}, {})",
            self.run, id.0
        );
        Ok(self.connection.query_drop(insert).await?)
    }
}

impl WriteSession for MysqlSession {
    fn write(&mut self, id: WriteId) -> BoxedFuture<'_, WriteResult> {
        Box::pin(async move {
            let inserted = tokio::time::timeout(WRITE_TIMEOUT, self.insert(id)).await;
            if let Some(end) = WriteResult::before_commit(inserted) {
                return end;
            }
            let commit = self.connection.query_drop("COMMIT");
            match tokio::time::timeout(WRITE_TIMEOUT, commit).await {
                Ok(Ok(())) => WriteResult::acknowledged(),
                // The outcome is unknown: a server that is shutting down returns an error even if it has logged the commit.
                Ok(Err(error)) => WriteResult::unknown(error.to_string()),
                Err(_) => WriteResult::unknown(String::from("no answer to the commit in time")),
            }
        })
    }
}
