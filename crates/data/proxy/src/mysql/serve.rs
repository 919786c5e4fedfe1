//! One MySQL client's session: its commands, and how long it keeps a server connection.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use mysql_common::constants::StatusFlags;
use tokio::time::{sleep, timeout};

use super::MysqlServerConnection;
use super::account_fingerprint::AccountFingerprint;
use super::client_handshake::{MysqlHandshake, MysqlLoginRequest};
use super::command_execution::{BorrowedMysqlConnection, MysqlClientCommand};
use super::diagnostics::{DiagnosticsReply, StatementDiagnostics};
use super::packet::{com, put, put_error, put_ok, take};
use super::prepared_statements::MysqlClientStatements;
use super::server_connection::MysqlLoginSessionState;
use super::session_transfer::{database_of, lacks_last_value};
use super::variables::MysqlSessionVariables;
use crate::buffered_connection::{BufferedConnection, MESSAGE_BYTES_MAX};
use crate::client_registry::ConnectedClient;
use crate::field_cursor::{FieldCursor, text};
use crate::pool::{PoolKey, PooledServerAvailability};
use crate::proxy_state::{LOGIN_WITHIN, ProtocolServerConnection, ProxyState};
use crate::server_login_check::ServerLoginOutcome;
use crate::session_error::{Result, SessionError};

/// How long a client keeps its connection for a statement that reads its diagnostics. Only the commonest of those work on another
/// connection.
const LINGER: Duration = Duration::from_millis(20);

const NO_LAST_VALUE: SessionError =
    SessionError::Unsupported("LASTVAL() or @@last_gtid of an earlier transaction");

pub(super) struct MysqlSession<'a> {
    pub(super) shared: &'a ProxyState<MysqlServerConnection>,
    pub(super) client: &'a ConnectedClient,
    pub(super) peer: &'a mut BufferedConnection,
    /// The client's login, with its current database.
    pub(super) login: Arc<PoolKey>,
    pub(super) welcome: Arc<ServerLoginOutcome<MysqlLoginSessionState>>,
    /// The account as the client's last connection has shown it.
    pub(super) account: AccountFingerprint,
    pub(super) diagnostics: StatementDiagnostics,
    pub(super) status: StatusFlags,
    pub(super) variables: MysqlSessionVariables,
    /// The SQL that sets the role which a routine has given the session.
    pub(super) set_role: Option<Vec<u8>>,
    pub(super) statements: MysqlClientStatements,
    pub(super) held: Option<BorrowedMysqlConnection>,
    pub(super) last_lease: u64,
    /// The number of fresh or reset connections that the session has had.
    pub(super) connections: u64,
    /// Whether the last borrowed connection still had this client's warnings and row count, because the proxy ran no query after
    /// it.
    pub(super) left_diagnostics: bool,
    /// The error to return for the next command, after the server connection was lost between two commands.
    loss: Option<SessionError>,
}

pub(super) async fn serve(
    shared: &ProxyState<MysqlServerConnection>,
    client: &ConnectedClient,
    peer: &mut BufferedConnection,
) -> Result<()> {
    let handshake = MysqlHandshake::new(shared.config().server_version.clone());
    let login = timeout(
        LOGIN_WITHIN,
        Box::pin(handshake.log_in(shared, peer, client.id)),
    )
    .await
    .map_err(io::Error::from)??;
    let login = Arc::new(login);
    let welcome = shared.admit(client.role, peer, &login).await?;
    let mut session = MysqlSession {
        shared,
        client,
        peer,
        login,
        welcome,
        account: AccountFingerprint::default(),
        diagnostics: StatementDiagnostics::default(),
        status: StatusFlags::empty(),
        variables: MysqlSessionVariables::new(),
        set_role: None,
        statements: MysqlClientStatements::default(),
        held: None,
        last_lease: 0,
        connections: 0,
        left_diagnostics: false,
        loss: None,
    };
    session.begin_login().await?;
    loop {
        let command = session.next_command().await?;
        match command.code {
            com::QUIT => {
                session.release().await;
                return Ok(());
            }
            com::CLOSE => session.close_statement(FieldCursor(&command.argument).u32_le()?),
            com::RESET_CONNECTION => {
                session.keep_role().await?;
                session.begin().await?
            }
            com::CHANGE_USER => {
                let claim = MysqlLoginRequest::parse_change(&command.argument, &session.login)?;
                session.release().await;
                let login = timeout(
                    LOGIN_WITHIN,
                    handshake.authenticate(shared, session.peer, claim),
                )
                .await
                .map_err(io::Error::from)??;
                session.login = Arc::new(login);
                session.welcome = shared
                    .admit(client.role, session.peer, &session.login)
                    .await?;
                session.begin_login().await?;
            }
            _ => session.perform(&command).await?,
        }
    }
}

