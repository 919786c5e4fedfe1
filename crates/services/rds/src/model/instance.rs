//! The catalog record of a DB instance: its desired and its observed state.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use quorate_base::{NodeId, UnixMillis};
use quorate_control::{EndpointAddress, Record};

use super::ClientAccessLevel;
use crate::model::{
    InstanceMemberLifecycle, InstanceRestoreSource, InstanceSettings, InstanceStatus,
    InstanceTopology, KmsKeyLock, MajorUpgrade, MultiAzClusterState, PasswordVerifier,
    StorageLimitState, Tag,
};
use crate::offerings::EngineProgram;

/// A DB instance. Id in the catalog: the DB instance identifier, in lower case; for a Multi-AZ DB cluster, what `id_of_cluster` says.
///
/// API handlers write `settings`, `pending`, `order`, `desired`, `tags` and the status that the answer must
/// show. The controller and the agents write the rest.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Instance {
    /// `DbiResourceId`, as in `db-ABCDEFGHIJKLMNOPQRSTUVWXYZ`; never used again for another instance.
    pub resource_id: String,
    /// When CreateDBInstance was answered.
    pub created_at: UnixMillis,
    /// The settings in force.
    pub settings: InstanceSettings,
    /// The changes that wait for the maintenance window, a reboot, or (with `apply_now`) the controller.
    pub pending: PendingChanges,
    /// The operation that the user last ordered, until it is carried out.
    pub order: Option<QueuedInstanceOperation>,
    /// Whether the instance's engines should be running, stopped or deleted.
    pub desired: DesiredInstanceState,
    /// The instance's status, `DBInstanceStatus`.
    pub status: InstanceStatus,
    /// Why the status is not `available`, where there is more to say than the status.
    pub status_detail: Option<String>,
    /// The instance that this one is a read replica of. Cleared by promotion.
    pub source: Option<String>,
    /// Whether a user has paused this read replica, by `mysql.rds_stop_replication` or `pg_wal_replay_pause`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_replication_paused: bool,
    /// Whether this read replica cannot follow its source, and is not copied afresh because it is delayed or has writes of its own.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_replication_broken: bool,
    /// The seconds that this read replica of MySQL or MariaDB stays behind; none until it has run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replica_delay_s: Option<u64>,
    /// The instance's members, its primary and its failover epoch.
    pub topology: InstanceTopology,
    /// The instance's endpoint address. It changes only with the port, or when another instance takes over this instance's name.
    #[serde(rename = "endpoint_port")]
    pub endpoint: EndpointAddress,
    /// The instance's tags.
    pub tags: Vec<Tag>,
    /// A digest of the parameters that the primary's engine was last started or reloaded with, and whether a static parameter
    /// waits for a reboot: gives `ParameterApplyStatus`.
    pub parameters_applied: EngineParameterStatus,
    /// Fingerprint of the master verifier that the engine was last given (`PasswordVerifier::fingerprint`).
    pub credentials_applied: Option<String>,
    /// The backup that the instance is being restored from; cleared once it has served.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore: Option<InstanceRestoreSource>,
    /// The snapshot to take before the instance is deleted, or before it is stopped if its status is `stopping`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub final_snapshot: Option<String>,
    /// The upgrade to another major version that is under way.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upgrade: Option<MajorUpgrade>,
    /// Whether SQL roles and planner statistics still need updating after a major version upgrade.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub was_upgraded: bool,
    /// The observed state of the instance's storage limit and autoscaling.
    #[serde(default, skip_serializing_if = "StorageLimitState::is_unseen")]
    pub storage: StorageLimitState,
    /// The additional state of a Multi-AZ DB cluster; none if this record is of a plain DB instance.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<MultiAzClusterState>,
    /// The instance's name before its last rename, until another instance takes that name over.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub former_name: Option<NameBeforeRename>,
    /// Set while the instance is stopped because its KMS key is not enabled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_lock: Option<KmsKeyLock>,
    /// How far clients are restricted during a blue/green deployment or its switchover.
    #[serde(default, skip_serializing_if = "ClientAccessLevel::is_open")]
    pub access: ClientAccessLevel,
}

/// The identifier and endpoint address that a DB instance had before it was renamed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NameBeforeRename {
    /// The DB instance identifier.
    pub id: String,
    /// The endpoint address that clients knew under this former name.
    pub at: EndpointAddress,
}

