//! A snapshot of all inputs to decisions about clusters.

use std::ops::Deref;
use std::sync::{Arc, OnceLock};

use quorate_base::NodeId;
use quorate_control::{CatalogError, DecodedTableCache, NodeRoster, StoredRecord, View};
use quorate_rds::clusters::model::{
    AuroraMemberReport, Cluster, ClusterContinuousBackup, ClusterSnapshot, VolumeRecord,
    VolumeReport,
};
use quorate_rds::controller::{ControllerConfig, ControllerInputs as Databases};
use quorate_rds::model::SnapshotStatus;

use crate::controller::AuroraControllerConfig;
use crate::decide::segment_placement::SegmentPlacementCandidate;
use crate::volume_format::common_format;

/// A snapshot of the catalog and of the nodes' liveness, from which the Aurora controller plans.
pub(crate) struct AuroraPlanningSnapshot {
    /// The records other than volumes, snapshots and backups: clusters share nodes, ports and names with DB instances.
    databases: Databases,
    pub(crate) aurora: AuroraControllerConfig,
    pub(crate) snapshots: Arc<DecodedTableCache<ClusterSnapshot>>,
    pub(crate) backups: Arc<DecodedTableCache<ClusterContinuousBackup>>,
    /// The volumes, by the resource id of their cluster.
    pub(crate) volumes: Arc<DecodedTableCache<VolumeRecord>>,
    /// The newest format of volumes that every node reads.
    pub(crate) volume_format: u32,
    /// The nodes with their segment counts. It is computed once for each catalog snapshot, because it covers all volumes and each
    /// volume needs it.
    pub(super) segment_nodes: OnceLock<Vec<SegmentPlacementCandidate>>,
}

impl Deref for AuroraPlanningSnapshot {
    type Target = Databases;

    fn deref(&self) -> &Databases {
        &self.databases
    }
}

impl AuroraPlanningSnapshot {
    pub(crate) fn poll(
        view: &View,
        roster: NodeRoster,
        config: &ControllerConfig,
        aurora: &AuroraControllerConfig,
    ) -> Result<AuroraPlanningSnapshot, CatalogError> {
        Ok(AuroraPlanningSnapshot {
            databases: Databases::poll(view, roster, config)?,
            aurora: aurora.clone(),
            volume_format: common_format(view)?,
            segment_nodes: OnceLock::new(),
            snapshots: view.table()?,
            backups: view.table()?,
            volumes: view.table()?,
        })
    }

    #[cfg(test)]
    pub(crate) fn set_now(&mut self, now: quorate_base::UnixMillis) {
        self.databases.now = now;
    }

    /// The cluster with this resource id.
    pub(crate) fn cluster_of(&self, resource_id: &str) -> Option<&StoredRecord<Cluster>> {
        let mut clusters = self.clusters.indexed(resource_id);
        clusters.find(|cluster| cluster.record.resource_id == resource_id)
    }

    /// The automated backups of the cluster with this resource id.
    pub(crate) fn backup_of(
        &self,
        resource_id: &str,
    ) -> Option<&StoredRecord<ClusterContinuousBackup>> {
        self.backups.get(resource_id)
    }

    /// Whether a snapshot is being taken of the cluster with this resource id.
    pub(crate) fn is_snapshotted(&self, resource_id: &str) -> bool {
        let mut snapshots = self.snapshots.indexed(resource_id);
        snapshots.any(|StoredRecord { record, .. }| record.status == SnapshotStatus::Creating)
    }

    /// Whether a snapshot that a user requested is being taken of this cluster.
    pub(crate) fn is_backing_up(&self, resource_id: &str) -> bool {
        let mut snapshots = self.snapshots.indexed(resource_id);
        snapshots.any(|StoredRecord { record, .. }| {
            record.status == SnapshotStatus::Creating && !record.automated
        })
    }

    /// The newest report of a cluster's member.
    pub(crate) fn member_report(
        &self,
        node: &NodeId,
        resource_id: &str,
    ) -> Option<AuroraMemberReport> {
        self.roster
            .report(node, &AuroraMemberReport::key(resource_id))
    }

    /// A node's newest report on a volume.
    pub(crate) fn volume_report(&self, node: &NodeId, resource_id: &str) -> Option<VolumeReport> {
        self.roster.report(node, &VolumeReport::key(resource_id))
    }
}
