//! Users and user groups: who may do what in the caches that name them.

use serde::{Deserialize, Serialize};

use quorate_control::Record;

use crate::model::{CacheEngine, Tag, TokenHash};

/// A user. Id in the catalog: its user id, in lower case. The user `default` is built in, and not stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct User {
    /// The name that clients give to AUTH.
    pub name: String,
    /// The cache engine that this ElastiCache user is for.
    pub engine: CacheEngine,
    /// As in `on ~app:* +@read`.
    pub access_string: String,
    /// The hashes of the user's passwords, at most two. Empty if the user logs in without a password.
    pub passwords: Vec<TokenHash>,
    /// Whether the user logs in without a password.
    pub no_password: bool,
    /// Whether it logs in with IAM tokens. It has no passwords then.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub by_iam: bool,
    /// `Status`.
    pub status: UserStatus,
    /// Tags.
    pub tags: Vec<Tag>,
}

/// A user group. Id in the catalog: its id, in lower case.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserGroup {
    /// The cache engine that this user group is for.
    pub engine: CacheEngine,
    /// User ids; one of them has the name `default`.
    pub users: Vec<String>,
    /// `Status`.
    pub status: UserStatus,
    /// Tags.
    pub tags: Vec<Tag>,
}

/// `Status` of users and user groups.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum UserStatus {
    /// The user or user group is in effect.
    Active,
    /// A change has not reached all cache servers yet.
    Modifying,
    /// Being deleted.
    Deleting,
}

impl Record for User {
    const TABLE: &'static str = "elasticache/user";
    const VERSION: u32 = 1;
}

impl Record for UserGroup {
    const TABLE: &'static str = "elasticache/user-group";
    const VERSION: u32 = 1;
}
