//! Lock records mark KMS keys that are not enabled. They are the only fact that other services learn of a key
//! (`docs/design/security.md`).
//!
//! Invariant: a key has a lock exactly while it is not enabled. The lock outlives a deleted key, which would otherwise look like a
//! key that Quorate never had. Such foreign keys lock nothing.

use std::fmt;

use serde::{Deserialize, Serialize};

use quorate_base::UnixMillis;
use quorate_control::{CatalogError, Record, StoredRecord, Txn, View};

use crate::key::{KeyState, KmsKey};
use crate::key_identifiers::{KeyScopedRecord, find};

/// The error message for a key that is not enabled. Other regions match this text, so it must not change.
const LOCKED: &str = "The KMS key is not accessible: ";

/// The catalog record that marks a KMS key as unusable. Id in the catalog: the key's id.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnusableKeyRecord {
    /// The key's ARN.
    pub arn: String,
    /// Why the KMS key is unusable.
    pub cause: UnusableKeyCause,
    /// When the key stopped being enabled.
    pub since: UnixMillis,
}

/// Why a KMS key cannot be used.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum UnusableKeyCause {
    /// The key is disabled, until `EnableKey`.
    Disabled,
    /// The key is pending deletion, until `CancelKeyDeletion` and `EnableKey`.
    PendingDeletion,
    /// The key is permanently deleted.
    Deleted,
}

impl Record for UnusableKeyRecord {
    const TABLE: &'static str = "kms/lock";
    const VERSION: u32 = 1;
}

impl KeyScopedRecord for UnusableKeyRecord {
    fn key_arn(&self) -> &str {
        &self.arn
    }
}

impl UnusableKeyRecord {
    /// The record that marks a KMS key as unusable, if any. `key` may be any of the key's names.
    ///
    /// # Errors
    /// When a record cannot be read.
    pub fn of(view: &View, key: Option<&str>) -> Result<Option<UnusableKeyRecord>, CatalogError> {
        let Some(key) = key else { return Ok(None) };
        Ok(find(view, key)?.map(|stored| stored.record))
    }

    /// The error code with which KMS refuses to use this key.
    #[must_use]
    pub fn code(&self) -> &'static str {
        match self.cause {
            UnusableKeyCause::Disabled => "DisabledException",
            UnusableKeyCause::PendingDeletion => "KMSInvalidStateException",
            UnusableKeyCause::Deleted => "NotFoundException",
        }
    }
}

impl fmt::Display for UnusableKeyRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.cause {
            UnusableKeyCause::Disabled => write!(f, "{} is disabled.", self.arn),
            UnusableKeyCause::PendingDeletion => write!(f, "{} is pending deletion.", self.arn),
            UnusableKeyCause::Deleted => write!(f, "Key '{}' does not exist.", self.arn),
        }
    }
}

/// The error that another service gets when it cannot use a KMS key.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeyUseError {
    /// The KMS key is not enabled.
    #[error("{LOCKED}{0}")]
    Locked(UnusableKeyRecord),
    /// The KMS key's state could not be read from the catalog.
    #[error(transparent)]
    Catalog(#[from] CatalogError),
}

impl KeyUseError {
    /// Whether another region's error is a [`KeyUseError::Locked`]. Errors cross links as text.
    #[must_use]
    pub fn is_lock(message: &str) -> bool {
        message.starts_with(LOCKED)
    }
}

/// Refuses a resource whose KMS key is not enabled.
///
/// # Errors
/// As [`KeyUseError`].
pub fn require_usable(view: &View, key: Option<&str>) -> Result<(), KeyUseError> {
    UnusableKeyRecord::of(view, key)?.map_or(Ok(()), |lock| Err(KeyUseError::Locked(lock)))
}

/// The name that a resource stores for a KMS key. For a key in this region it is the ARN, so that an alias may later move to
/// another key. An unknown name stays as it is.
///
/// # Errors
/// As [`KeyUseError`].
pub fn bind(view: &View, name: &str) -> Result<String, KeyUseError> {
    require_usable(view, Some(name))?;
    Ok(find::<KmsKey>(view, name)?.map_or_else(|| name.to_owned(), |key| key.record.arn))
}

/// Replaces a KMS key's record, or deletes it if `after` is none. Also updates the lock record that marks the key as unusable.
pub(crate) fn write_key(
    view: &View,
    before: &StoredRecord<KmsKey>,
    after: Option<&KmsKey>,
    now: UnixMillis,
) -> Result<Txn, CatalogError> {
    let txn = match after {
        Some(key) => Txn::new().replace(before, key),
        None => Txn::new().remove(before),
    };
    let cause = match after.map(|key| key.state) {
        Some(KeyState::Enabled) => return Ok(txn.discard::<UnusableKeyRecord>(&before.id)),
        Some(KeyState::Disabled) => UnusableKeyCause::Disabled,
        Some(KeyState::PendingDeletion(_)) => UnusableKeyCause::PendingDeletion,
        None => UnusableKeyCause::Deleted,
    };
    let since = view
        .read::<UnusableKeyRecord>(&before.id)?
        .map_or(now, |lock| lock.record.since);
    Ok(txn.put(
        &before.id,
        &UnusableKeyRecord {
            arn: before.record.arn.clone(),
            cause,
            since,
        },
    ))
}
