//! A DB instance on its way to another major version.

use serde::{Deserialize, Serialize};

/// A DB instance's major version upgrade that is in progress. The instance's settings keep the old version until its data has been
/// converted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MajorUpgrade {
    /// The target `EngineVersion`.
    pub to: String,
    /// The version reported to users in place of the target version.
    #[serde(rename = "told")]
    pub reported: Option<String>,
    /// The DB parameter group after the upgrade.
    pub parameter_group: String,
    /// The upgrade's stage.
    pub stage: MajorUpgradeStage,
}

/// The stage of a major version upgrade. The old version serves in all stages but the last.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum MajorUpgradeStage {
    /// The primary's agent checks whether the data can be upgraded.
    Checking,
    /// The data has passed the compatibility check.
    Checked,
    /// The pre-upgrade snapshot with this identifier is being taken.
    Saving(String),
    /// The primary's agent is converting the data to the new major version.
    Changing,
}

impl MajorUpgrade {
    /// Creates an upgrade in its first stage.
    #[must_use]
    pub fn new(to: String, reported: Option<String>, parameter_group: String) -> MajorUpgrade {
        MajorUpgrade {
            to,
            reported,
            parameter_group,
            stage: MajorUpgradeStage::Checking,
        }
    }
}
