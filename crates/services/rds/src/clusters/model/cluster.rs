//! One DB cluster: what was asked of it, who writes its volume, and where it stands.
//!
//! Invariants
//! - `epoch` is the epoch at which the writer opens the volume. Each number is handed out once: it grows with each change
//!   of writer and whenever a writer's mount must be made again, so no two mounts ever write at the same one.
//! - `serving` is `Some(epoch)` or an older epoch: only the writer's agent sets it, in the transaction that gives the
//!   endpoints their targets.
//! - `created` is set once, by the agent of the writer that made the files in the volume or by the one that filled the
//!   volume from elsewhere, and never cleared.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use quorate_base::{Epoch, UnixMillis};
use quorate_control::{EndpointAddress, Record};
use quorate_volume::protocol::GroupIndex;

use super::GlobalMembership;
use super::GlobalPrimaryDemotion;
use crate::clusters::model::{
    ClusterMember, ClusterRestore, ClusterSettings, ClusterStatus, ClusterUpgradeHistory,
    CustomEndpoint, PendingClusterChanges,
};
use crate::model::ClientAccessLevel;
use crate::model::{DesiredInstanceState, InstanceStatus, KmsKeyLock, PasswordVerifier, Tag};

/// A placeholder for the fingerprint of a restored cluster's master password, until its writer applies the password in the record.
/// The restored password may differ, if the source was changing it at the time.
pub const CREDENTIALS_OF_SOURCE: &str = "of the source";

/// A DB cluster. Id in the catalog: the DB cluster identifier, in lower case.
///
/// API handlers write `settings`, `pending`, `order`, `desired`, `tags`, members and custom endpoints as asked, and the
/// statuses that the answer must show. The controller and the agents write the rest.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cluster {
    /// `DbClusterResourceId`, as in `cluster-ABCDEFGHIJKLMNOPQRSTUVWXYZ`; also the id of its volume. Never used again.
    pub resource_id: String,
    /// When CreateDBCluster was answered.
    pub created_at: UnixMillis,
    /// The cluster's settings that are in effect.
    pub settings: ClusterSettings,
    /// The modifications of the cluster that the API has accepted, and the controller has yet to apply.
    pub pending: PendingClusterChanges,
    /// The operation that the user last requested, until it is carried out.
    pub order: Option<QueuedClusterOperation>,
    /// Whether the cluster's engines should be running, stopped or deleted.
    pub desired: DesiredInstanceState,
    /// The cluster's `InstanceStatus` in the API.
    pub status: ClusterStatus,
    /// An explanation of the cluster's problem, if its status alone does not tell.
    pub status_detail: Option<String>,
    /// The addresses of the cluster's writer, reader and custom endpoints.
    pub endpoints: ClusterEndpoints,
    /// Tags.
    pub tags: Vec<Tag>,
    /// The epoch at which the writer opens the volume; 1 at creation.
    pub epoch: Epoch,
    /// The last epoch at which a writer opened the cluster's volume. It is recorded before the opening, so that the volume is never
    /// opened twice at one epoch.
    #[serde(default)]
    pub opened: Option<Epoch>,
    /// The member that writes, by its DB instance identifier. None until the controller has chosen one.
    pub writer: Option<String>,
    /// The epoch at which the writer's agent last reported that its engine accepts writes.
    pub serving: Option<Epoch>,
    /// The first protection group that lacks a write quorum of segments on live nodes, as the controller sees it. No writer is
    /// chosen meanwhile, and readers keep serving from their snapshots of the volume.
    #[serde(default)]
    pub unwritable: Option<GroupIndex>,
    /// The cluster's failover in progress. It is set from the decision until the new writer's first report.
    pub failover: Option<ClusterFailover>,
    /// Whether the volume has been initialized with an engine's files (`mkfs`, `initdb`, roles).
    pub created: bool,
    /// `CloneGroupId`, which a cluster shares with its clones once it has any.
    #[serde(default)]
    pub clone_group: Option<String>,
    /// The cluster that this one replicates; none where it stands alone.
    #[serde(default)]
    pub replicates: Option<ReplicaClusterSource>,
    /// The restore that first fills the volume; none once it is done, or if the cluster starts empty. No writer is chosen
    /// meanwhile.
    #[serde(default)]
    pub restore: Option<ClusterRestore>,
    /// The DB instance snapshot whose files the cluster's first writer copies into the volume; none once that is done.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub instance_snapshot: Option<String>,
    /// Fingerprint of the master verifier that the engine was last given (`PasswordVerifier::fingerprint`).
    pub credentials_applied: Option<String>,
    /// Fingerprint of a master verifier that was copied from a source's record, and that nobody has asked this cluster for. The
    /// engine keeps the password in its data, which SQL may have changed since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub inherited_password: Option<String>,
    /// When the writer last logged a nondeterministic statement. Readers that started earlier must switch to a newer snapshot of
    /// the volume.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unrepeatable_at: Option<UnixMillis>,
    /// The cluster's current and past major version upgrades.
    #[serde(default, skip_serializing_if = "ClusterUpgradeHistory::is_none")]
    pub upgrades: ClusterUpgradeHistory,
    /// Set while the cluster is stopped because its KMS key is not enabled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_lock: Option<KmsKeyLock>,
    /// How far clients are restricted during a blue/green deployment or a switchover.
    #[serde(default, skip_serializing_if = "ClientAccessLevel::is_open")]
    pub access: ClientAccessLevel,
    /// The cluster's membership in a global cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub global: Option<GlobalMembership>,
    /// The cluster's original `resource_id`, if a global cluster has since rebuilt it on a new volume.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_resource_id: Option<String>,
    /// The DB instances of the cluster, by DB instance identifier.
    pub members: BTreeMap<String, ClusterMember>,
}

