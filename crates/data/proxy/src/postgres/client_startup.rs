//! The DB proxy's handling of a PostgreSQL client's first messages: TLS, cancel requests, startup parameters and the password.

use std::collections::BTreeMap;

use bytes::{BufMut, Bytes, BytesMut};
use postgres_protocol::authentication::md5_hash;
use subtle::ConstantTimeEq;

use super::PostgresConnection;
use super::message::{
    self, CANCEL_REQUEST, GSS_REQUEST, SSL_REQUEST, VERSION_3, auth, put, put_untagged,
};
use super::scram::ScramExchange;
use crate::buffered_connection::BufferedConnection;
use crate::field_cursor::{FieldCursor, text};
use crate::host_services::ClientAuthMethod;
use crate::pool::PoolKey;
use crate::proxy_state::ProxyState;
use crate::session_error::{Result, SessionError};

/// Maximum size of a startup packet, as in PostgreSQL.
const STARTUP_BYTES_MAX: usize = 10_000;
const TLS_HANDSHAKE: u8 = 0x16;

pub(super) struct AuthenticatedClientLogin {
    pub(super) login: PoolKey,
    /// The client's `application_name`. It is not part of the pooling key, because many clients put their host or PID in it.
    pub(super) application: String,
}

/// Handles a client's startup and authentication. None if the client only sent a cancel request.
pub(super) async fn log_in(
    shared: &ProxyState<PostgresConnection>,
    peer: &mut BufferedConnection,
) -> Result<Option<AuthenticatedClientLogin>> {
    peer.fill().await?;
    if peer.buffers.input.first() == Some(&TLS_HANDSHAKE) {
        peer.accept_tls(shared.host.acceptor().await).await?;
    }
    loop {
        let length = FieldCursor(&peer.read_exact(4).await?).u32_be()? as usize;
        if !(8..=STARTUP_BYTES_MAX).contains(&length) {
            return Err(SessionError::Protocol("this is not PostgreSQL's protocol"));
        }
        let body = peer.read_exact(length - 4).await?;
        let mut fields = FieldCursor(&body);
        match fields.u32_be()? {
            SSL_REQUEST if !peer.is_encrypted => {
                peer.buffers.output.put_u8(b'S');
                peer.accept_tls(shared.host.acceptor().await).await?;
            }
            GSS_REQUEST => peer.buffers.output.put_u8(b'N'),
            CANCEL_REQUEST => {
                cancel(shared, fields.u32_be()?, fields.u32_be()?).await;
                // Close TLS properly: libpq treats a missing close_notify alert as a failure.
                peer.close().await?;
                return Ok(None);
            }
            version => {
                let startup = parse_startup(version, fields, &mut peer.buffers.output)?;
                authenticate(shared, peer, &startup.login.user).await?;
                return Ok(Some(startup));
            }
        }
    }
}

async fn cancel(shared: &ProxyState<PostgresConnection>, id: u32, secret: u32) {
    if let Some(client) = shared
        .clients
        .find(id)
        .filter(|client| client.secret == secret)
        && let Some((server, key)) = client.cancel()
    {
        let mut request = BytesMut::new();
        put_untagged(&mut request, &[&CANCEL_REQUEST.to_be_bytes(), &key]);
        shared
            .host
            .cancel(client.role, server, request.into())
            .await;
    }
}

pub(super) fn parse_startup(
    version: u32,
    mut fields: FieldCursor<'_>,
    output: &mut BytesMut,
) -> Result<AuthenticatedClientLogin> {
    if version >> 16 != 3 {
        return Err(SessionError::Unsupported("this version of the protocol"));
    }
    let mut parameters = BTreeMap::new();
    let mut extensions = Vec::new();
    while let name @ [_, ..] = fields.string()? {
        let value = fields.string()?;
        if name.starts_with(b"_pq_.") {
            extensions.push([name, b"\0"].concat());
        } else {
            parameters.insert(name, value);
        }
    }
    if version != VERSION_3 || !extensions.is_empty() {
        put(
            output,
            b'v',
            &[
                &VERSION_3.to_be_bytes(),
                &(extensions.len() as u32).to_be_bytes(),
                &extensions.concat(),
            ],
        );
    }
    let mut take = |name: &'static str| parameters.remove(name.as_bytes()).unwrap_or_default();
    if !matches!(take("replication"), b"" | b"0" | b"false" | b"off" | b"no") {
        return Err(SessionError::Unsupported("replication connections"));
    }
    let user = text(take("user"));
    let database = take("database").to_vec();
    let application = text(take("application_name"));
    let options = parameters
        .into_iter()
        .flat_map(|(name, value)| [name, b"\0", value, b"\0"].concat())
        .collect();
    Ok(AuthenticatedClientLogin {
        login: PoolKey {
            user,
            database,
            options,
        },
        application,
    })
}

async fn challenge(peer: &mut BufferedConnection, code: u32, data: &[u8]) -> Result<Bytes> {
    put(&mut peer.buffers.output, b'R', &[&code.to_be_bytes(), data]);
    match message::read(peer).await? {
        (b'p', response) => Ok(response),
        _ => Err(SessionError::Protocol("a password was expected")),
    }
}

async fn authenticate(
    shared: &ProxyState<PostgresConnection>,
    peer: &mut BufferedConnection,
    user: &str,
) -> Result<()> {
    match shared.method(user, peer).await? {
        ClientAuthMethod::Token => {
            shared.check_token(user, &challenge(peer, auth::CLEARTEXT, b"").await?)?
        }
        ClientAuthMethod::Md5 => {
            let salt: [u8; 4] = rand::random();
            let response = challenge(peer, auth::MD5, &salt).await?;
            let given = FieldCursor(&response).string()?;
            let check = |password: &str| {
                bool::from(
                    md5_hash(user.as_bytes(), password.as_bytes(), salt)
                        .as_bytes()
                        .ct_eq(given),
                )
                .then_some(())
            };
            shared.check_password(user, check).await?;
        }
        ClientAuthMethod::Default => {
            let first = challenge(peer, auth::SASL, b"SCRAM-SHA-256\0\0").await?;
            let mut fields = FieldCursor(&first);
            let keys = &shared.cache;
            let _mechanism = fields.string()?;
            let _length = fields.u32_be()?;
            let exchange = ScramExchange::begin(keys, &text(fields.0))?;
            let last =
                text(&challenge(peer, auth::SASL_CONTINUE, exchange.challenge.as_bytes()).await?);
            let signature = shared
                .check_password(user, |password| {
                    exchange.finish(&keys.salted(user, password), &last)
                })
                .await?;
            put(
                &mut peer.buffers.output,
                b'R',
                &[&auth::SASL_FINAL.to_be_bytes(), signature.as_bytes()],
            );
        }
    }
    put(&mut peer.buffers.output, b'R', &[&auth::OK.to_be_bytes()]);
    Ok(())
}
