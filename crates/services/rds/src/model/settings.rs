//! The settings that a user chose for an instance.

use serde::{Deserialize, Serialize};

use quorate_base::{UnixMillis, ZoneName};

use crate::model::{PasswordVerifier, StoredOptions};

/// An instance's settings in effect. Pending changes are in `PendingChanges`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct InstanceSettings {
    /// The instance's engine, as in `postgres`.
    pub engine: String,
    /// The instance's engine version, as in `15.18`. It is one of the versions that hosts have installed.
    pub engine_version: String,
    /// The requested version, if `engine_version` substitutes for it. The API reports this one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version_asked: Option<String>,
    /// The DB instance class, as in `db.t3.micro`.
    pub class: String,
    /// Gibibytes that tables and indexes may take.
    pub allocated_storage_gib: u32,
    /// The instance's storage type: `gp2`, `gp3`, `io1`, `io2` or `standard`.
    pub storage_type: String,
    /// Provisioned operations a second, where the storage type has them.
    pub iops: Option<u32>,
    /// The limit of storage autoscaling in GiB, `MaxAllocatedStorage`.
    pub max_allocated_storage_gib: Option<u32>,
    /// `StorageEncrypted`: recorded as asked.
    pub storage_encrypted: bool,
    /// Whether a synchronous standby is kept in another zone.
    pub multi_az: bool,
    /// The zone that was asked for, if any.
    pub zone: Option<ZoneName>,
    /// The database made at creation, if any.
    pub db_name: Option<String>,
    /// The master user's name.
    pub master_username: String,
    /// The hash that the engine checks the master password against. The password itself is kept nowhere.
    pub master_verifier: PasswordVerifier,
    /// When a modification last gave the engine that password.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub master_password_at: Option<UnixMillis>,
    /// Name of the DB parameter group.
    pub parameter_group: String,
    /// Name of the option group; none for the default one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub option_group: Option<String>,
    /// Name of the subnet group.
    pub subnet_group: String,
    /// The port that the user requested. The endpoint's actual port may differ, and is in the endpoint's own record.
    pub port_asked: u16,
    /// `BackupRetentionPeriod`, days.
    pub backup_retention_days: u32,
    /// `PreferredBackupWindow`, as in `04:00-04:30`.
    pub backup_window: String,
    /// `PreferredMaintenanceWindow`, as in `sun:05:00-sun:05:30`.
    pub maintenance_window: String,
    /// Whether the instance gets minor version upgrades automatically, `AutoMinorVersionUpgrade`.
    pub auto_minor_version_upgrade: bool,
    /// `CopyTagsToSnapshot`.
    pub copy_tags_to_snapshot: bool,
    /// Whether the instance is protected from deletion, `DeletionProtection`.
    pub deletion_protection: bool,
    /// `PubliclyAccessible`: recorded as asked.
    pub publicly_accessible: bool,
    /// `EnableIAMDatabaseAuthentication`: whether members of `rds_iam` log in with IAM tokens.
    pub iam_authentication: bool,
    /// Whether the engine gets the parameter defaults that earlier Quorate releases lacked. Replicas and restores inherit this from
    /// their source.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_later_defaults: bool,
    /// `VpcSecurityGroupIds`.
    pub security_groups: Vec<String>,
    /// The secret that has the master password, where RDS made it.
    #[serde(default)]
    pub master_secret: Option<String>,
    /// The settings that have no effect.
    #[serde(default)]
    pub recorded: StoredOptions,
}

impl InstanceSettings {
    /// The engine's version as users are told it.
    #[must_use]
    pub fn reported_version(&self) -> &str {
        self.version_asked.as_ref().unwrap_or(&self.engine_version)
    }
}
