//! The connection, its statements and its errors.

use std::error::Error;
use std::pin::pin;

use async_trait::async_trait;
use futures_util::TryStreamExt;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use tokio::io::Join;
use tokio::net::TcpStream;
use tokio::net::tcp::OwnedWriteHalf;
use tokio_postgres::config::SslMode;
use tokio_postgres::error::{ErrorPosition, Severity, SqlState};
use tokio_postgres::tls::MakeTlsConnect;
use tokio_postgres::{Client, Config};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::metered_socket::{MeteredReader, ReadByteCounter};
use super::values::{column, type_of};
use crate::error::DataApiError;
use crate::placeholders::RewrittenStatement;
use crate::request::SqlParameter;
use crate::service_lookups::WriterConnectionInfo;
use crate::session::{DatabaseLogin, DatabaseSession, ENGINE_IDLE_S, SessionControlCommand};
use crate::statement_result::StatementResult;

/// The SQL that resets a session for reuse. DISCARD ALL would also remove the driver's own statements. ROLLBACK alone would log a
/// warning.
const RESET: &str = "BEGIN; ROLLBACK; CLOSE ALL; SET SESSION AUTHORIZATION DEFAULT; RESET ALL; UNLISTEN *; \
    SELECT pg_catalog.pg_advisory_unlock_all(); DISCARD TEMP; DISCARD SEQUENCES";

type PostgresSocket = Join<MeteredReader, OwnedWriteHalf>;
type PostgresTlsConnect = <MakeRustlsConnect as MakeTlsConnect<PostgresSocket>>::TlsConnect;

struct PostgresSession {
    client: Client,
    meter: ReadByteCounter,
}

async fn dial(
    writer: &WriterConnectionInfo,
    meter: ReadByteCounter,
) -> Result<(PostgresSocket, PostgresTlsConnect), Box<dyn Error + Send + Sync>> {
    let mut roots = rustls::RootCertStore::empty();
    for certificate in CertificateDer::pem_slice_iter(writer.authority.as_bytes()) {
        roots.add(certificate?)?;
    }
    let tls = quorate_tls::client()
        .with_root_certificates(roots)
        .with_no_client_auth();
    let tls = MakeTlsConnect::<PostgresSocket>::make_tls_connect(
        &mut MakeRustlsConnect::new(tls),
        &writer.address.ip().to_string(),
    )?;
    let socket = TcpStream::connect(writer.address).await?;
    socket.set_nodelay(true)?;
    let (from, to) = socket.into_split();
    Ok((tokio::io::join(MeteredReader(from, meter), to), tls))
}

pub(crate) async fn connect(
    login: &DatabaseLogin,
) -> Result<Box<dyn DatabaseSession>, DataApiError> {
    let mut config = Config::new();
    let meter = ReadByteCounter::default();
    config
        .user(&login.user)
        .password(&login.password)
        .dbname(login.database.as_deref().unwrap_or("postgres"))
        .application_name("Data API")
        .options(format!(
            "-c idle_in_transaction_session_timeout={ENGINE_IDLE_S}s"
        ))
        .ssl_mode(SslMode::Require);
    let (socket, tls) = dial(&login.writer, meter.clone())
        .await
        .map_err(|error| DataApiError::unreachable(&*error))?;
    let (client, connection) =
        config
            .connect_raw(socket, tls)
            .await
            .map_err(|error| match error.code() {
                Some(code) if *code != SqlState::CANNOT_CONNECT_NOW => refusal(&error),
                _ => DataApiError::unreachable(&error),
            })?;
    tokio::spawn(async move {
        if let Err(error) = connection.await {
            tracing::debug!(%error, "a session of the Data API has ended");
        }
    });
    Ok(Box::new(PostgresSession { client, meter }))
}

/// Converts a PostgreSQL error. Clients parse the position and the SQLSTATE from the end of the message.
fn refusal(error: &tokio_postgres::Error) -> DataApiError {
    let Some(error) = error.as_db_error() else {
        return DataApiError::lost(error);
    };
    if error.routine() == Some("exec_parse_message") && *error.code() == SqlState::SYNTAX_ERROR {
        return DataApiError::several_statements();
    }
    let mut parts = vec![format!("{}: {}", error.severity(), error.message())];
    parts.extend(error.hint().map(|hint| format!("Hint: {hint}")));
    if let Some(ErrorPosition::Original(at)) = error.position() {
        parts.push(format!("Position: {at}"));
    }
    parts.push(format!("SQLState: {}", error.code().code()));
    match error.parsed_severity() {
        Some(Severity::Error) => DataApiError::Database(parts.join("; ")),
        _ => DataApiError::Ended(parts.join("; ")),
    }
}

#[async_trait]
impl DatabaseSession for PostgresSession {
    async fn run(
        &mut self,
        statement: &RewrittenStatement,
        parameters: &[&SqlParameter],
    ) -> Result<StatementResult, DataApiError> {
        self.meter.restart();
        let failed = |error| {
            if self.meter.is_exceeded() {
                DataApiError::too_large()
            } else {
                refusal(&error)
            }
        };
        let types: Vec<_> = parameters.iter().copied().map(type_of).collect();
        let prepared = self
            .client
            .prepare_typed(&statement.text, &types)
            .await
            .map_err(failed)?;
        if prepared.params().len() != parameters.len() {
            return Err(DataApiError::positional());
        }
        let mut records = StatementResult::default();
        records.columns = prepared
            .columns()
            .iter()
            .map(column)
            .collect::<Result<_, _>>()?;
        let values: Vec<_> = parameters
            .iter()
            .map(|parameter| &parameter.value)
            .collect();
        let mut rows = pin!(
            self.client
                .query_raw(&prepared, values)
                .await
                .map_err(failed)?
        );
        while let Some(row) = rows.try_next().await.map_err(failed)? {
            let cells: Result<_, _> = (0..row.len()).map(|at| row.try_get(at)).collect();
            records.push(cells.map_err(|error| {
                DataApiError::Unsupported(format!(
                    "The result cannot be returned: {}.",
                    error.source().unwrap_or(&error)
                ))
            })?)?;
        }
        // Report updated rows only for a statement without a result set, or with RETURNING: the driver's count does not say which
        // command it is for.
        if records.columns.is_empty() || statement.is_returning {
            records.updated = rows.rows_affected().unwrap_or(0);
        }
        Ok(records)
    }

    async fn step(&mut self, step: SessionControlCommand) -> Result<(), DataApiError> {
        let sql = match step {
            SessionControlCommand::Begin => "BEGIN",
            // After an error in the transaction, PostgreSQL's `COMMIT` rolls back and still reports success. The `SELECT` before it
            // makes that an error.
            SessionControlCommand::Commit => "SELECT; COMMIT",
            SessionControlCommand::Rollback => "ROLLBACK",
            SessionControlCommand::Ping => "",
            SessionControlCommand::Reset => RESET,
        };
        self.client
            .batch_execute(sql)
            .await
            .map_err(|error| refusal(&error))
    }

    async fn abort(self: Box<Self>, login: &DatabaseLogin) -> Result<(), DataApiError> {
        let (socket, tls) = dial(&login.writer, ReadByteCounter::default())
            .await
            .map_err(|error| DataApiError::unreachable(&*error))?;
        self.client
            .cancel_token()
            .cancel_query_raw(socket, tls)
            .await
            .map_err(|error| refusal(&error))
    }
}