fn refusal(number: u16, message: &str) -> SessionError {
    SessionError::Server {
        state: String::from("HY000"),
        number,
        message: message.to_owned(),
    }
}

impl MysqlSession<'_> {
    /// Starts the first session of a login.
    async fn begin_login(&mut self) -> Result<()> {
        self.account = self.welcome.greeting.account.clone();
        self.begin().await?;
        self.set_role = None;
        Ok(())
    }

    /// Starts a fresh session.
    async fn begin(&mut self) -> Result<()> {
        self.statements.clear();
        if let Some(held) = &mut self.held
            && held.has_changed_database
        {
            self.login = database_of(held).await?;
        }
        self.release().await;
        self.client.detach();
        (self.held, self.loss, self.last_lease, self.variables) =
            (None, None, 0, MysqlSessionVariables::new());
        self.connections = 0;
        self.client.set_user(&self.login.user);
        (self.status, self.diagnostics) = (
            self.welcome.greeting.status,
            StatementDiagnostics::default(),
        );
        put_ok(self.peer, self.status);
        Ok(())
    }

    async fn next_command(&mut self) -> Result<MysqlClientCommand> {
        let idle_max = self.shared.config().idle_client_timeout;
        loop {
            if let Some(packet) = take(self.peer, MESSAGE_BYTES_MAX)? {
                return MysqlClientCommand::parse(packet, &self.statements);
            }
            let Some(held) = &mut self.held else {
                self.peer.idle(idle_max).await?;
                continue;
            };
            held.lease.set_pin(held.pin);
            let is_busy = held.is_busy();
            let mut server = held.lease.server.clone();
            let is_free = !is_busy && held.pin.is_none();
            let pool = self.shared.pool(self.client.role);
            let yields = is_free && !held.has_warnings;
            if yields && pool.has_waiters() {
                self.release().await;
                continue;
            }
            tokio::select! {
                biased;
                _ = held.lease.connection().peer.fill() => self.lose(),
                () = server.falls_to(if is_busy { PooledServerAvailability::Gone } else { PooledServerAvailability::Draining }), if !is_free => self.lose(),
                read = self.peer.idle(idle_max) => read?,
                () = pool.wanted.notified(), if yields => {}
                () = sleep(LINGER), if is_free => self.release().await,
            }
        }
    }

    pub(super) fn lose(&mut self) {
        self.client.detach();
        self.loss = self.held.take().and_then(|mut held| held.loss());
    }

    fn close_statement(&mut self, id: u32) {
        self.statements.remove(id);
        if let Some(held) = &mut self.held {
            held.busy_statements.remove(&id);
        }
    }

    async fn perform(&mut self, command: &MysqlClientCommand) -> Result<()> {
        if !command.effects.reads_counts && !command.effects.reads_warnings {
            // The statement replaces the warnings, so they need not be saved.
            if command.runs_sql()
                && let Some(held) = &mut self.held
            {
                held.has_warnings = false;
            }
            self.release().await;
        }
        if command.code == com::LONG_DATA && (self.loss.is_some() || command.statement.is_none()) {
            // `COM_STMT_SEND_LONG_DATA` has no response, so the error is reported at the following EXECUTE.
            return Ok(());
        }
        self.loss.take().map_or(Ok(()), Err)?;
        if command.effects.renews_pool {
            self.shared.renew();
        }
        let outcome = match (command.code, command.effects.kills) {
            (_, Some((id, is_query))) => Box::pin(self.kill(id, is_query)).await,
            // Answer pings without a server: a client pool's health checks must not keep a serverless cluster awake.
            (com::PING, _) if self.held.is_none() => Ok(()),
            (com::EXECUTE | com::RESET | com::FETCH, _) if command.statement.is_none() => {
                Err(refusal(1243, "Unknown prepared statement handler"))
            }
            (
                com::QUERY
                | com::INIT_DB
                | com::FIELD_LIST
                | com::STATISTICS
                | com::PING
                | com::PREPARE..=com::FETCH,
                _,
            ) => return self.forward(command).await,
            _ => Err(SessionError::Unsupported("this command")),
        };
        match outcome {
            Ok(()) => put_ok(self.peer, self.status),
            Err(failure) => put_error(self.peer, &failure),
        }
        Ok(())
    }

    async fn forward(&mut self, command: &MysqlClientCommand) -> Result<()> {
        let effects = &command.effects;
        let idle_max = self.shared.config().idle_client_timeout;
        loop {
            let held = match self.held.take() {
                Some(held) => held,
                None => match self.borrow().await {
                    Err(SessionError::Canceled) if command.runs_sql() => {
                        put_error(self.peer, &SessionError::Canceled);
                        return Ok(());
                    }
                    other => other?,
                },
            };
            let held = self.held.insert(held);
            let mut replaced = None;
            let answer = if self.connections > 1 && lacks_last_value(held, effects).await {
                Err(NO_LAST_VALUE)
            } else if held.has_own_diagnostics {
                Ok(None)
            } else {
                self.diagnostics.answer(command)
            };
            match answer {
                Ok(None) => {}
                Ok(Some(DiagnosticsReply::Query(sql))) => {
                    replaced = Some(MysqlClientCommand::query(&sql))
                }
                Ok(Some(DiagnosticsReply::Packets(packets))) => {
                    packets.iter().for_each(|packet| put(self.peer, packet));
                    self.diagnostics.row_count = -1;
                    return Ok(());
                }
                Err(refusal) => {
                    held.pin =
                        Some("a count, last value or warnings read outside their transaction");
                    put_error(self.peer, &refusal);
                    return Ok(());
                }
            }
            let command = replaced.as_ref().unwrap_or(command);
            let commits_itself = !held.in_transaction()
                && self.status.contains(StatusFlags::SERVER_STATUS_AUTOCOMMIT);
            let mut server = held.lease.server.clone();
            (held.is_sent, held.is_answered) = (false, false);
            let outcome = tokio::select! {
                biased;
                () = server.falls_to(PooledServerAvailability::Gone) => Err(SessionError::StateLost),
                outcome = held.run(command, self.peer, &mut self.statements, idle_max) => outcome,
            };
            self.status = held.lease.connection().status;
            if let Some(row_count) = held.row_count.take() {
                self.diagnostics = StatementDiagnostics {
                    row_count,
                    warnings: Vec::new(),
                };
            }
            match outcome {
                Err(failure) if failure.is_server_away() => {
                    tracing::debug!(%failure, "a command was interrupted")
                }
                other => return other,
            }
            if held.is_answered {
                self.lose();
                self.loss.get_or_insert(SessionError::StateLost);
                return Ok(());
            }
            if held.is_sent {
                let may_commit = command.runs_sql() && (commits_itself || effects.may_commit);
                return Err(if may_commit {
                    SessionError::OutcomeUnknown
                } else {
                    SessionError::RolledBack
                });
            }
            self.lose();
            self.loss.take().map_or(Ok(()), Err)?;
        }
    }

    /// Handles a KILL for a connection id that the proxy assigned. It uses an unpooled connection, since the queries to kill may
    /// fill the pool.
    async fn kill(&mut self, id: u32, is_query: bool) -> Result<()> {
        let victim = self
            .shared
            .clients
            .find(id)
            .filter(|victim| victim.is_user(&self.login.user));
        let victim = victim.ok_or_else(|| refusal(1094, &format!("Unknown thread id: {id}")))?;
        if let Some((server, thread)) = victim.cancel() {
            let mut connection = self
                .shared
                .connect(
                    server,
                    &MysqlServerConnection::plain_login(&self.login.user),
                )
                .await?;
            connection
                .call(
                    com::QUERY,
                    format!("KILL QUERY {}", text(&thread)).as_bytes(),
                )
                .await?;
        }
        if !is_query {
            victim.killed.notify_one();
        }
        Ok(())
    }
}