/// The status of applying a parameter group to an engine.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EngineParameterStatus {
    /// A digest of the parameters that the running engine was last given; empty before the first start.
    pub digest: String,
    /// Whether a static parameter differs from what the engine runs with.
    pub pending_reboot: bool,
    /// The parameters that the engine refuses, and runs without, with the reasons.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub failed: BTreeMap<String, String>,
    /// The parameters that are set and have no effect, with the reasons.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub without_effect: BTreeMap<String, String>,
}

/// Changes that were accepted and are not in force (`PendingModifiedValues`). `master_verifier` and `endpoint` never
/// wait for the maintenance window: they are carried out at once, whatever `apply_now` says.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingChanges {
    /// Whether the controller applies the pending changes at once rather than in the maintenance window.
    pub apply_now: bool,
    /// The pending `DBInstanceClass`.
    pub class: Option<String>,
    /// `AllocatedStorage`, gibibytes.
    pub allocated_storage_gib: Option<u32>,
    /// `StorageType`.
    pub storage_type: Option<String>,
    /// `Iops`.
    pub iops: Option<u32>,
    /// The pending `MultiAZ`.
    pub multi_az: Option<bool>,
    /// `EngineVersion`.
    pub engine_version: Option<String>,
    /// `MasterUserPassword`, as a verifier.
    pub master_verifier: Option<PasswordVerifier>,
    /// The endpoint's new address, for a pending change of `DBPortNumber`.
    #[serde(rename = "port")]
    pub endpoint: Option<EndpointAddress>,
    /// `BackupRetentionPeriod`, days.
    pub backup_retention_days: Option<u32>,
    /// The instance's new identifier, for a pending rename (`NewDBInstanceIdentifier`).
    pub new_id: Option<String>,
    /// The pending `EnableIAMDatabaseAuthentication`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub iam_authentication: Option<bool>,
    /// The DB parameter group that comes with `engine_version`, where that is of another major version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parameter_group: Option<String>,
    /// The version that users see in place of `engine_version`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version_asked: Option<String>,
    /// `DBSubnetGroupName`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subnet_group: Option<String>,
    /// The pending `CACertificateIdentifier`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate: Option<String>,
    /// `StorageThroughput`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub throughput: Option<String>,
}

impl PendingChanges {
    /// Whether no change is pending.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self
            == PendingChanges {
                apply_now: self.apply_now,
                ..PendingChanges::default()
            }
    }
}

/// A one-time operation that a user or the controller has requested.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum QueuedInstanceOperation {
    /// `RebootDBInstance` without failover: the primary's engine restarts.
    Reboot,
    /// `RebootDBInstance` with `ForceFailover`: the primary and the standby swap roles.
    RebootWithFailover,
    /// `PromoteReadReplica`: becomes an independent, writable instance.
    Promote,
    /// Restart the standby with a new class or minor version, while the primary runs without it.
    RenewStandby,
    /// The standby has restarted with a new class or version, and takes over once it is in sync again.
    HandOver,
}

impl QueuedInstanceOperation {
    /// Whether it ends only when a standby takes over.
    #[must_use]
    pub fn needs_standby(&self) -> bool {
        matches!(
            self,
            QueuedInstanceOperation::RebootWithFailover
                | QueuedInstanceOperation::RenewStandby
                | QueuedInstanceOperation::HandOver
        )
    }
}

/// Whether a DB instance should be running, stopped or deleted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum DesiredInstanceState {
    /// The instance's engines should run.
    Running,
    /// `StopDBInstance`: data is kept, engines are not.
    Stopped,
    /// After `DeleteDBInstance`: the instance's engines and data are removed, and then its catalog record.
    Deleted,
}

impl Instance {
    /// Whether it has never taken a write, as a read replica has not until its promotion ends. Otherwise a follower that is promoted
    /// must apply all that it has.
    #[must_use]
    pub fn has_only_followed(&self) -> bool {
        self.credentials_applied.is_none()
    }

    /// Whether it is a read replica that users may keep behind. A blue/green deployment's green side must catch up.
    #[must_use]
    pub fn may_be_delayed(&self) -> bool {
        self.source.is_some() && self.access.is_open()
    }

    /// Whether it is a read replica that is still being made from the instance `source`.
    #[must_use]
    pub fn copies_from(&self, source: &str) -> bool {
        self.source.as_deref() == Some(source)
            && self.status == InstanceStatus::Creating
            && self.access.is_open()
    }

