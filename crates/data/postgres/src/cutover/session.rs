//! The administrator's sessions in users' PostgreSQL databases, for blue/green deployments.

use futures_util::{StreamExt, TryStreamExt, stream};
use quorate_engines::EngineError;
use tokio_postgres::types::ToSql;
use tokio_postgres::{Client, Row};

use crate::admin_connection::CommitWaitMode;
use crate::error_conversion::sql_error;
use crate::{ADMIN_DATABASE, RunningPostgres};

pub(super) const DOING: &str = "replicate between blue and green";

/// Databases processed concurrently. More would shorten a switchover's write pause, but each session counts towards
/// `max_connections`.
const DATABASES_AT_ONCE: usize = 4;
/// An SQL `FROM` clause that selects users' relations under the alias `c`. With the administrator's search path, `regclass` prints
/// their schemas.
pub(super) const RELATIONS: &str = "pg_class c WHERE c.oid >= 16384 AND c.relpersistence <> 't' AND c.relnamespace::regnamespace::text <> 'information_schema'";

/// An administrator's session whose commits wait for the standby.
pub(super) struct CutoverSession(pub(super) Client);

impl CutoverSession {
    pub(super) async fn open(
        server: &RunningPostgres,
        database: &str,
    ) -> Result<CutoverSession, EngineError> {
        server
            .admin
            .connect(database, CommitWaitMode::Synchronous)
            .await
            .map(CutoverSession)
            .map_err(sql_error(DOING))
    }

    pub(super) async fn run(&self, sql: &str) -> Result<(), EngineError> {
        self.0.batch_execute(sql).await.map_err(sql_error(DOING))
    }

    pub(super) async fn rows(
        &self,
        sql: &str,
        values: &[&(dyn ToSql + Sync)],
    ) -> Result<Vec<Row>, EngineError> {
        self.0.query(sql, values).await.map_err(sql_error(DOING))
    }

    pub(super) async fn texts(&self, sql: &str) -> Result<Vec<String>, EngineError> {
        texts(&self.0, sql).await
    }
}

/// Runs a query, and returns the non-NULL values of its first column.
pub(super) async fn texts(client: &Client, sql: &str) -> Result<Vec<String>, EngineError> {
    Ok(client
        .query(sql, &[])
        .await
        .map_err(sql_error(DOING))?
        .iter()
        .filter_map(|row| row.get(0))
        .collect())
}

/// Lists the users' databases. `template1` is skipped, since a session there would block CREATE DATABASE.
pub(super) async fn databases(server: &RunningPostgres) -> Result<Vec<String>, EngineError> {
    let sql = format!(
        "SELECT datname::text FROM pg_database WHERE datallowconn AND datconnlimit <> -2 AND datname NOT IN ('template1', '{ADMIN_DATABASE}') ORDER BY 1"
    );
    texts(&*server.admin().await?, &sql).await
}

/// Runs a query in every user database, and returns each one's name and result.
pub(super) async fn query_each_database(
    server: &RunningPostgres,
    sql: &str,
) -> Result<Vec<(String, Vec<Row>)>, EngineError> {
    let queries = Vec::from_iter(
        databases(server)
            .await?
            .into_iter()
            .map(|database| async move {
                let session = CutoverSession::open(server, &database).await?;
                session
                    .run("SET jit = off; SET statement_timeout = 0")
                    .await?;
                Ok((database, session.rows(sql, &[]).await?))
            }),
    );
    stream::iter(queries)
        .buffered(DATABASES_AT_ONCE)
        .try_collect()
        .await
}
