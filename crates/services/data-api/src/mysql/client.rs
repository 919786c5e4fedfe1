//! The connection, its statements and its errors.

use async_trait::async_trait;
use mysql_async::consts::StatusFlags;
use mysql_async::prelude::{Protocol, Queryable};
use mysql_async::{Conn, Error, OptsBuilder, QueryResult, SslOpts};

use super::values::{cell, column, value};
use crate::error::DataApiError;
use crate::placeholders::RewrittenStatement;
use crate::request::SqlParameter;
use crate::session::{
    DatabaseLogin, DatabaseSession, ENGINE_IDLE_S, READ_BYTES_MAX, SessionControlCommand,
};
use crate::statement_result::StatementResult;

const SYNTAX_ERROR: u16 = 1064;
const DEADLOCK: u16 = 1213;
const NOT_PREPARABLE: u16 = 1295;

struct MysqlSession {
    connection: Conn,
    /// Whether the server had a transaction open after the last statement.
    has_transaction: bool,
}

async fn dial(login: &DatabaseLogin) -> Result<Conn, DataApiError> {
    let writer = &login.writer;
    let tls = SslOpts::default()
        .with_root_certs(vec![writer.authority.as_bytes().to_vec().into()])
        .with_disable_built_in_roots(true);
    let options = OptsBuilder::default()
        .ip_or_hostname(writer.address.ip().to_string())
        .tcp_port(writer.address.port())
        .user(Some(&login.user))
        .pass(Some(&login.password))
        .db_name(login.database.as_ref())
        .prefer_socket(false)
        .client_found_rows(true)
        .max_allowed_packet(Some(READ_BYTES_MAX))
        // Force autocommit on: a parameter group may have disabled it, and a session reset would then undo an acknowledged write.
        .setup(vec![format!(
            "SET NAMES utf8mb4, autocommit = 1, wait_timeout = {ENGINE_IDLE_S}"
        )])
        .ssl_opts(tls);
    Conn::new(options).await.map_err(|error| match error {
        Error::Server(_) => refusal(error),
        _ => DataApiError::unreachable(&error),
    })
}

pub(crate) async fn connect(
    login: &DatabaseLogin,
) -> Result<Box<dyn DatabaseSession>, DataApiError> {
    Ok(Box::new(MysqlSession {
        connection: dial(login).await?,
        has_transaction: false,
    }))
}

/// Converts a MySQL error. Clients parse the error code and the SQLSTATE from the end of the message.
fn refusal(error: Error) -> DataApiError {
    match error {
        Error::Server(error) => {
            let message = format!(
                "{}; Error code: {}; SQLState: {}",
                error.message, error.code, error.state
            );
            // A deadlock ends the transaction: the engine has rolled back, and a later commit would report success for the
            // remaining statements.
            if error.code == DEADLOCK {
                DataApiError::Ended(message)
            } else {
                DataApiError::Database(message)
            }
        }

        // Match the message: the driver has no error type for an oversized packet.
        other if other.to_string().contains("max_allowed_packet") => DataApiError::too_large(),
        other => DataApiError::lost(&other),
    }
}

/// Reads the first result set. A procedure may return more, and an error among them.
async fn read(
    mut result: QueryResult<'_, 'static, impl Protocol>,
) -> Result<StatementResult, DataApiError> {
    let mut records = StatementResult::default();
    records.columns = result.columns_ref().iter().map(column).collect();
    if records.columns.is_empty() {
        (records.updated, records.generated) = (result.affected_rows(), result.last_insert_id());
    }
    while let Some(row) = result.next().await.map_err(refusal)? {
        let cells = row
            .unwrap()
            .into_iter()
            .zip(&records.columns)
            .map(cell)
            .collect::<Result<_, _>>()?;
        records.push(cells)?;
    }
    result.drop_result().await.map_err(refusal)?;
    Ok(records)
}

impl MysqlSession {
    async fn execute(
        &mut self,
        statement: &RewrittenStatement,
        parameters: &[&SqlParameter],
    ) -> Result<StatementResult, DataApiError> {
        let sql = statement.text.as_str();
        match self.connection.prep(sql).await {
            // Check the parameter count here: the driver would close the connection on a mismatch.
            Ok(prepared) if prepared.params().len() != parameters.len() => {
                Err(DataApiError::positional())
            }
            Ok(prepared) => {
                let values: Vec<_> = parameters
                    .iter()
                    .enumerate()
                    .map(|(at, it)| value(&it.value, prepared.params().get(at)))
                    .collect();
                read(
                    self.connection
                        .exec_iter(prepared, values)
                        .await
                        .map_err(refusal)?,
                )
                .await
            }
            // Some statements, such as CREATE TRIGGER, cannot be prepared. The engine has already parsed the text as a single
            // statement.
            Err(Error::Server(error)) if error.code == NOT_PREPARABLE && parameters.is_empty() => {
                read(self.connection.query_iter(sql).await.map_err(refusal)?).await
            }
            Err(Error::Server(error))
                if error.code == SYNTAX_ERROR
                    && statement.goes_on
                    && !sql.to_lowercase().contains("begin") =>
            {
                Err(DataApiError::several_statements())
            }
            Err(error) => Err(refusal(error)),
        }
    }

    async fn reset(&mut self) -> Result<(), DataApiError> {
        self.has_transaction = false;
        let is_reset = self.connection.reset().await.map_err(refusal)?;
        let database: Option<Option<String>> = self
            .connection
            .query_first("SELECT DATABASE()")
            .await
            .map_err(refusal)?;
        if is_reset && database.flatten().as_deref() == self.connection.opts().db_name() {
            return Ok(());
        }
        Err(DataApiError::Ended(String::from(
            "A reset does not undo USE.",
        )))
    }
}

#[async_trait]
impl DatabaseSession for MysqlSession {
    async fn run(
        &mut self,
        statement: &RewrittenStatement,
        parameters: &[&SqlParameter],
    ) -> Result<StatementResult, DataApiError> {
        let result = self.execute(statement, parameters).await;
        if matches!(
            result,
            Err(DataApiError::Database(_) | DataApiError::Invalid(_) | DataApiError::BadRequest(_))
        ) {
            // Ping to get the transaction status, which an error packet lacks. Which errors roll back depends on the engine, its
            // version and its parameters.
            self.connection
                .ping()
                .await
                .map_err(|error| DataApiError::lost(&error))?;
        }
        let status = self.connection.last_ok_packet().map(|ok| ok.status_flags());
        let is_open =
            status.is_none_or(|status| status.contains(StatusFlags::SERVER_STATUS_IN_TRANS));
        let was_open = std::mem::replace(&mut self.has_transaction, is_open);
        match result {
            Err(DataApiError::Database(message)) if was_open && !is_open => {
                Err(DataApiError::Ended(message))
            }
            other => other,
        }
    }

    async fn step(&mut self, step: SessionControlCommand) -> Result<(), DataApiError> {
        let sql = match step {
            // Unlike BEGIN, disabling autocommit also covers the statements after an implicit commit.
            SessionControlCommand::Begin => "SET autocommit = 0",
            SessionControlCommand::Commit => "COMMIT",
            SessionControlCommand::Rollback => "ROLLBACK",
            SessionControlCommand::Ping => "DO 0",
            SessionControlCommand::Reset => return self.reset().await,
        };
        self.connection.query_drop(sql).await.map_err(refusal)
    }

    async fn abort(self: Box<Self>, login: &DatabaseLogin) -> Result<(), DataApiError> {
        let kill = format!("KILL {}", self.connection.id());
        dial(login).await?.query_drop(kill).await.map_err(refusal)
    }
}
