//! The observed state of an instance's storage, and of its autoscaling.

use serde::{Deserialize, Serialize};

use quorate_base::UnixMillis;

/// An instance's storage beside its settings.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StorageState {
    /// Whether `AllocatedStorage` is a limit. It becomes one once it is known to hold what the instance began with, or what an
    /// earlier version let it take.
    pub is_limit: bool,
    /// Whether logs count against the limit. They do once it is known to hold those that an earlier version let the instance keep.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub counts_logs: bool,
    /// Since when little is free.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub low_since: Option<UnixMillis>,
    /// When the storage last grew.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub grown_at: Option<UnixMillis>,
    /// Why it does not grow by itself though little is free, as users were told.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub growth_refused: Option<String>,
}

impl StorageState {
    /// That of an instance that begins empty.
    #[must_use]
    pub fn of_new() -> StorageState {
        StorageState {
            is_limit: true,
            counts_logs: true,
            ..StorageState::default()
        }
    }

    /// Whether nothing is known of it.
    #[must_use]
    pub fn is_unseen(&self) -> bool {
        *self == StorageState::default()
    }
}
