//! A connection to a PostgreSQL server.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use bytes::{Bytes, BytesMut};
use postgres_protocol::authentication::md5_hash;
use postgres_protocol::authentication::sasl::{ChannelBinding, ScramSha256};

use super::login_defaults::{NonDefaultSessionSettings, READ_DEFAULTS};
use super::message::{
    SSL_REQUEST, VERSION_3, auth, columns, put, put_error, put_untagged, read, server_error,
};
use super::scram::ScramKeyCache;
use super::session::ServerSessionState;
use super::session_state_report::{ASK_FOR_REPORTS, PostgresSessionStateReport};
use crate::buffered_connection::BufferedConnection;
use crate::client_registry::ConnectedClient;
use crate::field_cursor::{FieldCursor, text};
use crate::pool::{PoolKey, PooledConnection};
use crate::proxy_state::{ProtocolServerConnection, ProxyState};
use crate::server_login_check::ServerLoginOutcome;
use crate::session_error::{Result, SessionError};

/// Gives the digest of `module/session_reports.c` in `data/postgres`, or nothing if the server lacks the module.
const ACCOUNT_DIGEST: &str =
    "COALESCE(pg_catalog.current_setting('quorate.account_digest', true), '')";

const IDENTITY: &str = "(SELECT r.oid || ' ' || d.oid FROM pg_catalog.pg_roles r, pg_catalog.pg_database d \
WHERE rolname = SESSION_USER AND datname = pg_catalog.current_database())";

/// The part of a login's outcome that lasts for the client's session.
#[derive(Clone)]
pub(crate) struct RetainedLoginParameters {
    /// The `ParameterStatus` messages, except that of `application_name`.
    pub(super) parameters: Bytes,
    pub(super) defaults: Arc<NonDefaultSessionSettings>,
    /// The OIDs of the user and the database, whose names others may get.
    pub(super) identity: Bytes,
}

pub(crate) struct PostgresConnection {
    pub(super) peer: BufferedConnection,
    pub(super) state: ServerSessionState,
    pub(super) cancel_key: Bytes,
    welcome: Arc<ServerLoginOutcome<RetainedLoginParameters>>,
    connections_max: usize,
}

impl PostgresConnection {
    /// Runs the init query after a login, and reads what each session begins with.
    async fn initialize(
        mut peer: BufferedConnection,
        init_query: String,
        began: Instant,
    ) -> Result<PostgresConnection> {
        put(
            &mut peer.buffers.output,
            b'Q',
            &[
                init_query.as_bytes(),
                b"\n;",
                b"SELECT pg_catalog.current_setting('max_connections'), ",
                ACCOUNT_DIGEST.as_bytes(),
                b",",
                IDENTITY.as_bytes(),
                b"\0",
            ],
        );
        put(
            &mut peer.buffers.output,
            b'Q',
            &[READ_DEFAULTS.as_bytes(), b"\0"],
        );
        let mut parameters = BytesMut::new();
        let mut defaults = NonDefaultSessionSettings::default();
        let mut cancel_key = Bytes::new();
        let mut last_row = Bytes::new();
        let mut report = None;
        let mut readies = 0;
        // One `ReadyForQuery` message ends the login, and one each query.
        while readies < 3 {
            match read(&mut peer).await? {
                (b'E', body) => return Err(server_error(&body)),
                (b'S', body) if let Some(parsed) = PostgresSessionStateReport::parse(&body) => {
                    report = Some(parsed)
                }
                (b'S', body) if !body.starts_with(b"application_name\0") => {
                    put(&mut parameters, b'S', &[&body])
                }
                (b'K', body) => cancel_key = body,
                (b'D', body) if readies == 2 => defaults.add(&body)?,
                (b'D', body) => last_row = body,
                (b'Z', _) => readies += 1,
                _ => {}
            }
        }
        let [connections_max, account_digest, identity] = columns(&last_row)?;
        Ok(PostgresConnection {
            peer,
            state: ServerSessionState::new(init_query, report),
            cancel_key,
            welcome: Arc::new(ServerLoginOutcome {
                began,
                account_digest: account_digest.to_vec(),
                greeting: RetainedLoginParameters {
                    parameters: parameters.freeze(),
                    defaults: Arc::new(defaults),
                    identity: Bytes::copy_from_slice(identity),
                },
            }),
            connections_max: text(connections_max)
                .parse()
                .map_err(|_| SessionError::Protocol("max_connections is no number"))?,
        })
    }
}

