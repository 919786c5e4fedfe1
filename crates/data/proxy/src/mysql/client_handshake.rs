//! A client's handshake.

use bytes::BytesMut;
use mysql_common::constants::{CapabilityFlags as Flags, StatusFlags};
use mysql_common::scramble::{scramble_native, scramble_sha256};
use subtle::ConstantTimeEq;

use super::MysqlServerConnection;
use super::packet::{EOF, put, read};
use crate::buffered_connection::{BufferedConnection, LOGIN_BYTES_MAX};
use crate::field_cursor::{FieldCursor, text};
use crate::host_services::ClientAuthMethod;
use crate::pool::PoolKey;
use crate::proxy_state::ProxyState;
use crate::session_error::{Result, SessionError};

pub(super) const NATIVE: &[u8] = b"mysql_native_password";
pub(super) const SHA2: &[u8] = b"caching_sha2_password";
pub(super) const CLEAR: &[u8] = b"mysql_clear_password";
pub(super) const UTF8MB4: u8 = 45;

/// The MySQL capability flags that change the server's behaviour. A server connection is opened with the same ones as its clients.
const BEHAVIOUR: Flags = Flags::CLIENT_FOUND_ROWS
    .union(Flags::CLIENT_LOCAL_FILES)
    .union(Flags::CLIENT_IGNORE_SPACE)
    .union(Flags::CLIENT_INTERACTIVE)
    .union(Flags::CLIENT_MULTI_STATEMENTS)
    .union(Flags::CLIENT_MULTI_RESULTS)
    .union(Flags::CLIENT_PS_MULTI_RESULTS);
/// The MySQL capability flags used with both clients and servers. None changes the format of a response, so packets are relayed
/// unchanged.
pub(super) const BASIC: Flags = Flags::CLIENT_LONG_PASSWORD
    .union(Flags::CLIENT_LONG_FLAG)
    .union(Flags::CLIENT_CONNECT_WITH_DB)
    .union(Flags::CLIENT_PROTOCOL_41)
    .union(Flags::CLIENT_SSL)
    .union(Flags::CLIENT_TRANSACTIONS)
    .union(Flags::CLIENT_SECURE_CONNECTION)
    .union(Flags::CLIENT_PLUGIN_AUTH);

/// Encodes a login's capability flags and collation: the start of the handshake response that the server gets.
pub(super) fn options(flags: Flags, collation: u8) -> Vec<u8> {
    let packet_bytes_max = 1_u32 << 30;
    [
        &(flags & BEHAVIOUR | BASIC).bits().to_le_bytes()[..],
        &packet_bytes_max.to_le_bytes(),
        &[collation],
        &[0; 23],
    ]
    .concat()
}

pub(super) fn flags_of(options: &[u8]) -> Result<Flags> {
    FieldCursor(options).u32_le().map(Flags::from_bits_retain)
}

/// The challenge response with which a MySQL authentication plugin proves a password.
pub(super) fn scramble(plugin: &[u8], nonce: &[u8], password: &str) -> Vec<u8> {
    let proof = if plugin == SHA2 {
        scramble_sha256(nonce, password.as_bytes()).map(Vec::from)
    } else {
        scramble_native(nonce, password.as_bytes()).map(Vec::from)
    };
    proof.unwrap_or_default()
}

/// A client's login request: a handshake response, or a `COM_CHANGE_USER`.
pub(super) struct MysqlLoginRequest {
    pub(super) login: PoolKey,
    plugin: Vec<u8>,
    proof: Vec<u8>,
}

impl MysqlLoginRequest {
    pub(super) fn parse(packet: &[u8]) -> Result<MysqlLoginRequest> {
        let flags = flags_of(packet)?;
        let mut fields = FieldCursor(packet);
        if !flags.contains(Flags::CLIENT_PROTOCOL_41) {
            return Err(SessionError::Unsupported("this version of the protocol"));
        }
        let options = options(flags, fields.bytes(32)?[8]);
        let user = text(fields.string()?);
        let proof = fields.encoded_bytes()?.to_vec();
        let mut optional = |flag| {
            if flags.contains(flag) && !fields.0.is_empty() {
                fields.string().map(Some)
            } else {
                Ok(None)
            }
        };
        let database = optional(Flags::CLIENT_CONNECT_WITH_DB)?
            .unwrap_or_default()
            .to_vec();
        let plugin = optional(Flags::CLIENT_PLUGIN_AUTH)?
            .unwrap_or(NATIVE)
            .to_vec();
        Ok(MysqlLoginRequest {
            login: PoolKey {
                user,
                database,
                options,
            },
            plugin,
            proof,
        })
    }

