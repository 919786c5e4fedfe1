//! A drill's test writes (its ledger) as a table of a PostgreSQL instance, reached over TLS through its endpoint.
//!
//! A write is three round trips, `BEGIN`, `INSERT`, `COMMIT`, so that it is known for each error whether the commit
//! had been asked for.

use std::time::Duration;

use anyhow::Context as _;
use quorate_oracle::WriteId;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use tokio_postgres::error::{Severity, SqlState};
use tokio_postgres::{Client, Config, Statement};
use tokio_postgres_rustls::MakeRustlsConnect;

use crate::database_target::DatabaseTarget;
use crate::region::BoxedFuture;
use crate::workload::{ReadSession, ReadableLedger, TestWriteStore, WriteResult, WriteSession};

/// Longest time until a connection is there, TLS and authentication included.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for one round trip of a write. It exceeds any failover, so reaching it means that the client hangs.
const WRITE_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for reading the drill's test rows back.
const READ_TIMEOUT: Duration = Duration::from_secs(120);

const CREATE: &str = "CREATE TABLE IF NOT EXISTS quorate_ledger (run bigint NOT NULL, id bigint NOT NULL, \
     written_at timestamptz NOT NULL DEFAULT clock_timestamp())";
const INSERT: &str = "INSERT INTO quorate_ledger (run, id) VALUES ($1, $2)";
const SELECT: &str = "SELECT id FROM quorate_ledger WHERE run = $1";
const INDEX: &str = "CREATE INDEX IF NOT EXISTS quorate_ledger_id ON quorate_ledger (run, id)";
const FIND: &str = "SELECT 1 FROM quorate_ledger WHERE run = $1 AND id = $2";

impl DatabaseTarget {
    /// Opens a connection whose server's certificate is verified in full.
    ///
    /// # Errors
    /// When the CA is no PEM, or there is no connection within five seconds.
    pub async fn connect(&self) -> anyhow::Result<Client> {
        let mut config = Config::new();
        config
            .host(&self.host)
            .port(self.port)
            .dbname(&self.database)
            .user(&self.user)
            .password(&self.password)
            .application_name("quorate-drill")
            .ssl_mode(tokio_postgres::config::SslMode::Require);
        let tls = MakeRustlsConnect::new(self.tls()?);
        let (client, connection) = tokio::time::timeout(CONNECT_TIMEOUT, config.connect(tls))
            .await
            .context("no connection in time")??;
        tokio::spawn(async move {
            if let Err(error) = connection.await {
                tracing::debug!(%error, "a connection ended");
            }
        });
        Ok(client)
    }

    fn tls(&self) -> anyhow::Result<rustls::ClientConfig> {
        let mut roots = rustls::RootCertStore::empty();
        for certificate in CertificateDer::pem_slice_iter(self.ca_pem.as_bytes()) {
            roots
                .add(certificate.context("the CA is not in PEM format")?)
                .context("the CA is no certificate")?;
        }
        anyhow::ensure!(!roots.is_empty(), "the CA holds no certificate");
        Ok(quorate_tls::client()
            .with_root_certificates(roots)
            .with_no_client_auth())
    }
}

/// One drill run's test writes, as rows of the PostgreSQL table `quorate_ledger`.
#[derive(Debug, Clone)]
pub struct PostgresLedger {
    target: DatabaseTarget,
    /// The database from which the test writes are read.
    reads: DatabaseTarget,
    run: i64,
}

impl PostgresLedger {
    /// A handle on the same test writes in another database, such as a replica.
    pub(crate) fn at(&self, target: DatabaseTarget) -> PostgresLedger {
        PostgresLedger {
            reads: target.clone(),
            target,
            run: self.run,
        }
    }

    /// Creates the drill's table if it is missing, and picks a new id for this execution's rows. Rows of earlier executions are
    /// ignored.
    ///
    /// # Errors
    /// When the database cannot be reached or refuses.
    pub async fn prepare(target: DatabaseTarget) -> anyhow::Result<PostgresLedger> {
        let client = target.connect().await?;
        client
            .batch_execute(CREATE)
            .await
            .context("create the ledger table")?;
        let row = client
            .query_one("SELECT coalesce(max(run), 0) + 1 FROM quorate_ledger", &[])
            .await
            .context("find the number of the run")?;
        let run = row.try_get(0)?;
        let reads = target.clone();
        Ok(PostgresLedger { target, reads, run })
    }

    /// As `prepare`, but the rows are read from the database `reads` while they are written. Concurrent workloads need different
    /// `run` ids.
    ///
    /// # Errors
    /// When the database cannot be reached or refuses.
    pub async fn prepare_read(
        target: DatabaseTarget,
        reads: DatabaseTarget,
        run: u32,
    ) -> anyhow::Result<PostgresLedger> {
        let client = target.connect().await?;
        let create = format!("{CREATE}; {INDEX}");
        let created = tokio::time::timeout(WRITE_TIMEOUT, client.batch_execute(&create)).await;
        created
            .context("no ledger table in time")?
            .context("create the ledger table")?;
        let run = run.into();
        Ok(PostgresLedger { target, reads, run })
    }
}