/// The addresses of a cluster's endpoints. Each lasts for the life of its endpoint.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterEndpoints {
    /// The address of the cluster endpoint, which leads to the writer.
    #[serde(rename = "writer_port")]
    pub writer: EndpointAddress,
    /// The address of the reader endpoint.
    #[serde(rename = "reader_port")]
    pub reader: EndpointAddress,
    /// Custom endpoints, by DB cluster endpoint identifier.
    pub custom: BTreeMap<String, CustomEndpoint>,
}

/// A one-off operation that a user requested on an Aurora cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum QueuedClusterOperation {
    /// A failover that a user requested with `FailoverDBCluster`.
    Failover {
        /// The reader to promote, from `TargetDBInstanceIdentifier`. If none is named, the controller chooses the best reader.
        to: Option<String>,
    },
}

/// The cluster or DB instance whose log a replica cluster's writer applies to its own volume.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaClusterSource {
    /// The source's identifier when the replica was requested. It is an ARN if the source is a DB instance, or in another region.
    pub id: String,
    /// The replication source's `resource_id`.
    pub resource_id: String,
    /// Whether the replica is being promoted: its writer takes writes from its next start on.
    pub promoted: bool,
}

/// An Aurora cluster's failover in progress: its writer is being replaced or restarted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterFailover {
    /// The previous writer. It is the new writer itself if that was restarted or moved to another node.
    pub from: String,
    /// The failover's reason, as its event states it.
    pub reason: String,
    /// When the failover was decided.
    pub started_at: UnixMillis,
}

