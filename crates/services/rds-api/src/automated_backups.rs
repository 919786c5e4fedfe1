//! Automated backups of DB instances: described, restored from, deleted.

use std::sync::Arc;

use quorate_backup::{RestorableRange, UnrestorableReason};
use quorate_base::{Arn, RegionName, UnixMillis};
use quorate_control::{DecodedTableCache, StoredRecord, Txn, retry};
use quorate_rds::cross_region::arn_in;
use quorate_rds::decide::backup::{automated_of, choose_restore, restorable_to};
use quorate_rds::model::{
    DeletedInstanceWithBackups, InstanceContinuousBackup, InstanceRestoreSource, InstanceSettings,
    Snapshot, SourceRegionContact, cluster_named,
};
use quorate_rds::offerings::major_of;
use quorate_wire::marker_pagination::MarkerPageRequest;
use quorate_wire::tags::tag_list;
use quorate_wire::xml::XmlElement;

use crate::filter::DescribeFilters;
use crate::instance::RegionDatabaseRecords;
use crate::instance::preloaded_records::id_of;
use crate::snapshot::source_fields;
use crate::{HandlerResult, RdsError, RequestContext, Result, option_group, refused, restore_time};

const FILTERS: [&str; 3] = ["status", "db-instance-id", "dbi-resource-id"];

/// The catalog's records of instances' automated backups.
pub(crate) struct InstanceBackupRecords {
    logs: Arc<DecodedTableCache<InstanceContinuousBackup>>,
    snapshots: Arc<DecodedTableCache<Snapshot>>,
}

/// An instance that has automated backups. It may have been deleted.
pub(crate) struct BackedUpInstance {
    pub(crate) id: String,
    pub(crate) resource_id: String,
    pub(crate) settings: InstanceSettings,
    created_at: UnixMillis,
    is_there: bool,
    /// The instance's region, if it is not this one.
    region: Option<RegionName>,
}

impl BackedUpInstance {
    /// Adopts the base snapshot's version: data from before a major upgrade is restored with its old version.
    fn take_version_of(&mut self, base: &InstanceSettings) {
        let settings = &mut self.settings;
        if major_of(&settings.engine_version) != major_of(&base.engine_version) {
            settings.engine_version.clone_from(&base.engine_version);
            settings.version_asked.clone_from(&base.version_asked);
        }
    }
}

impl InstanceBackupRecords {
    /// Reads the backups from this process's possibly stale view of the catalog.
    pub(crate) fn from_view(context: &RequestContext<'_>) -> Result<InstanceBackupRecords> {
        let view = context.catalog().view();
        Ok(InstanceBackupRecords {
            logs: view.table()?,
            snapshots: view.table()?,
        })
    }

    async fn read(context: &RequestContext<'_>) -> Result<InstanceBackupRecords> {
        context.catalog().current_view().await?;
        InstanceBackupRecords::from_view(context)
    }

    fn log(&self, resource_id: &str) -> Option<&StoredRecord<InstanceContinuousBackup>> {
        self.logs.get(resource_id)
    }

    /// The PITR windows to which an instance can be restored, oldest first.
    fn restorable(&self, resource_id: &str, settings: &InstanceSettings) -> Vec<RestorableRange> {
        let Some(log) = self.log(resource_id) else {
            return Vec::new();
        };
        let automated = automated_of(self.snapshots.indexed(resource_id), resource_id);
        let days = settings.backup_retention_days;
        restorable_to(&log.record, &automated, days, UnixMillis::now())
    }

    /// An instance's latest restorable time.
    pub(crate) fn latest(
        &self,
        resource_id: &str,
        settings: &InstanceSettings,
    ) -> Option<UnixMillis> {
        self.window(resource_id, settings).map(|(_, latest)| latest)
    }

    /// An instance's PITR window: its earliest and latest restorable times.
    pub(crate) fn window(
        &self,
        resource_id: &str,
        settings: &InstanceSettings,
    ) -> Option<(UnixMillis, UnixMillis)> {
        let stretches = self.restorable(resource_id, settings);
        let first = stretches.first()?;
        let last = stretches.last()?;
        Some((first.earliest, last.latest))
    }

    /// The snapshot and log for a restore to a point in time; to the latest one where none is given.
    fn restore(
        &self,
        source: &BackedUpInstance,
        to: Option<UnixMillis>,
    ) -> Result<InstanceRestoreSource> {
        let id = &source.resource_id;
        let automated = automated_of(self.snapshots.indexed(id), id);
        let days = source.settings.backup_retention_days;
        let now = UnixMillis::now();
        let log = self.log(id).ok_or(UnrestorableReason::Nothing);
        let chosen = log.and_then(|log| choose_restore(id, &log.record, &automated, days, to, now));
        chosen.map_err(|why| restore_time::refused(&format!("DB instance {}", source.id), why))
    }
}

