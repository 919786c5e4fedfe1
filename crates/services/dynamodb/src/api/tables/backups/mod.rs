//! Backups, restores, exports and imports: requests write the records, `crate::backups` does the work.

pub(super) mod continuous;
pub(super) mod export;
mod far;
pub(super) mod import;
pub(super) mod on_demand;
pub(super) mod restore;
mod source;
pub(super) mod transfer;