impl Cluster {
    /// The cluster's status as the API reports it, which also reflects a disabled KMS key.
    #[must_use]
    pub fn reported_status(&self) -> &'static str {
        KmsKeyLock::status(self.key_lock, self.status.as_str())
    }

    /// The cluster's record with the engine version that it is being restored into. Tools read that version, and pass it to
    /// `CreateDBInstance`.
    #[must_use]
    pub fn as_restored(&self) -> Cluster {
        let mut cluster = self.clone();
        if let Some(upgrade) = cluster.upgrades.present.take_if(|it| it.is_of_restore) {
            cluster.settings.engine_version = upgrade.major.to;
            cluster.settings.version_asked = upgrade.major.reported;
        }
        cluster
    }

    /// Requests that all of the cluster's engines stop.
    pub fn stop(&mut self) {
        (self.desired, self.status) = (DesiredInstanceState::Stopped, ClusterStatus::Stopping);
        self.set_members(InstanceStatus::Stopping);
    }

    /// Requests that all of the cluster's engines start.
    pub fn start(&mut self) {
        (self.desired, self.status) = (DesiredInstanceState::Running, ClusterStatus::Starting);
        self.set_members(InstanceStatus::Starting);
    }

    fn set_members(&mut self, status: InstanceStatus) {
        let members = self.members.values_mut();
        for member in
            members.filter(|member| member.desired == super::MemberDeletionIntent::Running)
        {
            member.status = status;
            member.order = None;
        }
    }

    /// Gives a member another identifier, wherever the record has it.
    pub fn rename_member(&mut self, id: &str, new_id: &str) {
        if let Some(member) = self.members.remove(id) {
            self.members.insert(new_id.to_owned(), member);
        }
        if self.is_writer(id) {
            self.writer = Some(new_id.to_owned());
        }
        if let Some(QueuedClusterOperation::Failover { to }) = &mut self.order
            && to.as_deref() == Some(id)
        {
            *to = Some(new_id.to_owned());
        }
        for custom in self.endpoints.custom.values_mut() {
            let names = custom.members.names_mut();
            if names.remove(id) {
                names.insert(new_id.to_owned());
            }
        }
    }

    /// `DbClusterResourceId`. Users' policies name it, so it stays the same when the volume is replaced.
    pub fn public_id(&self) -> &str {
        self.first_resource_id.as_ref().unwrap_or(&self.resource_id)
    }

    /// Whether this cluster is a secondary that receives the log of its global cluster's primary.
    pub fn is_connected_secondary(&self) -> bool {
        self.writer_runs() && self.global.as_ref().is_some_and(|own| own.is_streaming)
    }

    /// The writer's demotion state, while its global cluster lets it neither take writes nor replicate.
    pub fn demotion(&self) -> Option<&GlobalPrimaryDemotion> {
        self.global.as_ref()?.demotion.as_ref()
    }

    /// The record of the DB instance that is the cluster's writer, if it has one.
    #[must_use]
    pub fn writer_member(&self) -> Option<&ClusterMember> {
        self.members.get(self.writer.as_ref()?)
    }

    /// Whether the DB instance with this identifier is the cluster's writer.
    #[must_use]
    pub fn is_writer(&self, member: &str) -> bool {
        self.writer.as_deref() == Some(member)
    }

    /// Whether the writer has reported that it serves at the current epoch.
    #[must_use]
    pub fn is_serving(&self) -> bool {
        self.serving == Some(self.epoch)
    }

    /// Whether the writer accepts connections, and its node is responsive.
    #[must_use]
    pub fn writer_runs(&self) -> bool {
        self.is_serving() && self.writer_member().is_some_and(|member| self.runs(member))
    }

    /// The id of the clone group that this cluster is or would be in, which derives from the original cluster.
    #[must_use]
    pub fn group_of_clones(&self) -> String {
        let group = self.clone_group.as_ref();
        group.unwrap_or(&self.resource_id).clone()
    }

    /// The `resource_id` of the source that this replica cluster's writer replicates from. None if the cluster is not a replica, or
    /// has been promoted.
    #[must_use]
    pub fn followed(&self) -> Option<&str> {
        let source = self.replicates.as_ref().filter(|source| !source.promoted)?;
        Some(&source.resource_id)
    }

    /// Whether this is a replica cluster whose initial snapshot is still in transit from another region.
    #[must_use]
    pub fn awaits_seed(&self) -> bool {
        let from = self.restore.as_ref().map(|restore| &restore.from);
        self.replicates.is_some()
            && matches!(
                from,
                Some(super::ClusterRestoreSource::Snapshot { image: None, .. })
            )
    }

    /// Whether the volume holds restored or cloned files that still have the source's master password. That ends when this
    /// cluster's writer applies its own.
    #[must_use]
    pub fn holds_files_of_source(&self) -> bool {
        self.credentials_applied.as_deref() == Some(CREDENTIALS_OF_SOURCE)
    }

    /// Records the master password of the source whose data this cluster has.
    pub fn inherit_password(&mut self, verifier: PasswordVerifier) {
        self.inherited_password = Some(verifier.fingerprint());
        self.settings.master_verifier = verifier;
    }

    /// Records a master password that the engine is to be given, even if it was given the same before.
    pub fn ask_password(&mut self, verifier: PasswordVerifier) {
        verifier.mark_unapplied(&mut self.credentials_applied);
        self.inherited_password = None;
        self.settings.master_verifier = verifier;
    }

    /// The cluster's `status_detail`, if it is about the DB instance `member`, without that instance's name.
    #[must_use]
    pub fn detail_of(&self, member: &str) -> Option<&str> {
        let detail = self.status_detail.as_deref()?;
        detail.strip_prefix(member)?.strip_prefix(": ")
    }

    /// The members that do not write.
    pub fn readers(&self) -> impl Iterator<Item = (&String, &ClusterMember)> {
        self.members.iter().filter(|(id, _)| !self.is_writer(id))
    }

    /// Whether the engine of this DB instance of the cluster runs at the cluster's current epoch, as writer or as reader.
    #[must_use]
    pub fn runs(&self, member: &ClusterMember) -> bool {
        member.runs_at(self.epoch)
    }
}

impl Record for Cluster {
    const TABLE: &'static str = "rds/cluster";
    const VERSION: u32 = 1;

    fn index_keys(&self) -> Vec<&str> {
        let members = self.members.values().map(|member| &*member.resource_id);
        members.chain([&*self.resource_id]).collect()
    }
}
