//! Disaster recovery: from the archive, and from one zone (`docs/design/archive.md`).
//!
//! Owns the catalog's copies in the archive, their key, and the order of a recovery's steps. Must not know what a service's record
//! means: each service has a hook.

mod archive_key;
mod archiver;
mod awaited_nodes;
mod backup_encryption;
mod backup_verify_copy;
mod catalog_backup;
mod missing_backups;
mod node_fencing;
mod restore;
mod scrub;
mod service_hooks;
mod stale_quorum_prevention;
mod surviving_zone;
mod timeline;
mod unmounted_archive_check;

pub use archive_key::{
    ArchiveKeyPresence, key_state, make_key_private, open_ca, protect, read_key,
};
pub use archiver::{CatalogArchiver, flush};
pub use awaited_nodes::await_nodes;
pub use backup_encryption::{CatalogArchiveKeys, encrypt_old_backups, keys_of_copies};
pub use backup_verify_copy::{fetch_backup, verify_backup};
pub use catalog_backup::{CatalogBackup, marker_folder_of};
pub use restore::{RegionRestoreState, RestoreOptions, recreate_regions};
pub use scrub::{ArchiveScrubResult, ArchiveScrubber, SCRUB_METHOD};
pub use service_hooks::{ExpectedResourceRecovery, ListedResourceBackup};
pub use stale_quorum_prevention::await_current_voter;
pub use surviving_zone::SurvivingZonePlan;
pub use timeline::adopt;
