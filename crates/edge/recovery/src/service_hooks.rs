//! Combines the backup and recovery hooks of all services.

use serde::{Deserialize, Serialize};

use quorate_control::{
    CatalogError, CatalogRewriteDraft, DiskRollbackCounter, DrainingNode, NodesAwaitedAfterRestore,
    Record, RecoveryHooks, RegionLink, ResourceRecoveryPlan, ResourceRestoreStage,
    RestorableBackupSummary,
};

use quorate_network::{FloatingAddress, PublishedNetworkSettings};

use crate::archive_key::ArchiveKeysRecord;

pub(crate) type RecoverableService = &'static dyn RecoveryHooks;

pub(crate) const SERVICES: [RecoverableService; 4] = [
    &quorate_rds::recovery::InstanceDisasterRecovery,
    &quorate_aurora::recovery::ClusterDisasterRecovery,
    &quorate_dynamodb::recovery::TableDisasterRecovery,
    &quorate_elasticache::recovery::CacheDisasterRecovery,
];

/// Catalog tables that are not backed up, besides those that services list. A restored region must not resume an injected fault,
/// nor contact the original's linked regions.
const LOCAL_TABLES: [&str; 17] = [
    DiskRollbackCounter::TABLE,
    NodesAwaitedAfterRestore::TABLE,
    DrainingNode::TABLE,
    RegionLink::TABLE,
    PublishedNetworkSettings::TABLE,
    FloatingAddress::TABLE,
    "region/gateway",
    "cloudtrail/event",
    "delivery/checkpoint",
    "delivery/event-cursor",
    "delivery/log-cursor",
    "region/job-lease",
    "region/lost-protection",
    "fis/experiment",
    "fis/pulse",
    "fis/outage",
    "fis/cut",
];

/// One backup in an archive, with the kind of resource that it belongs to.
#[derive(Serialize)]
pub struct ListedResourceBackup {
    /// The kind of resource that was backed up, as in `instance`.
    pub kind: &'static str,
    /// The backup's name, restorable times and archive objects.
    #[serde(flatten)]
    pub backup: RestorableBackupSummary,
    #[serde(skip)]
    pub(crate) service: RecoverableService,
}

/// One resource's expected recovery outcome, with its kind.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ExpectedResourceRecovery {
    /// The resource's kind, as in `instance`.
    pub kind: String,
    /// The expected outcome of the recovery.
    #[serde(flatten)]
    pub fate: ResourceRecoveryPlan,
}

impl ExpectedResourceRecovery {
    pub(crate) fn service(&self) -> Option<RecoverableService> {
        SERVICES
            .into_iter()
            .find(|service| service.kind() == self.kind)
    }

    /// The resource's recovery progress.
    pub fn progress(
        &self,
        catalog: &CatalogRewriteDraft,
    ) -> Result<ResourceRestoreStage, CatalogError> {
        let unknown = Ok(ResourceRestoreStage::Failed(None));
        self.service()
            .map_or(unknown, |service| service.progress(catalog, &self.fate.id))
    }
}

/// Runs one recovery step for each service, and collects the expected outcome of each resource.
pub(crate) fn expected_outcomes(
    mut step: impl FnMut(RecoverableService) -> Result<Vec<ResourceRecoveryPlan>, CatalogError>,
) -> Result<Vec<ExpectedResourceRecovery>, CatalogError> {
    let mut all = Vec::new();
    for service in SERVICES {
        let fates = step(service)?.into_iter();
        all.extend(fates.map(|fate| ExpectedResourceRecovery {
            kind: service.kind().to_owned(),
            fate,
        }));
    }
    Ok(all)
}

/// Removes from a catalog the tables that are not backed up.
pub(crate) fn drop_local_tables(mut catalog: CatalogRewriteDraft) -> CatalogRewriteDraft {
    catalog.drop_tables(&LOCAL_TABLES);
    catalog.drop_tables(&SERVICES.map(RecoveryHooks::local_tables).concat());
    catalog
}

/// The tables of a catalog that describe the resources' backups in the archive.
pub(crate) fn backups_of(
    mut catalog: CatalogRewriteDraft,
) -> Result<CatalogRewriteDraft, CatalogError> {
    if catalog
        .read::<ArchiveKeysRecord>(ArchiveKeysRecord::ID)?
        .is_some()
    {
        SERVICES
            .iter()
            .try_for_each(|service| service.redact_encrypted(&mut catalog))?;
    }
    catalog.keep_tables(&SERVICES.map(RecoveryHooks::backup_tables).concat());
    SERVICES
        .iter()
        .try_for_each(|service| service.redact(&mut catalog))?;
    Ok(catalog)
}

/// The backups that a catalog describes.
pub(crate) fn listed(
    catalog: &CatalogRewriteDraft,
) -> Result<Vec<ListedResourceBackup>, CatalogError> {
    let mut all = Vec::new();
    for service in SERVICES {
        let rows = service.archived(catalog)?.into_iter();
        all.extend(rows.map(|backup| ListedResourceBackup {
            kind: service.kind(),
            backup,
            service,
        }));
    }
    Ok(all)
}
