//! Runs one MySQL client command on a borrowed server connection.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use mysql_common::constants::StatusFlags;
use tokio::time::timeout;

use super::MysqlServerConnection;
use super::packet::{com, error_in, put, put_command, put_error, read};
use super::prepared_statements::{MysqlClientStatements, MysqlPreparedStatement, parse_prepared};
use super::query_effects::MysqlQueryEffects;
use super::response::{ExpectedPacket, MysqlResponseTracker};
use super::server_connection::SESSION_STATUS;
use crate::buffered_connection::{BACKLOG_BYTES, BufferedConnection, MESSAGE_BYTES_MAX};
use crate::field_cursor::FieldCursor;
use crate::pool::{ConnectionLease, NO_REPORTS};
use crate::session_error::{Result, SessionError};

pub(super) struct MysqlClientCommand {
    pub(super) code: u8,
    pub(super) argument: BytesMut,
    /// The prepared statement that the command names, if that exists.
    pub(super) statement: Option<Arc<MysqlPreparedStatement>>,
    pub(super) effects: Arc<MysqlQueryEffects>,
}

impl MysqlClientCommand {
    pub(super) fn parse(
        mut packet: BytesMut,
        statements: &MysqlClientStatements,
    ) -> Result<MysqlClientCommand> {
        let code = FieldCursor(&packet).byte()?;
        let mut argument = packet.split_off(1);
        let statement = match code {
            com::EXECUTE | com::LONG_DATA | com::RESET | com::FETCH => {
                let id = statements.resolve(FieldCursor(&argument).u32_le()?);
                argument[..4].copy_from_slice(&id.to_le_bytes());
                statements.get(id)
            }
            _ => None,
        };
        let effects = match (code, &statement) {
            (com::QUERY, _) => Arc::new(MysqlQueryEffects::of(&argument)),
            (com::EXECUTE, Some(statement)) => statement.effects.clone(),
            (com::INIT_DB, _) => Arc::new(MysqlQueryEffects {
                changes_database: true,
                ..MysqlQueryEffects::default()
            }),
            (com::SET_OPTION, _) => Arc::new(MysqlQueryEffects {
                pin: Some("mysql_set_server_option"),
                ..MysqlQueryEffects::default()
            }),
            _ => Arc::default(),
        };
        Ok(MysqlClientCommand {
            code,
            argument,
            statement,
            effects,
        })
    }

    /// A query that leaves no state.
    pub(super) fn query(sql: &[u8]) -> MysqlClientCommand {
        MysqlClientCommand {
            code: com::QUERY,
            argument: sql.into(),
            statement: None,
            effects: Arc::default(),
        }
    }

    pub(super) fn runs_sql(&self) -> bool {
        matches!(self.code, com::QUERY | com::EXECUTE)
    }
}

/// A borrowed server connection, and the client state that exists only on that connection.
pub(super) struct BorrowedMysqlConnection {
    pub(super) lease: ConnectionLease<MysqlServerConnection>,
    pub(super) pin: Option<&'static str>,
    pub(super) changed_variables: BTreeSet<String>,
    pub(super) has_changed_database: bool,
    pub(super) may_have_package: bool,
    /// Whether the connection may have statements that would mean something else if they were prepared again.
    has_changed_parsing: bool,
    /// Whether the server has said that stored code has left state, which the proxy has yet to read.
    pub(super) has_reported_state: bool,
    /// Whether the server connection's last statement was this client's, so that its warnings and row count belong to the client.
    pub(super) has_own_diagnostics: bool,
    pub(super) has_warnings: bool,
    /// The value of `ROW_COUNT()` after the last statement on this connection.
    pub(super) row_count: Option<i64>,
    /// Whether the client's current command has been sent to the server. The next field says whether its response is complete.
    pub(super) is_sent: bool,
    pub(super) is_answered: bool,
    awaits_transaction: bool,
    has_row_count: bool,
    /// Statements with long data or an open cursor, by the client's ids.
    pub(super) busy_statements: BTreeSet<u32>,
}

impl BorrowedMysqlConnection {
    pub(super) fn new(
        mut lease: ConnectionLease<MysqlServerConnection>,
        has_own_diagnostics: bool,
    ) -> BorrowedMysqlConnection {
        BorrowedMysqlConnection {
            pin: (!lease.connection().has_reports).then_some(NO_REPORTS),
            lease,
            changed_variables: BTreeSet::new(),
            has_changed_database: false,
            may_have_package: false,
            has_changed_parsing: false,
            has_reported_state: false,
            has_own_diagnostics,
            has_warnings: false,
            row_count: None,
            is_sent: false,
            is_answered: false,
            awaits_transaction: false,
            has_row_count: false,
            busy_statements: BTreeSet::new(),
        }
    }

    pub(super) fn in_transaction(&mut self) -> bool {
        self.lease
            .connection()
            .status
            .contains(StatusFlags::SERVER_STATUS_IN_TRANS)
    }

    /// Whether the client has work in progress, such as a transaction, which a planned failover lets it finish.
    pub(super) fn is_busy(&mut self) -> bool {
        self.in_transaction()
            || self.awaits_transaction
            || self.has_row_count
            || !self.busy_statements.is_empty()
    }

    /// The error to report if the server connection is lost between commands; none if the client had no state on it.
    pub(super) fn loss(&mut self) -> Option<SessionError> {
        if self.in_transaction() {
            return Some(SessionError::RolledBack);
        }
        (self.is_busy()
            || self.pin.is_some()
            || self.has_changed_database
            || self.has_reported_state
            || !self.changed_variables.is_empty())
        .then_some(SessionError::StateLost)
    }