/// The instances that have automated backups, or had them when they were deleted.
fn sources(
    fleet: &RegionDatabaseRecords,
    backups: &InstanceBackupRecords,
) -> Vec<BackedUpInstance> {
    let instances = fleet.instances.iter().map(|stored| BackedUpInstance {
        id: stored.id.clone(),
        resource_id: stored.record.resource_id.clone(),
        settings: stored.record.settings.clone(),
        created_at: stored.record.created_at,
        is_there: true,
        region: None,
    });
    let mut all: Vec<BackedUpInstance> = instances.collect();
    for log in backups.logs.iter() {
        let Some(DeletedInstanceWithBackups {
            instance,
            created_at,
            settings,
            region,
        }) = &log.record.retained
        else {
            continue;
        };
        if all.iter().any(|source| source.resource_id == log.id) {
            continue;
        }
        all.push(BackedUpInstance {
            id: instance.clone(),
            resource_id: log.id.clone(),
            settings: settings.clone(),
            created_at: *created_at,
            is_there: false,
            region: region.clone(),
        });
    }
    all
}

/// The instance whose backups a point-in-time restore reads, with the snapshot and log to restore.
pub(crate) async fn source(
    context: &RequestContext<'_>,
    to: Option<UnixMillis>,
) -> Result<(BackedUpInstance, InstanceRestoreSource)> {
    let params = &context.params;
    let fleet = RegionDatabaseRecords::read(context).await?;
    let backups = InstanceBackupRecords::read(context).await?;
    let named = params.text("SourceDBInstanceIdentifier");
    let resource_id = params.text("SourceDbiResourceId");
    let arn = params.text("SourceDBInstanceAutomatedBackupsArn");
    let mut requested = [named, resource_id, arn].into_iter().flatten();
    let (Some(name), None) = (requested.next(), requested.next()) else {
        return refused(
            "Either SourceDBInstanceIdentifier, SourceDbiResourceId or SourceDBInstanceAutomatedBackupsArn must be \
             specified.",
        );
    };
    let present = match named {
        // This lookup also gives the right error for a cluster's member.
        Some(name) => Some(&fleet.find(context, name)?.record.resource_id),
        None => None,
    };
    let is_meant = |source: &BackedUpInstance| {
        present == Some(&source.resource_id)
            || resource_id.is_some_and(|id| source.resource_id.eq_ignore_ascii_case(id))
            || arn.is_some_and(|arn| arn_of(context, source) == arn)
    };
    let mut sources = sources(&fleet, &backups).into_iter();
    let missing = || RdsError::AutomatedBackupNotFound(name.to_owned());
    let mut source = sources.find(is_meant).ok_or_else(missing)?;
    if source.settings.backup_retention_days == 0 {
        return Err(RdsError::PointInTimeRestoreNotEnabled(source.id));
    }
    let restore = backups.restore(&source, to)?;
    let mut snapshots = backups.snapshots.iter();
    if let Some(base) = snapshots.find(|snapshot| snapshot.id == restore.snapshot) {
        source.take_version_of(&base.record.settings);
    }
    Ok((source, restore))
}

/// An automated backup's ARN, as in `arn:aws:rds:us-east-1:123456789012:auto-backup:ab-l7bmzbzx…`.
fn arn_of(context: &RequestContext<'_>, source: &BackedUpInstance) -> String {
    arn_in(
        &context.region.name,
        context.account,
        InstanceContinuousBackup::resource(&source.resource_id),
    )
}

/// `DescribeDBInstanceAutomatedBackups`.
pub(crate) async fn describe(context: &RequestContext<'_>) -> HandlerResult {
    let params = &context.params;
    let page = MarkerPageRequest::read(params)?;
    let filters = DescribeFilters::read(params, &FILTERS)?;
    let fleet = RegionDatabaseRecords::read(context).await?;
    let backups = InstanceBackupRecords::read(context).await?;
    let mut listed = sources(&fleet, &backups);
    let instance = params
        .text("DBInstanceIdentifier")
        .map(|name| id_of(context, name));
    let resource_id = params.text("DbiResourceId");
    let arn = params.text("DBInstanceAutomatedBackupsArn");
    listed.retain(|source| {
        source.settings.backup_retention_days > 0
            && cluster_named(&source.id).is_none()
            && instance.as_ref().is_none_or(|id| *id == source.id)
            && resource_id.is_none_or(|id| id.eq_ignore_ascii_case(&source.resource_id))
            && arn.is_none_or(|arn| arn == arn_of(context, source))
            && filters.pass(|name, value| match name {
                "status" => status(&fleet, &backups, source) == value,
                "db-instance-id" => source.id == id_of(context, value),
                _ => source.resource_id.eq_ignore_ascii_case(value),
            })
    });
    if let Some(requested) = resource_id.or(arn).filter(|_| listed.is_empty()) {
        return Err(RdsError::AutomatedBackupNotFound(requested.to_owned()));
    }
    let page = page.cut(listed, |source| source.resource_id.clone());
    Ok(page.into_result("DBInstanceAutomatedBackups", |source| {
        element(
            context,
            &fleet,
            &backups,
            &source,
            status(&fleet, &backups, &source),
        )
    }))
}

