//! The hook by which a service takes part in disaster recovery (`docs/design/archive.md`).

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use quorate_base::{AccountId, NodeId, RegionName, UnixMillis, ZoneName};

use crate::catalog_working_copy::CatalogRewriteDraft;
use crate::error::CatalogError;
use crate::local_catalog_copy::View;
use crate::record::Record;

/// A service's part in a recovery. It only rewrites records: its controller and agents then do their usual work.
///
/// A method fails if this build cannot read a record.
pub trait RecoveryHooks: Sync {
    /// The kind of resource that this service recovers, as in `instance`.
    fn kind(&self) -> &'static str;

    /// The service's catalog tables that disaster recovery does not restore: those about hosts and their disks, and events.
    fn local_tables(&self) -> &'static [&'static str];

    /// The service's catalog tables that describe its backups in the archive. They are archived unencrypted.
    fn backup_tables(&self) -> &'static [&'static str];

    /// Removes secrets from the catalog tables that are archived unencrypted, unless the backups' own objects contain them anyway.
    fn redact(&self, _backups: &mut CatalogRewriteDraft) -> Result<(), CatalogError> {
        Ok(())
    }

    /// Removes from the catalog tables that are archived unencrypted those secrets that otherwise appear only in encrypted objects.
    fn redact_encrypted(&self, _backups: &mut CatalogRewriteDraft) -> Result<(), CatalogError> {
        Ok(())
    }

    /// Whether a new archive object is known to belong to an unencrypted resource. All other objects are encrypted.
    fn is_unencrypted(&self, _catalog: &View, _object: &str) -> Result<bool, CatalogError> {
        Ok(false)
    }

    /// Lists the service's backups that a catalog copy describes.
    fn archived(
        &self,
        backups: &CatalogRewriteDraft,
    ) -> Result<Vec<RestorableBackupSummary>, CatalogError>;

    /// The names of the archive objects that a backup's manifest lists, or why the manifest cannot be read.
    fn parts(&self, _manifest: &[u8]) -> Result<Vec<String>, String> {
        Ok(Vec::new())
    }

    /// Adds one of another region's `backups` to a catalog, as a manual one. Returns its name there; none if that is taken.
    fn receive(
        &self,
        backups: &CatalogRewriteDraft,
        id: &str,
        catalog: &mut CatalogRewriteDraft,
    ) -> Result<Option<String>, CatalogError>;

    /// Ends all backups that are being written, in a catalog that resumes from an earlier state. The original region may still
    /// continue them. New ones begin automatically.
    fn fork(&self, catalog: &mut CatalogRewriteDraft, now: UnixMillis) -> Result<(), CatalogError>;

    /// Withdraws the parts of an unfinished backup or archived log that need the `missing` archive objects. New backups begin
    /// automatically.
    ///
    /// Returns the key of the backup's record, if the whole backup is now unusable and must be hidden from users.
    fn lose(
        &self,
        catalog: &mut CatalogRewriteDraft,
        backup: &RestorableBackupSummary,
        missing: &BTreeSet<String>,
        now: UnixMillis,
    ) -> Result<Option<String>, CatalogError>;

    /// Reports a damaged object of a backup, and has a base backup taken that does without it. No log is cut: earlier points in
    /// time may be all that is left.
    fn mend(
        &self,
        _catalog: &mut CatalogRewriteDraft,
        _backup: &RestorableBackupSummary,
        _damage: &BackupDamage,
    ) -> Result<DamagedBackupRemedy, CatalogError> {
        Ok(DamagedBackupRemedy::None)
    }

    /// Rewrites the catalog so that each of the service's resources is restored from its latest backup. It is called after `fork`.
    fn restore(
        &self,
        catalog: &mut CatalogRewriteDraft,
        now: UnixMillis,
    ) -> Result<Vec<ResourceRecoveryPlan>, CatalogError>;

    /// Rewrites the catalog so that each of the service's resources recovers from its copies in the one surviving `zone`. All other
    /// nodes come back empty. It is called after `fork`.
    fn survive(
        &self,
        catalog: &mut CatalogRewriteDraft,
        zone: &ZoneName,
        now: UnixMillis,
    ) -> Result<Vec<ResourceRecoveryPlan>, CatalogError>;

    /// A restored resource's progress.
    fn progress(
        &self,
        catalog: &CatalogRewriteDraft,
        id: &str,
    ) -> Result<ResourceRestoreStage, CatalogError>;
}

