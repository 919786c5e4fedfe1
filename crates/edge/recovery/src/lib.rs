//! Disaster recovery: from the archive, and from one zone (`docs/design/archive.md`).
//!
//! Owns the catalog's copies in the archive, their key, and the order of a recovery's steps. Must not know what a service's record
//! means: each service has a hook.

mod archive_key;
mod archive_mount;
mod archiver;
mod awaited_nodes;
mod backup_objects;
mod catalog_backup;
mod encryption;
mod missing_backups;
mod node_fencing;
mod restore;
mod scrub;
mod service_hooks;
mod stale_voter_check;
mod surviving_zone;
mod timeline;

pub use archive_key::{
    ArchiveKeyPresence, key_state, make_key_private, open_ca, protect, read_key,
};
pub use archiver::{CatalogArchiver, flush};
pub use awaited_nodes::await_nodes;
pub use backup_objects::{fetch_backup, verify_backup};
pub use catalog_backup::{CatalogBackup, marker_folder_of};
pub use encryption::{CatalogArchiveKeys, encrypt_old_backups, keys_of_copies};
pub use restore::{RegionRestoreState, RestoreOptions, recreate_regions};
pub use scrub::{ArchiveScrubResult, ArchiveScrubber, SCRUB_METHOD};
pub use service_hooks::{ExpectedResourceRecovery, ListedBackup};
pub use stale_voter_check::await_current_voter;
pub use surviving_zone::SurvivingZonePlan;
pub use timeline::adopt;
