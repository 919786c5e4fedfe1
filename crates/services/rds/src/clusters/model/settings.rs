//! The settings that a user chose for a cluster.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use quorate_base::ZoneName;
use quorate_control::EndpointAddress;

use crate::clusters::model::{ClusterMajorUpgrade, ServerlessScaling};
use crate::model::{PasswordVerifier, StoredOptions};

/// A cluster's settings in effect. Pending changes are in `PendingClusterChanges`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterSettings {
    /// The cluster's engine: `aurora-postgresql` or `aurora-mysql`.
    pub engine: String,
    /// The engine version, as in `15.18` or `8.0.mysql_aurora.3.mariadb.10.11.19`. It names a server version that hosts have
    /// installed.
    pub engine_version: String,
    /// The requested version, if `engine_version` substitutes for it. The API reports this one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version_asked: Option<String>,
    /// The master user's name.
    pub master_username: String,
    /// The hash that the engine checks the master password against. The password itself is kept nowhere.
    pub master_verifier: PasswordVerifier,
    /// The database made at creation, if any.
    pub database_name: Option<String>,
    /// The port that was asked for; the endpoints' own ports stand in the endpoint table.
    pub port_asked: u16,
    /// Name of the DB cluster parameter group.
    pub parameter_group: String,
    /// The name of the cluster's DB subnet group.
    pub subnet_group: String,
    /// `AvailabilityZones` as requested, or all of the region's zones if the request named none.
    pub zones: Vec<ZoneName>,
    /// `BackupRetentionPeriod`, days.
    pub backup_retention_days: u32,
    /// `PreferredBackupWindow`, as in `04:00-04:30`.
    pub backup_window: String,
    /// `PreferredMaintenanceWindow`, as in `sun:05:00-sun:05:30`.
    pub maintenance_window: String,
    /// `StorageEncrypted`: recorded as asked.
    pub storage_encrypted: bool,
    /// The cluster's `StorageType`: `aurora`, or `aurora-iopt1` if the user requested that.
    pub storage_type: String,
    /// Whether the cluster's snapshots get its tags, `CopyTagsToSnapshot`.
    pub copy_tags_to_snapshot: bool,
    /// `DeletionProtection`.
    pub deletion_protection: bool,
    /// `EnableIAMDatabaseAuthentication`: whether users can log in with IAM tokens.
    pub iam_authentication: bool,
    /// `VpcSecurityGroupIds`.
    pub security_groups: Vec<String>,
    /// The secret that has the master password, where RDS made it.
    #[serde(default)]
    pub master_secret: Option<String>,
    /// `EnableHttpEndpoint`: whether the Data API serves it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub http_endpoint: bool,
    /// Whether the engine gets the Aurora parameter defaults that earlier Quorate releases lacked. Replicas and restores inherit
    /// this from their source.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_later_defaults: bool,
    /// Whether `rds.force_ssl` has Aurora's default. Clusters from before that keep refusing connections without TLS.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_aurora_tls_default: bool,
    /// The capacity range of its serverless members.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scaling: Option<ServerlessScaling>,
    /// The cluster's settings that are stored and reported, but have no effect.
    #[serde(default)]
    pub recorded: StoredOptions,
}

impl ClusterSettings {
    /// The engine's version as users are told it.
    #[must_use]
    pub fn reported_version(&self) -> &str {
        self.version_asked.as_ref().unwrap_or(&self.engine_version)
    }
}

/// Changes that were accepted and are not in force. A port or a password never waits for the maintenance window.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingClusterChanges {
    /// Whether the controller applies the pending changes at once rather than in the maintenance window.
    pub apply_now: bool,
    /// `MasterUserPassword`, as a verifier.
    pub master_verifier: Option<PasswordVerifier>,
    /// The cluster endpoint's new address, for a pending change of `Port`.
    #[serde(rename = "port")]
    pub endpoint: Option<EndpointAddress>,
    /// The new addresses of the cluster's other endpoints after a port change, by id. Unlisted endpoints do not move.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub other_endpoints: BTreeMap<String, EndpointAddress>,
    /// `NewDBClusterIdentifier`.
    pub new_id: Option<String>,
    /// The pending `EnableIAMDatabaseAuthentication`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub iam_authentication: Option<bool>,
    /// A pending major version upgrade, with its parameter groups.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upgrade: Option<ClusterMajorUpgrade>,
    /// The pending `EngineVersion`, if it is a minor version upgrade.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub minor_version: Option<String>,
}

impl PendingClusterChanges {
    /// Whether no change is pending.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.master_verifier.is_none()
            && self.endpoint.is_none()
            && self.new_id.is_none()
            && self.iam_authentication.is_none()
            && self.upgrade.is_none()
            && self.minor_version.is_none()
    }
}