impl PooledConnection for PostgresConnection {
    fn is_alive(&mut self) -> bool {
        self.peer.is_silent()
    }

    fn connections_max(&self) -> usize {
        self.connections_max
    }
}

impl Drop for PostgresConnection {
    fn drop(&mut self) {
        self.peer.say_goodbye(b"X\0\0\0\x04");
    }
}

impl ProtocolServerConnection for PostgresConnection {
    type Cache = ScramKeyCache;
    type Greeting = RetainedLoginParameters;

    fn welcome(&self) -> &Arc<ServerLoginOutcome<RetainedLoginParameters>> {
        &self.welcome
    }

    async fn is_login_repeatable(&mut self) -> Result<bool> {
        if matches!(self.welcome.account_digest[..], [] | [b'!', ..]) {
            return Ok(false);
        }
        put(
            &mut self.peer.buffers.output,
            b'Q',
            &[b"SELECT ", ACCOUNT_DIGEST.as_bytes(), b"\0"],
        );
        // A simple query drops the unnamed statement.
        self.state.has_unnamed = false;
        let mut is_same = false;
        loop {
            match read(&mut self.peer).await? {
                (b'E', body) => return Err(server_error(&body)),
                (b'S', _) => return Err(SessionError::Protocol("a setting has changed")),
                (b'D', body) => is_same = columns(&body)? == [&self.welcome.account_digest[..]],
                (b'Z', _) => return Ok(is_same),
                _ => {}
            }
        }
    }

    fn plain_login(user: &str) -> PoolKey {
        PoolKey {
            user: user.to_owned(),
            database: b"postgres".to_vec(),
            options: Vec::new(),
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
        put_untagged(&mut peer.buffers.output, &[&SSL_REQUEST.to_be_bytes()]);
        if *peer.read_exact(1).await? != *b"S" {
            return Err(std::io::Error::other("the server refuses TLS").into());
        }
        peer.start_tls(shared.host.connector(), address).await?;
        put_untagged(
            &mut peer.buffers.output,
            &[
                &VERSION_3.to_be_bytes(),
                b"user\0",
                login.user.as_bytes(),
                b"\0database\0",
                &login.database,
                b"\0",
                &login.options,
                ASK_FOR_REPORTS,
                b"\0",
            ],
        );
        authenticate(&mut peer, &login.user, password.as_bytes()).await?;
        PostgresConnection::initialize(peer, shared.config().init_query.clone(), began).await
    }

    async fn serve(
        shared: &ProxyState<Self>,
        client: &ConnectedClient,
        peer: &mut BufferedConnection,
    ) -> Result<()> {
        super::serve::serve(shared, client, peer).await
    }

    fn report(peer: &mut BufferedConnection, failure: &SessionError) {
        put_error(&mut peer.buffers.output, "FATAL", failure);
    }
}

async fn authenticate(peer: &mut BufferedConnection, user: &str, password: &[u8]) -> Result<()> {
    let mut scram = ScramSha256::new(password, ChannelBinding::unsupported());
    loop {
        let (tag, body) = read(peer).await?;
        let mut fields = FieldCursor(&body);
        let output = &mut peer.buffers.output;
        match (tag, fields.u32_be()?) {
            (b'E', _) => return Err(server_error(&body)),
            (b'N', _) => {}
            (b'R', auth::OK) => return Ok(()),
            (b'R', auth::CLEARTEXT) => put(output, b'p', &[password, b"\0"]),
            (b'R', auth::MD5) => put(
                output,
                b'p',
                &[
                    md5_hash(user.as_bytes(), password, fields.array()?).as_bytes(),
                    b"\0",
                ],
            ),
            (b'R', auth::SASL) => put(
                output,
                b'p',
                &[
                    b"SCRAM-SHA-256\0",
                    &(scram.message().len() as u32).to_be_bytes(),
                    scram.message(),
                ],
            ),
            (b'R', auth::SASL_CONTINUE) => {
                scram.update(fields.0)?;
                put(output, b'p', &[scram.message()]);
            }
            (b'R', auth::SASL_FINAL) => scram.finish(fields.0)?,
            _ => {
                return Err(SessionError::Unsupported(
                    "the server's authentication method",
                ));
            }
        }
    }
}
