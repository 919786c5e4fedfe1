//! The statuses of a cluster, with AWS's words.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A DB cluster's `Status`. The names on the wire are AWS's.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ClusterStatus {
    /// The cluster is being created: its volume's segments are being placed on nodes.
    Creating,
    /// The cluster is available, with no operation in progress.
    Available,
    /// A snapshot is being taken.
    BackingUp,
    /// A change of the cluster's settings is being applied.
    Modifying,
    /// The cluster is being upgraded to another major version.
    Upgrading,
    /// Another member becomes the writer.
    FailingOver,
    /// A replica cluster becomes one that takes writes.
    Promoting,
    /// The master password is being replaced.
    ResettingMasterCredentials,
    /// The cluster is getting another identifier.
    Renaming,
    /// Engines are being stopped on request.
    Stopping,
    /// The cluster was stopped at a user's request.
    Stopped,
    /// Engines are being started on request.
    Starting,
    /// The cluster is being deleted.
    Deleting,
    /// The cluster's restore has failed, so it can only be deleted.
    IncompatibleRestore,
}

impl ClusterStatus {
    /// The status string in AWS's API.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            ClusterStatus::Creating => "creating",
            ClusterStatus::Available => "available",
            ClusterStatus::BackingUp => "backing-up",
            ClusterStatus::Modifying => "modifying",
            ClusterStatus::Upgrading => "upgrading",
            ClusterStatus::FailingOver => "failing-over",
            ClusterStatus::Promoting => "promoting",
            ClusterStatus::ResettingMasterCredentials => "resetting-master-credentials",
            ClusterStatus::Renaming => "renaming",
            ClusterStatus::Stopping => "stopping",
            ClusterStatus::Stopped => "stopped",
            ClusterStatus::Starting => "starting",
            ClusterStatus::Deleting => "deleting",
            ClusterStatus::IncompatibleRestore => "incompatible-restore",
        }
    }
}

impl fmt::Display for ClusterStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}