    pub(super) fn parse_change(argument: &[u8], before: &PoolKey) -> Result<MysqlLoginRequest> {
        let mut fields = FieldCursor(argument);
        let user = text(fields.string()?);
        let proof = fields.encoded_bytes()?.to_vec();
        let database = fields.string()?.to_vec();
        let options = match fields.u16_le().map(u8::try_from) {
            Ok(Ok(collation)) => options(flags_of(&before.options)?, collation),
            _ => before.options.clone(),
        };
        Ok(MysqlLoginRequest {
            login: PoolKey {
                user,
                database,
                options,
            },
            plugin: fields.string().unwrap_or(NATIVE).to_vec(),
            proof,
        })
    }
}

pub(super) struct MysqlHandshake {
    nonce: [u8; 20],
    version: String,
}

impl MysqlHandshake {
    pub(super) fn new(version: String) -> MysqlHandshake {
        MysqlHandshake {
            nonce: std::array::from_fn(|_| rand::random_range(b'%'..=b'~')),
            version,
        }
    }

    /// The authentication plugin to offer. MariaDB's clients may lack `caching_sha2_password`, and MySQL 9's lack
    /// `mysql_native_password`.
    fn plugin(&self) -> &'static [u8] {
        if self.version.contains("MariaDB") {
            NATIVE
        } else {
            SHA2
        }
    }

    pub(super) async fn log_in(
        &self,
        shared: &ProxyState<MysqlServerConnection>,
        peer: &mut BufferedConnection,
        id: u32,
    ) -> Result<PoolKey> {
        let mut flags = BASIC
            | BEHAVIOUR
            | Flags::CLIENT_PLUGIN_AUTH_LENENC_CLIENT_DATA
            | Flags::CLIENT_CONNECT_ATTRS;
        // MariaDB's client libraries recognize a MariaDB server by the absence of the flag `CLIENT_LONG_PASSWORD`.
        flags.set(Flags::CLIENT_LONG_PASSWORD, self.plugin() == SHA2);
        let flags = flags.bits().to_le_bytes();
        let status = StatusFlags::SERVER_STATUS_AUTOCOMMIT.bits().to_le_bytes();
        #[rustfmt::skip]
        let greeting: [&[u8]; 16] = [
            &[10], self.version.as_bytes(), &[0], &id.to_le_bytes(), &self.nonce[..8], &[0], &flags[..2], &[UTF8MB4], &status,
            &flags[2..], &[21], &[0; 10], &self.nonce[8..], &[0], self.plugin(), &[0],
        ];
        put(peer, &greeting.concat());
        let mut response = read(peer, LOGIN_BYTES_MAX).await?;
        if flags_of(&response)?.contains(Flags::CLIENT_SSL) {
            peer.accept_tls(shared.host.acceptor().await).await?;
            response = read(peer, LOGIN_BYTES_MAX).await?;
        }
        self.authenticate(shared, peer, MysqlLoginRequest::parse(&response)?)
            .await
    }

    async fn switch(&self, peer: &mut BufferedConnection, plugin: &[u8]) -> Result<BytesMut> {
        put(peer, &[&[EOF], plugin, &[0], &self.nonce, &[0]].concat());
        read(peer, LOGIN_BYTES_MAX).await
    }

    /// Authenticates a client. The caller sends the final OK packet.
    pub(super) async fn authenticate(
        &self,
        shared: &ProxyState<MysqlServerConnection>,
        peer: &mut BufferedConnection,
        claim: MysqlLoginRequest,
    ) -> Result<PoolKey> {
        let MysqlLoginRequest {
            login,
            mut plugin,
            mut proof,
        } = claim;
        if shared.method(&login.user, peer).await? == ClientAuthMethod::Token {
            shared.check_token(&login.user, &self.switch(peer, CLEAR).await?)?;
            return Ok(login);
        }
        if proof.is_empty() || (plugin != NATIVE && plugin != SHA2) {
            plugin = self.plugin().to_vec();
            proof = self.switch(peer, &plugin).await?.to_vec();
        }
        let check = |password: &str| {
            bool::from(scramble(&plugin, &self.nonce, password).ct_eq(&proof)).then_some(())
        };
        shared.check_password(&login.user, check).await?;
        if plugin == SHA2 {
            let fast_auth_success = [1, 3];
            put(peer, &fast_auth_success);
        }
        Ok(login)
    }
}
