//! Disaster recovery: from the archive, and from one zone (`docs/design/archive.md`).
//!
//! Owns the catalog's copies in the archive, their key, and the order of a recovery's steps. Must not know what a service's record
//! means: each service has a hook.

mod archive_encryption_policy;
mod archive_key;
mod archive_reconciliation;
mod archiver;
mod awaited_nodes;
mod backup_verify_and_fetch;
mod catalog_backup;
mod catalog_timeline;
mod lagging_voter_wait;
mod node_fencing;
mod restore;
mod scrub;
mod service_hooks;
mod surviving_zone;
mod unmounted_archive_check;

pub use archive_encryption_policy::{CatalogArchiveKeys, encrypt_old_backups, keys_of_copies};
pub use archive_key::{
    ArchiveKeyPresence, key_state, make_key_private, open_ca, protect, read_key,
};
pub use archiver::{CatalogArchiver, flush};
pub use awaited_nodes::await_nodes;
pub use backup_verify_and_fetch::{fetch_backup, verify_backup};
pub use catalog_backup::{CatalogBackup, marker_folder_of};
pub use catalog_timeline::adopt;
pub use lagging_voter_wait::await_current_voter;
pub use restore::{RegionRestoreState, RestoreOptions, recreate_regions};
pub use scrub::{ArchiveScrubResult, ArchiveScrubber, SCRUB_METHOD};
pub use service_hooks::{ExpectedResourceRecovery, ListedResourceBackup};
pub use surviving_zone::SurvivingZonePlan;
