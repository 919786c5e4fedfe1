//! The catalog records of an Aurora cluster's major version upgrades.

use serde::{Deserialize, Serialize};

use quorate_base::Epoch;

use crate::model::MajorUpgrade;

/// A requested major version upgrade of an Aurora cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterMajorUpgrade {
    /// The major upgrade's target version, DB cluster parameter group and stage.
    pub major: MajorUpgrade,
    /// The DB parameter group of all of the cluster's instances after the upgrade; none if they keep their groups.
    pub member_group: Option<String>,
    /// Whether the upgrade is part of a restore into a later version. It then begins once the cluster has its first DB instance.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_of_restore: bool,
}

/// The state of a cluster's past and current major version upgrades.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterUpgradeHistory {
    /// The major upgrade in progress. The cluster's settings keep the old engine version until its data is upgraded.
    pub present: Option<ClusterMajorUpgrade>,
    /// The cluster's epoch at which its last major upgrade was committed.
    pub last: Option<Epoch>,
    /// Whether SQL roles and planner statistics still need updating after the last major upgrade.
    pub unfinished: bool,
}

impl ClusterUpgradeHistory {
    /// The unfinished major upgrade, if it is part of a restore into a later engine version.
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
        *self == ClusterUpgradeHistory::default()
    }
}
