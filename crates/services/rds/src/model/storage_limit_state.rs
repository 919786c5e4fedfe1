//! The observed state of an instance's storage, and of its autoscaling.

use serde::{Deserialize, Serialize};

use quorate_base::UnixMillis;

/// The observed state of an instance's storage limit and autoscaling.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StorageLimitState {
    /// Whether `AllocatedStorage` is enforced. Enforcement begins once the allocation is known to fit the existing data, which a
    /// restore or an earlier release may have left larger.
    pub is_limit: bool,
    /// Whether logs count against the storage limit. That begins once the limit is known to fit the logs that an earlier release
    /// let accumulate.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub counts_logs: bool,
    /// Since when free storage has been low.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub low_since: Option<UnixMillis>,
    /// When the storage last grew.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub grown_at: Option<UnixMillis>,
    /// Why storage autoscaling is not possible although space is low, as reported to users.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub growth_refused: Option<String>,
}

impl StorageLimitState {
    /// The storage state of a new, empty instance.
    #[must_use]
    pub fn of_new() -> StorageLimitState {
        StorageLimitState {
            is_limit: true,
            counts_logs: true,
            ..StorageLimitState::default()
        }
    }

    /// Whether the storage has never been observed.
    #[must_use]
    pub fn is_unseen(&self) -> bool {
        *self == StorageLimitState::default()
    }
}
