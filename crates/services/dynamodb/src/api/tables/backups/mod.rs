//! Backups, restores, exports and imports: requests write the records, `crate::backups` does the work.

mod begin_backup;
pub(super) mod continuous;
mod cross_region;
pub(super) mod export;
pub(super) mod export_import_common;
pub(super) mod import;
pub(super) mod on_demand;
pub(super) mod restore;
