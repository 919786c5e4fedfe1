//! Cache parameter groups.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use quorate_base::Revision;
use quorate_control::Record;

use crate::model::Tag;

/// A cache parameter group. Id in the catalog: its name in lower case. The groups `default.*` are not stored: they have
/// no settings of their own.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ParameterGroup {
    /// The parameter group's family, as in `redis7`.
    pub family: String,
    /// The user's description of the parameter group.
    pub description: String,
    /// The values that users set, by parameter name.
    pub settings: BTreeMap<String, String>,
    /// The parameter group's tags.
    pub tags: Vec<Tag>,
}

/// The status of applying a parameter group to one member's engine.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppliedParameterStatus {
    /// The [`settings_digest`] of the settings that the engine was last given.
    pub digest: String,
    /// Whether a setting takes effect only at the engine's next start.
    pub pending_reboot: bool,
    /// Whether the engine refuses a setting.
    pub has_failed: bool,
    /// The settings that are not passed to the engine, with the reasons.
    pub without_effect: BTreeMap<String, String>,
    /// The newest catalog revision among the users and the user group that the server has loaded; none without a user group.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub users: Option<Revision>,
    /// The TLS mode of the proxy (front) before the engine. None without a front: the engine then listens as it was started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub front: Option<crate::model::TransitEncryption>,
    /// The version of a serverless cache's settings that the server has applied.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub generation: Option<u64>,
}

impl AppliedParameterStatus {
    /// Whether this is the state of an engine whose parameter group sets nothing.
    #[must_use]
    pub fn is_default(&self) -> bool {
        *self == AppliedParameterStatus::default()
    }

    /// The cache node's `ParameterApplyStatus`. `wanted` is the digest of its parameter group's current settings.
    #[must_use]
    pub fn status(&self, wanted: &str) -> &'static str {
        match self {
            _ if self.digest != wanted => "applying",
            _ if self.pending_reboot => "pending-reboot",
            _ if self.has_failed => "failed-to-apply",
            _ => "in-sync",
        }
    }
}

/// A digest of a group's settings; empty if there are none.
#[must_use]
pub fn settings_digest(settings: &BTreeMap<String, String>) -> String {
    if settings.is_empty() {
        return String::new();
    }
    let text = serde_json::to_vec(settings).expect("settings are texts");
    hex::encode(&Sha256::digest(text)[..16])
}

impl Record for ParameterGroup {
    const TABLE: &'static str = "elasticache/parameter-group";
    const VERSION: u32 = 1;
}
