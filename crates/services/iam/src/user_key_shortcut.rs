//! The shortcut behind `quorate keys`, which creates an IAM user, its policy and its access key in one step.

use serde_json::json;

use quorate_base::{AccountId, UnixMillis};
use quorate_policy::{Policy, PolicyDocumentKind as PolicyKind};

use crate::account_snapshot::AccountSnapshot;
use crate::error::{Result, require};
use crate::managed_policies::READS;
use crate::model::{EntityKind, IamEntity, generate_id};

/// The IAM path of users that `quorate keys` creates. Such a user is deleted with its last key.
const PATH: &str = "/quorate-keys/";
const ITEM_WRITES: &[&str] = &[
    "dynamodb:BatchWriteItem",
    "dynamodb:ConditionCheckItem",
    "dynamodb:DeleteItem",
    "dynamodb:PartiQL*",
    "dynamodb:PutItem",
    "dynamodb:UpdateItem",
];

/// The permissions of a new key.
#[derive(Debug, Default)]
pub struct LimitedKeyScope {
    /// Whether the new access key may only read.
    pub is_read_only: bool,
    /// The services that the new access key may call, by the prefixes of their IAM actions, as in `rds`.
    pub services: Vec<String>,
    /// The DynamoDB tables whose items the key may access.
    pub tables: Vec<String>,
}

/// An IAM user's access key.
pub struct IamUserAccessKey {
    /// The access key id.
    pub id: String,
    /// The secret access key.
    pub secret: String,
    /// The name of the IAM user that owns the access key.
    pub user: String,
    /// The AWS account of the IAM user that owns the access key.
    pub account: String,
    /// When the access key was created.
    pub created_at: UnixMillis,
}

impl LimitedKeyScope {
    fn document(&self, account: &AccountId) -> Result<String> {
        let reads = |prefix: &str| {
            Vec::from_iter(
                READS
                    .iter()
                    .flat_map(|list| list.iter().copied())
                    .filter(|action| action.starts_with(prefix)),
            )
        };
        let allow = |actions: &[&str], resources: &[&str]| json!({ "Effect": "Allow", "Action": actions, "Resource": resources });
        let mut statements = Vec::new();
        for service in &self.services {
            let all = format!("{service}:*");
            let actions = if self.is_read_only {
                reads(&format!("{service}:"))
            } else {
                vec![all.as_str()]
            };
            require(
                !actions.is_empty(),
                &format!("{service} has no actions that only read"),
            )?;
            statements.push(allow(&actions, &["*"]));
        }
        for table in &self.tables {
            let is_name = (3..=255).contains(&table.len())
                && table
                    .chars()
                    .all(|c| c.is_ascii_alphanumeric() || "_.-".contains(c));
            require(
                is_name,
                "a table's name has 3 to 255 letters, digits and `_.-`",
            )?;
            let arn = format!("arn:aws:dynamodb:*:{account}:table/{table}");
            let mut actions = reads("dynamodb:");
            actions.extend(ITEM_WRITES.iter().filter(|_| !self.is_read_only));
            statements.push(allow(&actions, &[&arn, &format!("{arn}/*")]));
        }
        if statements.is_empty() {
            statements.push(allow(&reads(""), &["*"]));
        }
        let document = json!({ "Version": "2012-10-17", "Statement": statements }).to_string();
        Policy::parse(&document, PolicyKind::Identity)?;
        Ok(document)
    }
}

fn describe(user: &IamEntity, id: &str) -> IamUserAccessKey {
    let key = &user.keys[id];
    IamUserAccessKey {
        id: id.to_owned(),
        secret: key.secret.clone(),
        user: user.name.clone(),
        account: user.account.clone(),
        created_at: key.created_at,
    }
}

impl AccountSnapshot {
    /// Adds a user with these limits, and gives it a key.
    ///
    /// # Errors
    /// A name is not valid, or is taken.
    pub fn add_limited_key(
        &mut self,
        account: &AccountId,
        name: Option<&str>,
        limits: &LimitedKeyScope,
    ) -> Result<IamUserAccessKey> {
        let name = name.map_or_else(|| generate_id("key-", 8).to_lowercase(), str::to_owned);
        let mut user = IamEntity::new(EntityKind::User, account.as_str(), PATH, &name);
        user.inline
            .insert("limits".into(), limits.document(account)?);
        let id = user.add_key();
        let key = describe(&user, &id);
        self.insert(user)?;
        Ok(key)
    }

    /// The keys of all users.
    #[must_use]
    pub fn user_keys(&self) -> Vec<IamUserAccessKey> {
        self.all()
            .flat_map(|user| user.keys.keys().map(move |id| describe(user, id)))
            .collect()
    }

    /// Deletes an access key. Returns false if no user has it.
    pub fn remove_key(&mut self, id: &str) -> bool {
        let Some(mut user) = self.holder_of(id).cloned() else {
            return false;
        };
        user.keys.remove(id);
        if user.path == PATH && user.keys.is_empty() {
            self.remove(&user);
        } else {
            self.put(user);
        }
        true
    }
}
