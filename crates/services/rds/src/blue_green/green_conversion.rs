//! The changes that turn a read replica into the green side. The controllers of instances and clusters carry them out.

use quorate_control::{StoredRecord, Txn};

use super::{BlueGreenDatabase, GreenSettings, LoadedBlueGreenDeployment};
use crate::clusters::model::{
    ClusterMajorUpgrade, ClusterStatus, MemberIdentifierIndex, QueuedMemberOperation,
};
use crate::model::{Instance, InstanceStatus, MajorUpgrade, QueuedInstanceOperation};

impl BlueGreenDatabase {
    /// Orders the end of this side's physical replication.
    pub fn promote(&mut self) {
        match self {
            BlueGreenDatabase::Instance(it) => {
                it.record.order = Some(QueuedInstanceOperation::Promote)
            }
            BlueGreenDatabase::Cluster(it) => {
                it.record
                    .replicates
                    .iter_mut()
                    .for_each(|source| source.promoted = true);
                it.record.status = ClusterStatus::Promoting;
            }
        }
    }

    /// Gives this side the version, class and parameter groups of `target`, as pending changes.
    pub fn upgrade(&mut self, target: GreenSettings) {
        let version = Some(target.version.clone()).filter(|version| version != self.engine().1);
        match self {
            BlueGreenDatabase::Instance(StoredRecord { record, .. }) => {
                let pending = &mut record.pending;
                // Always set a pending instance class, even an unchanged one. That restarts the engine, which applies its static
                // parameters.
                (pending.apply_now, pending.class, pending.engine_version) =
                    (true, Some(target.class), version);
                if target.is_major {
                    (pending.parameter_group, pending.version_asked) =
                        (Some(target.instance_group), target.version_asked);
                } else {
                    record.settings.parameter_group = target.instance_group;
                }
            }
            BlueGreenDatabase::Cluster(StoredRecord { record, .. }) => {
                let group = target
                    .cluster_group
                    .unwrap_or_else(|| record.settings.parameter_group.clone());
                record.pending.apply_now = version.is_some();
                for member in record.members.values_mut() {
                    member.class.clone_from(&target.class);
                    if !target.is_major {
                        (member.parameter_group, member.order, member.status) = (
                            target.instance_group.clone(),
                            Some(QueuedMemberOperation::Reboot),
                            InstanceStatus::Modifying,
                        );
                    }
                }
                if target.is_major {
                    let major = MajorUpgrade::new(target.version, target.version_asked, group);
                    record.pending.upgrade = Some(ClusterMajorUpgrade {
                        major,
                        member_group: Some(target.instance_group),
                        is_of_restore: false,
                    });
                } else {
                    (
                        record.settings.parameter_group,
                        record.pending.minor_version,
                    ) = (group, version);
                }
            }
        }
    }
}

impl LoadedBlueGreenDeployment {
    /// Gives a blue/green deployment's green side a standby, backups, replicas and readers like the blue side's. Returns a
    /// transaction with the additional records.
    pub(super) fn complete_green(&mut self) -> Txn {
        let deployment = &mut self.stored.record;
        let mut txn = Txn::new();
        match (&self.blue, &mut self.green) {
            (Some(BlueGreenDatabase::Instance(blue)), Some(BlueGreenDatabase::Instance(green))) => {
                let settings = &mut green.record.settings;
                (settings.multi_az, settings.backup_retention_days) = (
                    blue.record.settings.multi_az,
                    blue.record.settings.backup_retention_days,
                );
                for (name, mut replica) in std::mem::take(&mut deployment.later_replicas) {
                    replica.source = Some(green.id.clone());
                    replica.settings.master_verifier = settings.master_verifier.clone();
                    (
                        replica.settings.engine_version,
                        replica.settings.version_asked,
                    ) = (
                        settings.engine_version.clone(),
                        settings.version_asked.clone(),
                    );
                    txn = txn
                        .insert(&name, &replica)
                        .require_absent::<MemberIdentifierIndex>(&name);
                }
            }
            (_, Some(BlueGreenDatabase::Cluster(green))) => {
                for (name, reader) in std::mem::take(&mut deployment.later_readers) {
                    txn = txn
                        .insert(
                            &name,
                            &MemberIdentifierIndex {
                                cluster: green.record.resource_id.clone(),
                            },
                        )
                        .require_absent::<Instance>(&name);
                    green.record.members.insert(name, reader);
                }
            }
            _ => {}
        }
        txn
    }
}
