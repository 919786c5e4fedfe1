//! A connection to a MySQL or MariaDB server.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use bytes::BytesMut;
use mysql_common::constants::{CapabilityFlags, StatusFlags};

use super::account_fingerprint::AccountFingerprint;
use super::client_handshake::{NATIVE, SHA2, UTF8MB4, flags_of, options, scramble};
use super::packet::{EOF, NULL, OK, com, error_in, is_eof, put, put_command, put_error, read};
use super::prepared_statements::MysqlServerStatements;
use super::response::{ExpectedPacket, MysqlResponseTracker};
use super::variables::{CHARACTER_SET, MysqlSessionVariables};
use crate::buffered_connection::{BufferedConnection, LOGIN_BYTES_MAX, MESSAGE_BYTES_MAX};
use crate::client_registry::ConnectedClient;
use crate::field_cursor::{FieldCursor, text};
use crate::pool::{PoolKey, PooledConnection};
use crate::proxy_state::{ProtocolServerConnection, ProxyState};
use crate::server_login_check::ServerLoginOutcome;
use crate::session_error::{Result, SessionError};

/// MySQL's status flags that describe the session, and not its last statement. 0x8000 is MariaDB's `ANSI_QUOTES`.
pub(super) const SESSION_STATUS: StatusFlags = StatusFlags::SERVER_STATUS_IN_TRANS
    .union(StatusFlags::SERVER_STATUS_AUTOCOMMIT)
    .union(StatusFlags::SERVER_STATUS_NO_BACKSLASH_ESCAPES)
    .union(StatusFlags::from_bits_retain(0x8000));

/// The variable that makes a server report the state that stored code leaves.
pub(super) const ASK_FOR_REPORTS: &str = "rds_limits_reports_session";
const ER_UNKNOWN_SYSTEM_VARIABLE: u16 = 1193;

/// The variables that a session takes from the server's at its login, and that decide what its statements mean. A connection reset
/// would take them anew.
const OF_LOGIN: [&str; 14] = [
    "auto_increment_increment",
    "auto_increment_offset",
    "default_week_format",
    "div_precision_increment",
    "foreign_key_checks",
    "group_concat_max_len",
    "last_insert_id",
    "lc_time_names",
    "max_sort_length",
    "sql_mode",
    "sql_safe_updates",
    "time_zone",
    "transaction_isolation",
    "wait_timeout",
];

/// The part of a login's outcome that lasts for the client's session.
#[derive(Clone)]
pub(crate) struct MysqlLoginSessionState {
    pub(super) status: StatusFlags,
    pub(super) variables: MysqlSessionVariables,
    /// The SQL that restores the login's role. A procedure can change the role, and a connection reset does not undo that.
    pub(super) set_role: Vec<u8>,
    pub(super) account: AccountFingerprint,
}

pub(crate) struct MysqlServerConnection {
    pub(super) peer: BufferedConnection,
    pub(super) thread_id: u32,
    pub(super) is_mariadb: bool,
    pub(super) status: StatusFlags,
    welcome: Arc<ServerLoginOutcome<MysqlLoginSessionState>>,
    /// Whether the server has said that stored code has left state in the session.
    pub(super) has_session_state: bool,
    /// Whether the server reports such state.
    pub(super) has_reports: bool,
    /// The SQL of the server's `init_connect` and of the proxy's init query. A connection reset undoes their effects, so they must
    /// run again after it.
    pub(super) scripts: Vec<Vec<u8>>,
    /// Whether any client has used the connection. Any query may leave state, because a view can call a stored function.
    pub(super) is_used: bool,
    /// The current database's name in UTF-8; empty if there is none.
    pub(super) database: Vec<u8>,
    pub(super) prepared: MysqlServerStatements,
    has_multi_statements: bool,
    connections_max: usize,
}

impl MysqlServerConnection {
    /// Runs a command that the proxy itself issues. Returns the result's last row, or the first packet of the response to a
    /// PREPARE.
    pub(super) async fn call(&mut self, command: u8, argument: &[u8]) -> Result<BytesMut> {
        put_command(&mut self.peer, command, argument);
        self.response_to(command).await
    }

    /// Reads a command's response: the second half of `call`, for pipelined commands.
    pub(super) async fn response_to(&mut self, command: u8) -> Result<BytesMut> {
        let mut kept = BytesMut::new();
        let keep = |kind, packet: BytesMut| {
            if matches!(kind, ExpectedPacket::Row | ExpectedPacket::Prepared) && !is_eof(&packet) {
                kept = packet;
            }
        };
        self.read_response(command, keep).await?;
        Ok(kept)
    }

    /// Runs a query that the proxy itself issues, and returns all packets of its response.
    pub(super) async fn packets_of(&mut self, sql: &str) -> Result<Vec<BytesMut>> {
        let mut packets = Vec::new();
        put_command(&mut self.peer, com::QUERY, sql.as_bytes());
        self.read_response(com::QUERY, |_, packet| packets.push(packet))
            .await?;
        Ok(packets)
    }

