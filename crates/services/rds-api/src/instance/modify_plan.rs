//! The plan for a modification: which settings change at once, and which wait.
//!
//! Pure. Settings that AWS changes at once take effect with the response. The others go to `pending`, and the controller applies
//! them, at once or in the maintenance window.

use quorate_control::{EndpointAddress, StoredRecord};
use quorate_rds::decide::storage::growth_min;
use quorate_rds::model::{Instance, InstanceSettings, PasswordVerifier, PendingChanges};
use quorate_wire::parameter_tables::ParameterBackedRecord;

use crate::instance::storage::{StorageSettings, StorageType, check_threshold};
use crate::{Result, refused};

/// The changes in a `ModifyDBInstance` request that need their own logic, validated as far as possible without the instance.
#[derive(Debug, Clone, Default)]
pub(super) struct ModifyInstanceRequest {
    pub(super) apply_immediately: bool,
    pub(super) allocated_storage_gib: Option<u32>,
    pub(super) storage_type: Option<String>,
    pub(super) iops: Option<u32>,
    /// Whether the request has `BackupRetentionPeriod`. The declarative table of request parameters has already put its value into
    /// the settings.
    pub(super) names_retention: bool,
    pub(super) names_certificate: bool,
    pub(super) names_throughput: bool,
    pub(super) max_allocated_storage_gib: Option<u32>,
    pub(super) multi_az: Option<bool>,
    pub(super) engine_version: Option<String>,
    /// The engine version for the API to report, if the request changes only that, because `engine_version` already runs.
    pub(super) version_asked: Option<String>,
    pub(super) allow_major: bool,
    pub(super) verifier: Option<PasswordVerifier>,
    /// The endpoint address reserved for the requested port.
    pub(super) endpoint: Option<EndpointAddress>,
    pub(super) new_id: Option<String>,
    pub(super) parameter_group: Option<String>,
    /// The parameter group to use after the upgrade, if `engine_version` is of another major version.
    pub(super) next_group: Option<String>,
    /// The new option group; none for the default one.
    pub(super) option_group: Option<String>,
    pub(super) subnet_group: Option<String>,
    /// The id of the Secrets Manager secret that holds the master password after this modification, if RDS manages it.
    pub(super) master_secret: Option<String>,
}

impl ModifyInstanceRequest {
    /// Applies the `ModifyDBInstance` request to `instance`, a copy of the stored record.
    pub(super) fn plan(
        self,
        stored: &StoredRecord<Instance>,
        instance: &mut Instance,
    ) -> Result<()> {
        if instance.source.is_some() {
            self.check_replica()?;
        }
        self.change_storage(instance)?;
        self.change_settings(&mut instance.settings);
        self.change_retention(stored.record.settings.backup_retention_days, instance);
        self.postpone(&stored.record.settings, instance);
        self.change_pending(&stored.id, instance);
        let pending = &mut instance.pending;
        // A new master password or port applies at once, without waiting for the maintenance window.
        let nothing_else = PendingChanges {
            apply_now: pending.apply_now,
            master_verifier: pending.master_verifier.clone(),
            endpoint: pending.endpoint,
            ..PendingChanges::default()
        };
        let at_once = self.apply_immediately || *pending == nothing_else;
        pending.apply_now = !pending.is_empty() && (pending.apply_now || at_once);
        Ok(())
    }

    fn check_replica(&self) -> Result<()> {
        if self.multi_az == Some(true) {
            return refused(
                "Multi-AZ read replicas are not offered yet: promote the replica first.",
            );
        }
        if self.verifier.is_some() {
            return refused(
                "MasterUserPassword cannot be modified on a read replica: modify its source.",
            );
        }
        Ok(())
    }

    /// Changes the backup retention. Switching backups on or off becomes a pending change; another number of days applies at
    /// once.
    fn change_retention(&self, before: u32, instance: &mut Instance) {
        if !self.names_retention {
            return;
        }
        let days = &mut instance.settings.backup_retention_days;
        let waits = !self.apply_immediately && (*days == 0) != (before == 0);
        instance.pending.backup_retention_days = waits.then(|| std::mem::replace(days, before));
    }

    /// Defers some changes, such as a new subnet group, to the maintenance window as AWS does. Quorate could apply them at once,
    /// because they need no work.
    fn postpone(&self, before: &InstanceSettings, instance: &mut Instance) {
        let settings = &mut instance.settings;
        let pending = &mut instance.pending;
        for (name, is_named, waiting) in [
            (
                "DBSubnetGroupName",
                self.subnet_group.is_some(),
                &mut pending.subnet_group,
            ),
            (
                "CACertificateIdentifier",
                self.names_certificate,
                &mut pending.certificate,
            ),
            (
                "StorageThroughput",
                self.names_throughput,
                &mut pending.throughput,
            ),
        ] {
            if !is_named {
                continue;
            }
            let in_force = before.member(name);
            *waiting = settings
                .member(name)
                .pop()
                .filter(|requested| !self.apply_immediately && !in_force.contains(requested));
            if waiting.is_some() {
                settings.set_member(name, &in_force);
            }
        }
    }