    /// Whether the primary's engine does not start, or its data is lost.
    #[must_use]
    pub fn has_failed_primary(&self) -> bool {
        let primary = self.topology.primary_member();
        primary.is_some_and(|member| member.state == InstanceMemberLifecycle::Failed)
    }

    /// Whether a change waits for a standby. That may never be built, so the user can still take a snapshot or turn Multi-AZ off.
    #[must_use]
    pub fn awaits_standby(&self) -> bool {
        let is_changing = matches!(
            self.status,
            InstanceStatus::Modifying
                | InstanceStatus::Rebooting
                | InstanceStatus::Renaming
                | InstanceStatus::ResettingMasterCredentials
                | InstanceStatus::Upgrading
        );
        is_changing
            && self.upgrade.is_none()
            && self.settings.multi_az
            && self.topology.is_serving()
            && !self.topology.in_sync
            && self
                .order
                .as_ref()
                .is_none_or(QueuedInstanceOperation::needs_standby)
    }

    /// Whether a change waits for the engine to take the master password. A session's lock may hold that up for ever, so the user
    /// can still take a snapshot or reboot.
    #[must_use]
    pub fn awaits_password(&self) -> bool {
        let wanted = self.settings.master_verifier.fingerprint();
        matches!(
            self.status,
            InstanceStatus::ResettingMasterCredentials | InstanceStatus::Modifying
        ) && self.order.is_none()
            && self.upgrade.is_none()
            && self
                .credentials_applied
                .as_ref()
                .is_some_and(|it| *it != wanted)
    }

    /// Ends a major upgrade without effect. If the engine `was_stopped` for it, its restart shows as a reboot.
    pub fn abandon_upgrade(&mut self, was_stopped: bool) {
        self.upgrade = None;
        if was_stopped {
            self.order = Some(QueuedInstanceOperation::Reboot);
        }
        self.status = match self.status {
            InstanceStatus::Deleting => InstanceStatus::Deleting,
            _ if was_stopped => InstanceStatus::Rebooting,
            _ => InstanceStatus::Available,
        };
    }

    /// Builds the catalog record of a new DB instance, in the status `creating`.
    #[must_use]
    pub fn new(
        resource_id: String,
        created_at: UnixMillis,
        settings: InstanceSettings,
        endpoint: EndpointAddress,
    ) -> Instance {
        Instance {
            resource_id,
            created_at,
            settings,
            pending: PendingChanges::default(),
            order: None,
            desired: DesiredInstanceState::Running,
            status: InstanceStatus::Creating,
            status_detail: None,
            source: None,
            is_replication_paused: false,
            is_replication_broken: false,
            replica_delay_s: None,
            topology: InstanceTopology {
                epoch: quorate_base::Epoch::FIRST,
                ..InstanceTopology::default()
            },
            endpoint,
            tags: Vec::new(),
            parameters_applied: EngineParameterStatus::default(),
            credentials_applied: None,
            restore: None,
            final_snapshot: None,
            upgrade: None,
            was_upgraded: false,
            former_name: None,
            key_lock: None,
            access: ClientAccessLevel::Open,
            storage: StorageLimitState::default(),
            cluster: None,
        }
    }

    /// The address to which the instance's endpoint routes: the primary's, while it serves and is open to clients.
    pub fn target(&self) -> Option<SocketAddr> {
        self.topology
            .primary_member()?
            .address
            .filter(|_| self.topology.is_serving() && self.access != ClientAccessLevel::Closed)
    }

    /// The instance's status as the API reports it, which shows whether its KMS key is unusable.
    #[must_use]
    pub fn reported_status(&self) -> &'static str {
        KmsKeyLock::status(self.key_lock, self.status.as_str())
    }

    /// The database server that the instance runs: PostgreSQL, MySQL or MariaDB.
    #[must_use]
    pub fn program(&self) -> EngineProgram {
        EngineProgram::of_version(&self.settings.engine_version)
    }

    /// A unique name for one incarnation of a node's copy; none where the node holds no member.
    #[must_use]
    pub fn copy_name(&self, node: &NodeId) -> Option<String> {
        let member = self.topology.members.get(node)?;
        Some(format!(
            "{}/{node}/{}",
            self.resource_id, member.incarnation
        ))
    }
}

impl Record for Instance {
    const TABLE: &'static str = "rds/instance";
    const VERSION: u32 = 1;

    fn index_keys(&self) -> Vec<&str> {
        self.source
            .iter()
            .chain([&self.resource_id])
            .map(String::as_str)
            .collect()
    }
}