impl ReadableLedger for PostgresLedger {
    fn reader(&self) -> BoxedFuture<'_, anyhow::Result<Box<dyn ReadSession>>> {
        Box::pin(async move {
            let client = self.reads.connect().await?;
            let find = tokio::time::timeout(CONNECT_TIMEOUT, client.prepare(FIND))
                .await
                .context("no prepared statement in time")??;
            let run = self.run;
            Ok(Box::new(PostgresLedgerReadSession { client, find, run }) as Box<dyn ReadSession>)
        })
    }
}

struct PostgresLedgerReadSession {
    client: Client,
    find: Statement,
    run: i64,
}

impl ReadSession for PostgresLedgerReadSession {
    fn has(&mut self, id: WriteId) -> BoxedFuture<'_, anyhow::Result<bool>> {
        Box::pin(async move {
            let id = i64::try_from(id.0)?;
            let rows = tokio::time::timeout(
                CONNECT_TIMEOUT,
                self.client.query(&self.find, &[&self.run, &id]),
            )
            .await
            .context("no answer to the read in time")??;
            Ok(!rows.is_empty())
        })
    }
}

impl TestWriteStore for PostgresLedger {
    fn connect(&self) -> BoxedFuture<'_, anyhow::Result<Box<dyn WriteSession>>> {
        Box::pin(async move {
            let client = self.target.connect().await?;
            let insert = tokio::time::timeout(CONNECT_TIMEOUT, client.prepare(INSERT))
                .await
                .context("no prepared statement in time")??;
            let session = PostgresSession {
                client,
                insert,
                run: self.run,
            };
            Ok(Box::new(session) as Box<dyn WriteSession>)
        })
    }

    fn read_back(&self) -> BoxedFuture<'_, anyhow::Result<Vec<WriteId>>> {
        Box::pin(async move {
            let client = self.reads.connect().await?;
            let rows = tokio::time::timeout(READ_TIMEOUT, client.query(SELECT, &[&self.run]))
                .await
                .context("the rows were not read back in time")??;
            let id = |row: tokio_postgres::Row| -> anyhow::Result<WriteId> {
                let id: i64 = row.try_get(0)?;
                Ok(WriteId(u64::try_from(id)?))
            };
            rows.into_iter().map(id).collect()
        })
    }
}

struct PostgresSession {
    client: Client,
    insert: Statement,
    run: i64,
}

impl PostgresSession {
    /// Begins a transaction and inserts the write's row, without committing.
    async fn insert(&self, id: WriteId) -> anyhow::Result<()> {
        let id = i64::try_from(id.0)?;
        self.client.batch_execute("BEGIN").await?;
        self.client.execute(&self.insert, &[&self.run, &id]).await?;
        Ok(())
    }
}

impl WriteSession for PostgresSession {
    fn write(&mut self, id: WriteId) -> BoxedFuture<'_, WriteResult> {
        Box::pin(async move {
            let inserted = tokio::time::timeout(WRITE_TIMEOUT, self.insert(id)).await;
            if let Some(end) = WriteResult::before_commit(inserted) {
                return end;
            }
            match tokio::time::timeout(WRITE_TIMEOUT, self.client.batch_execute("COMMIT")).await {
                Ok(Ok(())) => WriteResult::acknowledged(),
                Ok(Err(error)) if rolled_back(&error) => WriteResult::failed(error.to_string()),
                Ok(Err(error)) => WriteResult::unknown(error.to_string()),
                Err(_) => WriteResult::unknown(String::from("no answer to the commit in time")),
            }
        })
    }
}

/// Whether a failed `COMMIT` is certain not to have committed.
fn rolled_back(error: &tokio_postgres::Error) -> bool {
    error
        .as_db_error()
        .is_some_and(|db| says_rolled_back(db.parsed_severity(), db.code()))
}

/// Whether an error proves a rollback. Only an `ERROR` of the classes 23 (a constraint that is checked at commit) and 40 (rolled
/// back) does. A session that is ended (`FATAL`, class 57) may have committed: it can be ended while it waits for the standby.
fn says_rolled_back(severity: Option<Severity>, code: &SqlState) -> bool {
    let class = code.code().get(..2);
    severity == Some(Severity::Error)
        && matches!(class, Some("23" | "40"))
        && *code != SqlState::T_R_STATEMENT_COMPLETION_UNKNOWN
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_rollback_that_the_server_reports_is_a_failure() {
        let says = says_rolled_back;
        assert!(says(
            Some(Severity::Error),
            &SqlState::T_R_SERIALIZATION_FAILURE
        ));
        assert!(says(Some(Severity::Error), &SqlState::UNIQUE_VIOLATION));
        assert!(!says(Some(Severity::Fatal), &SqlState::ADMIN_SHUTDOWN));
        assert!(!says(Some(Severity::Error), &SqlState::QUERY_CANCELED));
        assert!(!says(
            Some(Severity::Error),
            &SqlState::T_R_STATEMENT_COMPLETION_UNKNOWN
        ));
        assert!(!says(None, &SqlState::UNIQUE_VIOLATION));
    }

    #[tokio::test]
    async fn a_ca_that_holds_no_certificate_is_refused() {
        let target = DatabaseTarget {
            host: String::from("localhost"),
            port: 1,
            database: String::from("postgres"),
            user: String::from("writer"),
            password: String::from("secret"),
            ca_pem: String::new(),
        };
        let error = target.connect().await.err().unwrap();
        assert!(error.to_string().contains("no certificate"), "{error}");
        assert!(!format!("{target:?}").contains("secret"));
    }
}