/// Describes the automated backups of one instance.
pub(crate) async fn describe_one(context: &RequestContext<'_>, resource_id: &str) -> HandlerResult {
    let fleet = RegionDatabaseRecords::read(context).await?;
    let backups = InstanceBackupRecords::read(context).await?;
    let own = sources(&fleet, &backups)
        .into_iter()
        .filter(|source| source.resource_id == resource_id);
    Ok(own
        .map(|source| {
            element(
                context,
                &fleet,
                &backups,
                &source,
                status(&fleet, &backups, &source),
            )
        })
        .collect())
}

/// The list of an instance's automated backups in other regions.
pub(crate) fn replications(fleet: &RegionDatabaseRecords, id: &str) -> XmlElement {
    XmlElement::list(
        "DBInstanceAutomatedBackupsReplications",
        fleet.replicated_backups(id),
        |arn| {
            XmlElement::new("DBInstanceAutomatedBackupsReplication")
                .field("DBInstanceAutomatedBackupsArn", arn)
        },
    )
}

fn is_replicated(fleet: &RegionDatabaseRecords, source: &BackedUpInstance) -> bool {
    let mut following = fleet.following.iter();
    !source.is_there
        && following.any(|stored| {
            stored.id == source.resource_id && stored.record.contact != SourceRegionContact::Ended
        })
}

fn status(
    fleet: &RegionDatabaseRecords,
    backups: &InstanceBackupRecords,
    source: &BackedUpInstance,
) -> &'static str {
    let is_begun = !backups
        .restorable(&source.resource_id, &source.settings)
        .is_empty();
    match (source.is_there, is_begun) {
        (_, true) if is_replicated(fleet, source) => "replicating",
        (_, false) if is_replicated(fleet, source) => "pending",
        (false, _) => "retained",
        (true, true) => "active",
        (true, false) => "creating",
    }
}

fn element(
    context: &RequestContext<'_>,
    fleet: &RegionDatabaseRecords,
    backups: &InstanceBackupRecords,
    source: &BackedUpInstance,
    status: &str,
) -> XmlElement {
    let settings = &source.settings;
    let window = backups.window(&source.resource_id, settings);
    let window = window.map(|(earliest, latest)| {
        XmlElement::new("RestoreWindow")
            .field("EarliestTime", earliest)
            .field("LatestTime", latest)
    });
    let region = source.region.as_ref().unwrap_or(&context.region.name);
    XmlElement::new("DBInstanceAutomatedBackup")
        .field(
            "DBInstanceArn",
            arn_in(region, context.account, format!("db:{}", source.id)),
        )
        .field("DbiResourceId", &source.resource_id)
        .field("Region", region)
        .field_if("KmsKeyId", settings.recorded.key.as_ref())
        .field("DBInstanceIdentifier", &source.id)
        .with_all(window)
        .with_all(source_fields(context, settings))
        .field("Status", status)
        .field_if("AvailabilityZone", settings.zone.as_ref())
        .field("InstanceCreateTime", source.created_at)
        .field_if("Iops", settings.iops)
        .field("OptionGroupName", option_group::of_settings(settings))
        .field("Encrypted", settings.storage_encrypted)
        .field("BackupRetentionPeriod", settings.backup_retention_days)
        .field("DBInstanceAutomatedBackupsArn", arn_of(context, source))
        .field("BackupTarget", "region")
        .with(tag_list(&settings.recorded.backup_tags))
        .with(replications(
            fleet,
            if source.is_there { &source.id } else { "" },
        ))
}

/// `DeleteDBInstanceAutomatedBackup`: of an instance that is gone.
pub(crate) async fn delete(context: &RequestContext<'_>) -> HandlerResult {
    let params = &context.params;
    let requested = params
        .text("DbiResourceId")
        .or(params.text("DBInstanceAutomatedBackupsArn"));
    let requested = requested.ok_or_else(|| {
        RdsError::InvalidCombination(String::from(
            "Either DbiResourceId or DBInstanceAutomatedBackupsArn must be specified.",
        ))
    })?;
    let is_arn = requested.parse::<Arn>().is_ok();
    retry(|| async {
        let fleet = RegionDatabaseRecords::read(context).await?;
        let backups = InstanceBackupRecords::read(context).await?;
        let mut sources = sources(&fleet, &backups).into_iter();
        let source = sources.find(|source| match is_arn {
            true => arn_of(context, source) == requested,
            false => source.resource_id.eq_ignore_ascii_case(requested),
        });
        let stored = source
            .as_ref()
            .and_then(|source| backups.log(&source.resource_id));
        let (Some(source), Some(stored)) = (&source, stored) else {
            return Err(RdsError::AutomatedBackupNotFound(requested.to_owned()));
        };
        if source.is_there || is_replicated(&fleet, source) {
            return Err(RdsError::InvalidAutomatedBackupState(source.id.clone()));
        }
        let view = element(context, &fleet, &backups, source, "deleting");
        let record = InstanceContinuousBackup {
            retained: None,
            ..stored.record.clone()
        };
        let txn = Txn::new().replace(stored, &record);
        context.commit(txn).await?;
        Ok(vec![view])
    })
    .await
}
