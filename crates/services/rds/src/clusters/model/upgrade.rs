//! A DB cluster on its way to another major version.

use serde::{Deserialize, Serialize};

use quorate_base::Epoch;

use crate::model::MajorUpgrade;

/// An upgrade that was asked for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterUpgrade {
    /// The major upgrade's target version, DB cluster parameter group and stage.
    pub major: MajorUpgrade,
    /// The DB parameter group of all members after the upgrade; none if they keep theirs.
    pub member_group: Option<String>,
    /// Whether the upgrade is part of a restore into a later version. It then begins once the cluster has its first DB instance.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_of_restore: bool,
}

/// The state of a cluster's past and current major version upgrades.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterUpgrades {
    /// The upgrade in progress. The settings keep the old version until the data is upgraded.
    pub present: Option<ClusterUpgrade>,
    /// The epoch at which the last major upgrade was committed.
    pub last: Option<Epoch>,
    /// Whether SQL roles and planner statistics still need updating after the last major upgrade.
    pub unfinished: bool,
}

impl ClusterUpgrades {
    /// The upgrade that a restore has yet to finish.
    #[must_use]
    pub fn of_restore(&self) -> Option<&MajorUpgrade> {
        self.present
            .as_ref()
            .filter(|it| it.is_of_restore)
            .map(|it| &it.major)
    }

    /// Whether the cluster has never had a major upgrade.
    #[must_use]
    pub fn is_none(&self) -> bool {
        *self == ClusterUpgrades::default()
    }
}