/// The finding that an object of a backup is damaged.
#[derive(Debug, Clone)]
pub struct BackupDamage {
    /// The region of the backup's resource.
    pub region: RegionName,
    /// Its account.
    pub account: AccountId,
    /// The text of its event.
    pub message: String,
    /// When it was found.
    pub at: UnixMillis,
}

/// A service's answer to a damaged backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DamagedBackupRemedy {
    /// Only its user can replace it.
    None,
    /// A new base backup is taken. The damaged backup still serves the times that do not need that object.
    NewBase,
    /// Likewise, and the damaged backup is of no use.
    Replacement,
}

/// The archive objects that the restore of one backup reads.
#[derive(Debug, Clone, Default)]
pub struct ObjectsNeededForRestore {
    /// The names of the archive objects.
    pub names: Vec<String>,
    /// A manifest object, which lists further objects.
    pub manifest: Option<String>,
}

/// One resource's backup in an archive: a snapshot, or a gapless stretch of archived log.
#[derive(Debug, Clone, Serialize)]
pub struct RestorableBackupSummary {
    /// The backup's name; none for an archived log.
    pub name: Option<String>,
    /// The resource that was backed up.
    pub resource: String,
    /// The earliest restorable time.
    pub earliest: UnixMillis,
    /// The latest restorable time.
    pub latest: UnixMillis,
    /// The id of the catalog record that describes the backup.
    pub id: String,
    /// Whether the backup is of an encrypted resource.
    pub encrypted: bool,
    /// The archive objects that hold the backup.
    #[serde(skip)]
    pub objects: ObjectsNeededForRestore,
}

impl RestorableBackupSummary {
    /// Describes a snapshot: a backup that can be restored only to the time `at`.
    #[must_use]
    pub fn snapshot(
        id: &str,
        resource: &str,
        at: UnixMillis,
        objects: ObjectsNeededForRestore,
        encrypted: bool,
    ) -> RestorableBackupSummary {
        RestorableBackupSummary {
            encrypted,
            name: Some(id.to_owned()),
            resource: resource.to_owned(),
            earliest: at,
            latest: at,
            id: id.to_owned(),
            objects,
        }
    }
}

/// The recovery plan for one resource after a disaster.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ResourceRecoveryPlan {
    /// The catalog id of the resource's record.
    pub id: String,
    /// The point in time of the resource's backup, if it is restored from one.
    pub as_of: Option<UnixMillis>,
    /// A description of where the recovered resource's data comes from, and what it may lack.
    pub source: String,
    /// The archive objects that the resource's disaster recovery reads.
    #[serde(skip)]
    pub objects: ObjectsNeededForRestore,
}

impl ResourceRecoveryPlan {
    /// The description of the data source for a recovered resource that had no backup.
    pub const EMPTY: &'static str = "EMPTY: it has no backup";

    /// The recovery plan for a resource that needs no backup, or has none.
    pub fn new(id: &str, source: impl Into<String>) -> ResourceRecoveryPlan {
        ResourceRecoveryPlan {
            id: id.to_owned(),
            as_of: None,
            source: source.into(),
            objects: ObjectsNeededForRestore::default(),
        }
    }
}

/// A restored resource's progress.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ResourceRestoreStage {
    /// The resource has no node yet, and needs one with this engine.
    Unplaced(String),
    /// The resource is still being restored after the disaster.
    UnderWay,
    /// The resource will be copied from another region, once that region is linked again.
    Later,
    /// The resource has been restored after the disaster, and is available.
    Back,
    /// The resource cannot be restored, with the reason if its record has one.
    Failed(Option<String>),
}

/// The nodes of a restored region that must start before any controller runs. Otherwise the first node would get every database
/// copy.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct NodesAwaitedAfterRestore(pub BTreeSet<NodeId>);

impl NodesAwaitedAfterRestore {
    /// The catalog id of the single `NodesAwaitedAfterRestore` record.
    pub const ID: &'static str = "nodes";
}

impl Record for NodesAwaitedAfterRestore {
    const TABLE: &'static str = "region/awaited";
    const VERSION: u32 = 1;
}

/// Whether an object of the archive belongs to the resource or snapshot with this resource id.
#[must_use]
pub fn is_object_of(object: &str, resource_id: &str) -> bool {
    object.split('/').any(|part| part == resource_id)
}