    async fn read_response(
        &mut self,
        command: u8,
        mut take: impl FnMut(ExpectedPacket, BytesMut),
    ) -> Result<()> {
        let mut response = MysqlResponseTracker::to(command);
        while response.next != ExpectedPacket::Nothing {
            let kind = response.next;
            let mut packet = read(&mut self.peer, MESSAGE_BYTES_MAX).await?;
            error_in(&packet).map_or(Ok(()), Err)?;
            response.feed(&mut packet)?;
            take(kind, packet);
        }
        self.status = response.status.unwrap_or(self.status) & SESSION_STATUS;
        self.has_session_state = response.has_session_state;
        Ok(())
    }

    /// Selects the values of SQL expressions, unaffected by `character_set_results` and `sql_select_limit`.
    pub(super) async fn select(
        &mut self,
        expressions: &[impl AsRef<str>],
    ) -> Result<Vec<Option<Vec<u8>>>> {
        let columns = Vec::from_iter(
            expressions
                .iter()
                .map(|it| format!("CAST({} AS BINARY)", it.as_ref())),
        );
        let row = self
            .call(
                com::QUERY,
                format!("SELECT {} LIMIT 1", columns.join(",")).as_bytes(),
            )
            .await?;
        let mut fields = FieldCursor(&row);
        let value = |_| match fields.0.first() {
            Some(&NULL) => fields.byte().map(|_| None),
            _ => fields.encoded_bytes().map(|value| Some(value.to_vec())),
        };
        columns.iter().map(value).collect()
    }

    pub(super) async fn read_database(&mut self) -> Result<()> {
        let found = self.select(&["DATABASE()"]).await?.pop();
        self.database = found.flatten().unwrap_or_default();
        Ok(())
    }

    /// Runs the init query, and notes the state that each session begins with.
    async fn initialize(&mut self, init_query: &[u8], password: &str) -> Result<()> {
        let mut account = ring::digest::Context::new(&ring::digest::SHA256);
        let grants = self.packets_of("SHOW GRANTS").await?;
        grants.iter().for_each(|packet| account.update(packet));
        let mut facts = self
            .select(&["@@max_connections", "@@init_connect", "CURRENT_ROLE()"])
            .await?
            .into_iter();
        self.connections_max = facts
            .next()
            .flatten()
            .and_then(|it| text(&it).parse().ok())
            .ok_or(SessionError::Protocol("max_connections is no number"))?;
        self.scripts = vec![
            facts.next().flatten().unwrap_or_default(),
            init_query.to_vec(),
        ];
        let mut set_role = self.set_role_to(facts.next().flatten().as_deref());
        // The server would read another name in the character set of the login.
        if !self.is_mariadb && !set_role.is_ascii() {
            set_role = b"SET ROLE DEFAULT".to_vec();
        }
        self.read_database().await?;
        self.run_script(init_query).await?;
        let names = CHARACTER_SET
            .into_iter()
            .chain(OF_LOGIN)
            .map(str::to_owned)
            .collect();
        let variables = self.read_variables(&names).await?;
        match self
            .call(com::QUERY, format!("SET {ASK_FOR_REPORTS}=1").as_bytes())
            .await
        {
            Ok(_) => self.has_reports = true,
            // The server's node runs an earlier release, or has no plugin for this version.
            Err(SessionError::Server {
                number: ER_UNKNOWN_SYSTEM_VARIABLE,
                ..
            }) => {}
            Err(failure) => return Err(failure),
        }
        self.welcome = Arc::new(ServerLoginOutcome {
            began: self.welcome.began,
            account_digest: account.finish().as_ref().to_vec(),
            greeting: MysqlLoginSessionState {
                status: self.status,
                variables,
                set_role,
                account: AccountFingerprint::new(password, &grants),
            },
        });
        Ok(())
    }

    pub(super) async fn run_script(&mut self, script: &[u8]) -> Result<()> {
        const MULTI_STATEMENTS_ON: [u8; 2] = [0, 0];
        const MULTI_STATEMENTS_OFF: [u8; 2] = [1, 0];
        if script.trim_ascii().is_empty() {
            return Ok(());
        }
        let needs_option = !self.has_multi_statements && script.contains(&b';');
        if needs_option {
            self.call(com::SET_OPTION, &MULTI_STATEMENTS_ON).await?;
        }
        self.call(com::QUERY, script).await?;
        if needs_option {
            self.call(com::SET_OPTION, &MULTI_STATEMENTS_OFF).await?;
        }
        Ok(())
    }
}

impl PooledConnection for MysqlServerConnection {
    fn is_alive(&mut self) -> bool {
        self.peer.is_silent()
    }

    fn connections_max(&self) -> usize {
        self.connections_max
    }
}