    /// Sends a command and relays its response.
    pub(super) async fn run(
        &mut self,
        command: &MysqlClientCommand,
        client: &mut BufferedConnection,
        statements: &mut MysqlClientStatements,
        idle_max: Duration,
    ) -> Result<()> {
        let connection = self.lease.connection();
        if command.code == com::PREPARE || command.statement.is_some() {
            connection.close_statements(
                self.busy_statements.is_empty() && self.pin.is_none() && !self.has_changed_parsing,
            );
        }
        let mut argument = if command.code == com::EXECUTE {
            statements.with_types(&command.argument)?
        } else {
            command.argument.to_vec()
        };
        if let Some(statement) = &command.statement {
            match connection.id_of(statement).await {
                Ok(id) => argument[..4].copy_from_slice(&id.to_le_bytes()),
                Err(refusal @ SessionError::Server { .. })
                    if command.code != com::LONG_DATA && !refusal.is_server_away() =>
                {
                    put_error(client, &refusal);
                    return Ok(());
                }
                Err(failure) => return Err(failure),
            }
        }
        if command.effects.changes_parsing() {
            connection.prepare_all(statements).await?;
        }
        if command.code == com::PREPARE {
            statements.forget_newest();
        }
        self.is_sent = true;
        put_command(&mut connection.peer, command.code, &argument);
        let response = relay(command, connection, client, statements, idle_max).await?;
        self.is_answered = true;
        connection.status = response.status.unwrap_or(connection.status) & SESSION_STATUS;
        self.note(command, &response)?;
        if response.has_failed {
            // Ping to refresh the status flags: a failed statement may have opened or ended a transaction, and error packets
            // carry no status.
            self.lease.connection().call(com::PING, b"").await?;
        }
        self.has_reported_state |= response.has_session_state
            || (response.has_failed && self.lease.connection().has_session_state);
        self.awaits_transaction &= !self.in_transaction();
        client.flush_within(idle_max).await
    }

    fn note(
        &mut self,
        command: &MysqlClientCommand,
        response: &MysqlResponseTracker,
    ) -> Result<()> {
        let effects = &command.effects;
        self.may_have_package |= effects.may_call_package && self.lease.connection().is_mariadb;
        self.pin = self
            .pin
            .or(effects.pin)
            .or(effects.changes_role.then_some("SET ROLE"));
        if response.has_succeeded {
            self.changed_variables
                .extend(effects.variables.iter().cloned());
            self.has_changed_database |= effects.changes_database;
            self.has_changed_parsing |= effects.changes_parsing();
            self.awaits_transaction = effects.prepares_transaction
                || (self.awaits_transaction && !effects.ends_transaction);
        }
        // Read `last_insert_id` from the server later. The id in the response may be an explicit value, which LAST_INSERT_ID()
        // ignores. A statement that fails after its first row sets it too.
        if response.has_insert_id
            || effects.hides_insert_id
            || (response.has_failed && command.runs_sql())
        {
            self.changed_variables
                .insert(String::from("last_insert_id"));
        }
        if command.runs_sql() {
            self.has_row_count = effects.counts_rows && !effects.reads_counts;
            self.has_warnings = response.has_warnings || response.has_failed;
            self.has_own_diagnostics = true;
            self.row_count = Some(response.row_count);
        }

        if command.statement.is_some() {
            let id = FieldCursor(&command.argument).u32_le()?;
            let has_cursor = response.status.is_some_and(|status| {
                status.contains(StatusFlags::SERVER_STATUS_CURSOR_EXISTS)
                    && !status.contains(StatusFlags::SERVER_STATUS_LAST_ROW_SENT)
            });
            if has_cursor || command.code == com::LONG_DATA {
                self.busy_statements.insert(id);
            } else {
                self.busy_statements.remove(&id);
            }
        }
        Ok(())
    }
}

async fn relay(
    command: &MysqlClientCommand,
    connection: &mut MysqlServerConnection,
    client: &mut BufferedConnection,
    statements: &mut MysqlClientStatements,
    idle_max: Duration,
) -> Result<MysqlResponseTracker> {
    let server = &mut connection.peer;
    let mut response = MysqlResponseTracker::to(command.code);
    server.flush().await?;
    while response.next != ExpectedPacket::Nothing {
        let mut packet = tokio::select! {
            biased;
            packet = read(server, MESSAGE_BYTES_MAX) => packet?,
            failure = client.closed() => return Err(failure),
        };
        error_in(&packet)
            .filter(SessionError::is_server_away)
            .map_or(Ok(()), Err)?;
        let is_prepared = response.next == ExpectedPacket::Prepared;
        response.feed(&mut packet)?;
        if is_prepared && !response.has_failed {
            let (id, parameters) = parse_prepared(&packet)?;
            let statement = Arc::new(MysqlPreparedStatement {
                sql: command.argument.to_vec(),
                effects: Arc::new(MysqlQueryEffects::of(&command.argument)),
                parameters,
            });
            connection
                .prepared
                .push_back((Arc::downgrade(&statement), id));
            packet[1..5].copy_from_slice(&statements.insert(statement)?.to_le_bytes());
        }
        put(client, &packet);
        if client.buffers.output.len() > BACKLOG_BYTES {
            client.flush_within(idle_max).await?;
        }
        while response.next == ExpectedPacket::File && !packet.is_empty() {
            packet = timeout(idle_max, read(client, MESSAGE_BYTES_MAX))
                .await
                .map_err(|_| SessionError::IdleTimeout)??;
            put(server, &packet);
            server.flush().await?;
        }
    }
    Ok(response)
}
