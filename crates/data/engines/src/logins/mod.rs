//! The login server (the desk), at which engines verify users' IAM tokens.
//!
//! ```text
//!   client ──TLS──► engine ──bind: user, member, token──► LoginDesk ──► the node's token verifier
//! ```
//!
//! PostgreSQL can check a clear-text password against a directory by itself (`ldap` in `pg_hba.conf`), so the login server speaks
//! LDAP, with binds only; MariaDB's plugin asks in the same way. It listens on loopback, and answers only processes of the
//! engines' account or root. No engine outlives its node, so the port that an engine was given stays valid for as long as the
//! engine runs.
//!
//! Owns the request format and the check of callers. Must not know what a token is.

use std::collections::BTreeSet;

mod bind;
mod desk;
mod peer;

pub use desk::{Authorizer, LoginDesk, LoginQuestion};

/// How a server handles token logins.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum TokenLogins {
    /// Token logins are disabled: every user has a password.
    #[default]
    Off,
    /// Token logins are enabled, but the engine cannot verify tokens, so it refuses those users.
    Refused,
    /// The server verifies tokens at this node's login server.
    Asked {
        /// The login server's address.
        desk: DeskAddress,
        /// Users who keep passwords though they are members of the IAM role `rds_iam`: see `keep_password_users`.
        password_users: BTreeSet<String>,
    },
}

/// How one member reaches its node's login server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeskAddress {
    /// The port, on loopback.
    pub port: u16,
    /// The member's name at the login server: letters, digits and hyphens.
    pub member: String,
}

/// The prefix of the user in the LDAP bind name (DN) that an engine sends.
pub const BEFORE_USER: &str = "uid=";
/// The separator between the user and the database member in the LDAP bind name (DN).
pub const BEFORE_MEMBER: &str = ",ou=";