    /// Applies storage changes. The autoscaling maximum takes effect at once. So do type and IOPS, which need no work, unless they
    /// wait for the maintenance window.
    fn change_storage(&self, instance: &mut Instance) -> Result<()> {
        let settings = &mut instance.settings;
        let pending = &mut instance.pending;
        let touched = self.allocated_storage_gib.is_some()
            || self.storage_type.is_some()
            || self.iops.is_some()
            || self.max_allocated_storage_gib.is_some();
        if !touched {
            return Ok(());
        }
        let now = settings.allocated_storage_gib;
        let requested = self.allocated_storage_gib;
        let requested = requested.map(|size| grown(now, size)).transpose()?;
        let requested_kind = self.storage_type.as_ref();
        let planned_kind = pending
            .storage_type
            .as_ref()
            .unwrap_or(&settings.storage_type);
        let kind = requested_kind.unwrap_or(planned_kind);
        let kept_iops = pending
            .iops
            .filter(|_| kind == planned_kind)
            .or(settings.iops.filter(|_| *kind == settings.storage_type));
        let planned = requested.or(pending.allocated_storage_gib).unwrap_or(now);
        check_threshold(planned, self.max_allocated_storage_gib)?;
        let storage = StorageSettings {
            kind: StorageType::parse(kind)?,
            size_gib: planned,
            iops: self.iops.or(kept_iops),
            size_max_gib: self.max_allocated_storage_gib.or(settings
                .max_allocated_storage_gib
                .filter(|most| *most > planned)),
        };
        let storage = storage.checked()?;
        if self.apply_immediately {
            storage.kind.as_str().clone_into(&mut settings.storage_type);
            settings.iops = storage.iops;
        }
        pending.storage_type =
            Some(storage.kind.as_str().to_owned()).filter(|kind| *kind != settings.storage_type);
        pending.iops = storage
            .iops
            .filter(|_| pending.storage_type.is_some() || storage.iops != settings.iops);
        settings.max_allocated_storage_gib = storage.size_max_gib;
        pending.allocated_storage_gib = Some(planned).filter(|size| *size != now);
        Ok(())
    }

    fn change_settings(&self, settings: &mut InstanceSettings) {
        set(&mut settings.parameter_group, self.parameter_group.as_ref());
        settings.option_group.clone_from(&self.option_group);
        set(&mut settings.subnet_group, self.subnet_group.as_ref());
        if self.engine_version.as_ref() == Some(&settings.engine_version) {
            settings.version_asked.clone_from(&self.version_asked);
        }
        settings.master_secret.clone_from(&self.master_secret);
    }

    fn change_pending(&self, id: &str, instance: &mut Instance) {
        let endpoint = instance.endpoint;
        let settings = &instance.settings;
        let pending = &mut instance.pending;
        wait(
            &mut pending.engine_version,
            self.engine_version.as_ref(),
            &settings.engine_version,
        );
        if self.engine_version.is_some() {
            pending.parameter_group.clone_from(&self.next_group);
            let is_pending = pending.engine_version.is_some();
            pending.version_asked = self.version_asked.clone().filter(|_| is_pending);
        }
        wait(&mut pending.endpoint, self.endpoint.as_ref(), &endpoint);
        wait(&mut pending.new_id, self.new_id.as_ref(), &id.to_owned());
        if let Some(verifier) = &self.verifier {
            pending.master_verifier = Some(verifier.clone());
        }
    }
}

fn set<T: Clone>(setting: &mut T, requested: Option<&T>) {
    if let Some(requested) = requested {
        setting.clone_from(requested);
    }
}

/// Makes a change pending. Requesting the current value cancels a pending change.
fn wait<T: Clone + PartialEq>(pending: &mut Option<T>, requested: Option<&T>, in_force: &T) {
    if let Some(requested) = requested {
        *pending = Some(requested.clone()).filter(|requested| requested != in_force);
    }
}

/// The allocated storage in GiB after a request to grow it from `now`. As at AWS, an increase of less than 10% is rounded up to
/// 10%.
fn grown(now: u32, requested: u32) -> Result<u32> {
    if requested < now {
        return refused(format!(
            "Requested storage size of {requested} GiB is smaller than the allocated {now} GiB: storage cannot be reduced."
        ));
    }
    let least = if requested == now { 0 } else { growth_min(now) };
    Ok(requested.max(now.saturating_add(least)))
}
