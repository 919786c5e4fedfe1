//! Backups, restores, exports and imports: requests write the records, `crate::backups` does the work.

pub(super) mod continuous;
mod cross_region;
pub(super) mod export;
pub(super) mod export_import;
pub(super) mod import;
pub(super) mod on_demand;
pub(super) mod restore;
mod source_table;
