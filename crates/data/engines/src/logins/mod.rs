//! Where engines ask whether a user may come in with a token.
//!
//! ```text
//!   client ──TLS──► engine ──bind: user, member, token──► LoginDesk ──► the judge of this node
//! ```
//!
//! PostgreSQL can ask a directory about a clear-text password by itself (`ldap` in `pg_hba.conf`), so the desk answers like
//! one that knows nothing but binds; MariaDB's plugin asks in the same way. The desk listens on loopback, and answers only
//! processes of the engines' account or root. No engine outlives its node, so the port that an engine was given stays the
//! desk's for as long as the engine runs.
//!
//! Owns the questions' form and who may ask. Must not know what a token is.

use std::collections::BTreeSet;

mod bind;
mod desk;
mod peer;

pub use desk::{Authorizer, LoginDesk, LoginQuestion};

/// How a server treats users that come in with tokens.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum TokenLogins {
    /// There are none: every user has a password.
    #[default]
    Off,
    /// They are asked for, and the server's program cannot ask: such users are refused.
    Refused,
    /// The server asks this node's desk.
    Asked {
        /// Where.
        desk: DeskAddress,
        /// Those that have passwords though they are members of the role: see `keep_password_users`.
        password_users: BTreeSet<String>,
    },
}

/// How one member asks its node's desk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeskAddress {
    /// The port, on loopback.
    pub port: u16,
    /// By what the desk knows the member: letters, digits and hyphens.
    pub member: String,
}

/// The prefix of the user in the name that an engine asks about.
pub const BEFORE_USER: &str = "uid=";
/// The separator between the user and the member in that name.
pub const BEFORE_MEMBER: &str = ",ou=";
