//! The records of keys, users, groups, roles and managed policies.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use quorate_base::{AccountId, UnixMillis};
use quorate_control::Record;

/// An administrator's key. Id in the catalog: the access key id.
///
/// Older releases give all permissions to each key of this table, so a limited key is never stored here.
#[derive(Clone, Serialize, Deserialize)]
pub struct AdminAccessKeyRecord {
    /// The secret access key, as it is: signatures are computed from it.
    pub secret: String,
    /// The AWS account that owns the access key.
    pub account: AccountId,
    /// When the access key was created.
    pub created_at: UnixMillis,
}

impl Record for AdminAccessKeyRecord {
    const TABLE: &'static str = "iam/access-key";
    const VERSION: u32 = 1;
}

/// The catalog record of an IAM user, group, role or policy, or a tombstone for a deleted one. Its id is [`EntityKind::key`]. If regions'
/// copies conflict, the later timestamp wins.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct EntityRecord {
    /// The time of the change, and a random number that breaks ties.
    pub(crate) stamp: (UnixMillis, u32),
    pub(crate) entity: Option<Arc<IamEntity>>,
}

impl Record for EntityRecord {
    const TABLE: &'static str = "iam/entity";
    const VERSION: u32 = 1;
}

/// A catalog record that serializes a region's IAM changes. Every change of an IAM entity rewrites it, so two concurrent changes
/// conflict.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct ChangeLockRecord(pub(crate) u32);

impl Record for ChangeLockRecord {
    const TABLE: &'static str = "iam/turn";
    const VERSION: u32 = 1;
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum EntityKind {
    #[default]
    User,
    Group,
    Role,
    Policy,
}

/// The names that the IAM API uses for one kind of entity.
pub(crate) struct EntityKindApiNames {
    pub(crate) noun: &'static str,
    pub(crate) plural: &'static str,
    pub(crate) in_arn: &'static str,
    pub(crate) name: &'static str,
    pub(crate) id: &'static str,
    id_prefix: &'static str,
}

impl EntityKind {
    pub(crate) fn words(self) -> EntityKindApiNames {
        let [noun, plural, in_arn, name, id, id_prefix] = match self {
            EntityKind::User => ["User", "Users", "user", "UserName", "UserId", "AIDA"],
            EntityKind::Group => ["Group", "Groups", "group", "GroupName", "GroupId", "AGPA"],
            EntityKind::Role => ["Role", "Roles", "role", "RoleName", "RoleId", "AROA"],
            EntityKind::Policy => [
                "Policy",
                "Policies",
                "policy",
                "PolicyName",
                "PolicyId",
                "ANPA",
            ],
        };
        EntityKindApiNames {
            noun,
            plural,
            in_arn,
            name,
            id,
            id_prefix,
        }
    }

    /// The catalog id of the IAM entity of this kind and name. Names are case-insensitive.
    pub(crate) fn key(self, name: &str) -> String {
        format!("{}/{}", self.words().in_arn, name.to_ascii_lowercase())
    }
}

/// A user, group, role or managed policy. The fields of the other kinds stay empty.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct IamEntity {
    pub(crate) kind: EntityKind,
    /// The owning account: twelve digits, or `aws`.
    pub(crate) account: String,
    pub(crate) name: String,
    pub(crate) path: String,
    pub(crate) id: String,
    pub(crate) created_at: UnixMillis,
    pub(crate) description: Option<String>,
    pub(crate) tags: BTreeMap<String, String>,
    /// The inline policy documents, by name.
    pub(crate) inline: BTreeMap<String, String>,
    /// The ARNs of the managed policies that are attached to this IAM entity.
    pub(crate) attached: BTreeSet<String>,
    pub(crate) boundary: Option<String>,
    /// The secret that signs this entity's session tokens. No client ever sees it.
    pub(crate) session_secret: String,
    /// The ids of the IAM groups that a user belongs to.
    pub(crate) groups: BTreeSet<String>,
    pub(crate) keys: BTreeMap<String, StoredUserKey>,
    /// A role's trust policy.
    pub(crate) trust: String,
    pub(crate) session_s_max: u64,
    /// A policy's documents, by their numbers.
    pub(crate) versions: BTreeMap<u32, (UnixMillis, String)>,
    pub(crate) default_version: u32,
    pub(crate) last_version: u32,
}

/// A user's access key.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct StoredUserKey {
    pub(crate) secret: String,
    pub(crate) is_active: bool,
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(crate) deactivations: u64,
    pub(crate) created_at: UnixMillis,
}

fn is_zero(count: &u64) -> bool {
    *count == 0
}

impl IamEntity {
    pub(crate) fn new(kind: EntityKind, account: &str, path: &str, name: &str) -> IamEntity {
        IamEntity {
            kind,
            account: account.to_owned(),
            name: name.to_owned(),
            path: path.to_owned(),
            id: generate_id(kind.words().id_prefix, 17),
            created_at: UnixMillis::now(),
            session_secret: generate_key().1,
            session_s_max: 3_600,
            ..IamEntity::default()
        }
    }

    pub(crate) fn arn(&self) -> String {
        format!(
            "arn:aws:iam::{}:{}{}{}",
            self.account,
            self.kind.words().in_arn,
            self.path,
            self.name
        )
    }

    pub(crate) fn add_version(&mut self, document: String, is_default: bool) {
        self.last_version += 1;
        self.versions
            .insert(self.last_version, (UnixMillis::now(), document));
        if is_default {
            self.default_version = self.last_version;
        }
    }

    /// Creates an access key for this user, and returns its id.
    pub(crate) fn add_key(&mut self) -> String {
        let (id, secret) = generate_key();
        self.keys.insert(
            id.clone(),
            StoredUserKey {
                secret,
                is_active: true,
                deactivations: 0,
                created_at: UnixMillis::now(),
            },
        );
        id
    }
}

/// The id and the secret of a new access key, in AWS's form.
#[must_use]
pub fn generate_key() -> (String, String) {
    (
        generate_id("AKIA", 16),
        pick(
            b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/",
            40,
        ),
    )
}

pub(crate) fn generate_id(prefix: &str, length: usize) -> String {
    prefix.to_owned() + &pick(b"ABCDEFGHIJKLMNOPQRSTUVWXYZ234567", length)
}

fn pick(from: &[u8], count: usize) -> String {
    (0..count)
        .map(|_| char::from(from[rand::random_range(0..from.len())]))
        .collect()
}
