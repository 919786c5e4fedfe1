//! The login server (the desk), at which engines verify users' IAM tokens.
//!
//! ```text
//!   client ──TLS──► engine ──bind: user, member, token──► LdapLoginServer ──► the node's token verifier
//! ```
//!
//! PostgreSQL can check a clear-text password against a directory by itself (`ldap` in `pg_hba.conf`), so the login server speaks
//! LDAP, with binds only; MariaDB's plugin asks in the same way. It listens on loopback, and answers only processes of the
//! engines' account or root. No engine outlives its node, so the port that an engine was given stays valid for as long as the
//! engine runs.
//!
//! Owns the request format and the check of callers. Must not know what a token is.

use std::collections::BTreeSet;

mod ldap_bind;
mod login_server;
mod peer_uid;

pub use login_server::{LdapLoginServer, LoginAuthorizer, TokenLoginRequest};

/// How a database server handles logins with IAM authentication tokens.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum TokenLoginMode {
    /// Token logins are disabled: every user has a password.
    #[default]
    Off,
    /// Token logins are enabled, but the engine cannot verify tokens, so it refuses those users.
    Refused,
    /// The database server verifies IAM tokens by querying this node's LDAP login server.
    Delegated {
        /// The address of the node's LDAP server that verifies IAM tokens.
        login_server: LoginServerAddress,
        /// Users who keep passwords though they are members of the IAM role `rds_iam`: see `keep_password_users`.
        password_users: BTreeSet<String>,
    },
}

/// How one database server reaches its node's LDAP server, which verifies IAM tokens.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LoginServerAddress {
    /// The port, on loopback.
    pub port: u16,
    /// The name by which the database server identifies itself in token checks: letters, digits and hyphens.
    pub member: String,
}

/// The prefix of the user in the LDAP bind name (DN) that an engine sends.
pub const BEFORE_USER: &str = "uid=";
/// The separator between the user and the database server's name in the LDAP bind name (DN).
pub const BEFORE_MEMBER: &str = ",ou=";