impl Drop for MysqlServerConnection {
    fn drop(&mut self) {
        // Sending QUIT is safe even during LOAD DATA LOCAL: the server rejects its sequence number, or finds the file truncated.
        self.peer.say_goodbye(&[1, 0, 0, 0, com::QUIT]);
    }
}

impl ProtocolServerConnection for MysqlServerConnection {
    type Cache = ();
    type Greeting = MysqlLoginSessionState;

    fn welcome(&self) -> &Arc<ServerLoginOutcome<MysqlLoginSessionState>> {
        &self.welcome
    }

    /// No query tells an ordinary user whether the account is locked, and a login is cheap.
    async fn is_login_repeatable(&mut self) -> Result<bool> {
        Ok(false)
    }

    fn plain_login(user: &str) -> PoolKey {
        PoolKey {
            user: user.to_owned(),
            database: Vec::new(),
            options: options(CapabilityFlags::CLIENT_MULTI_RESULTS, UTF8MB4),
        }
    }

    async fn connect(
        shared: &ProxyState<Self>,
        address: SocketAddr,
        login: &PoolKey,
        password: &str,
    ) -> Result<Self> {
        let began = Instant::now();
        let mut peer = BufferedConnection::connect(address).await?;
        let greeting = read(&mut peer, LOGIN_BYTES_MAX).await?;
        error_in(&greeting).map_or(Ok(()), Err)?;
        let mut fields = FieldCursor(&greeting);
        let _protocol = fields.byte()?;
        let version = text(fields.string()?);
        let thread_id = fields.u32_le()?;
        let head = fields.bytes(8)?;
        let _capabilities = fields.bytes(19)?;
        let tail = fields.string()?;
        let plugin = if fields.0.starts_with(SHA2) {
            SHA2
        } else {
            NATIVE
        };
        put(&mut peer, &login.options);
        peer.start_tls(shared.host.connector(), address).await?;
        let proof = scramble(plugin, &[head, tail].concat(), password);
        put(
            &mut peer,
            &[
                &login.options,
                login.user.as_bytes(),
                &[0, proof.len() as u8],
                &proof,
                &login.database,
                &[0],
                plugin,
                &[0],
            ]
            .concat(),
        );
        authenticate(&mut peer, password).await?;
        let mut connection = MysqlServerConnection {
            peer,
            thread_id,
            is_mariadb: version.contains("MariaDB"),
            status: StatusFlags::empty(),
            welcome: Arc::new(ServerLoginOutcome {
                began,
                account_digest: Vec::new(),
                greeting: MysqlLoginSessionState {
                    status: StatusFlags::empty(),
                    variables: MysqlSessionVariables::new(),
                    set_role: Vec::new(),
                    account: AccountFingerprint::default(),
                },
            }),
            has_session_state: false,
            has_reports: false,
            scripts: Vec::new(),
            is_used: false,
            database: Vec::new(),
            prepared: MysqlServerStatements::default(),
            has_multi_statements: flags_of(&login.options)?
                .contains(CapabilityFlags::CLIENT_MULTI_STATEMENTS),
            connections_max: 0,
        };
        connection
            .initialize(shared.config().init_query.as_bytes(), password)
            .await?;
        Ok(connection)
    }

    async fn serve(
        shared: &ProxyState<Self>,
        client: &ConnectedClient,
        peer: &mut BufferedConnection,
    ) -> Result<()> {
        tokio::select! {
            ended = super::serve::serve(shared, client, peer) => ended,
            () = client.killed.notified() => Err(SessionError::Killed),
        }
    }

    fn report(peer: &mut BufferedConnection, failure: &SessionError) {
        put_error(peer, failure);
    }
}

/// Authenticates to a server. It may send the cleartext password, which is safe because the server's certificate was verified.
async fn authenticate(peer: &mut BufferedConnection, password: &str) -> Result<()> {
    let clear = [password.as_bytes(), b"\0"].concat();
    loop {
        match &*read(peer, LOGIN_BYTES_MAX).await? {
            [OK, ..] => return Ok(()),
            // `caching_sha2_password` reports a hit (3) or a miss (4) in its authentication cache.
            [1, 3] => {}
            [1, 4] => put(peer, &clear),
            [EOF, switch @ ..] => {
                let mut fields = FieldCursor(switch);
                match fields.string()? {
                    plugin @ (NATIVE | SHA2) => {
                        put(peer, &scramble(plugin, fields.bytes(20)?, password))
                    }
                    b"sha256_password" | super::client_handshake::CLEAR => put(peer, &clear),
                    _ => {
                        return Err(SessionError::Unsupported(
                            "this user's authentication plugin",
                        ));
                    }
                }
            }
            other => {
                return Err(error_in(other).unwrap_or(SessionError::Protocol(
                    "the server's response was not expected",
                )));
            }
        }
    }
}
