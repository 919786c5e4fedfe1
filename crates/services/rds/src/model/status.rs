//! The statuses of an instance, with AWS's words.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The status of a DB instance: the API's `DBInstanceStatus`. Responses use AWS's names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum InstanceStatus {
    /// The instance's primary and standby are being placed on nodes and initialized.
    Creating,
    /// The instance serves clients, and no operation is in progress.
    Available,
    /// A change of the instance's settings is being applied.
    Modifying,
    /// The instance is rebooting, with or without a failover.
    Rebooting,
    /// The master password is being replaced.
    ResettingMasterCredentials,
    /// The instance is getting another identifier.
    Renaming,
    /// The instance is being upgraded to another engine version.
    Upgrading,
    /// Engines are being stopped on request.
    Stopping,
    /// The instance is stopped at a user's request.
    Stopped,
    /// The stopped instance's engines are being started at a user's request.
    Starting,
    /// The instance and its data are being deleted.
    Deleting,
    /// No space is left where the primary's data lies.
    StorageFull,
    /// The engine does not start with the parameters that were set.
    IncompatibleParameters,
    /// The instance has failed, and Quorate cannot recover it without an operator. Its events say why.
    Failed,
}

impl InstanceStatus {
    /// The status string in AWS's API.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            InstanceStatus::Creating => "creating",
            InstanceStatus::Available => "available",
            InstanceStatus::Modifying => "modifying",
            InstanceStatus::Rebooting => "rebooting",
            InstanceStatus::ResettingMasterCredentials => "resetting-master-credentials",
            InstanceStatus::Renaming => "renaming",
            InstanceStatus::Upgrading => "upgrading",
            InstanceStatus::Stopping => "stopping",
            InstanceStatus::Stopped => "stopped",
            InstanceStatus::Starting => "starting",
            InstanceStatus::Deleting => "deleting",
            InstanceStatus::StorageFull => "storage-full",
            InstanceStatus::IncompatibleParameters => "incompatible-parameters",
            InstanceStatus::Failed => "failed",
        }
    }
}

impl fmt::Display for InstanceStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}
