//! Disaster recovery: from the archive, and from one zone (`docs/design/archive.md`).
//!
//! Owns the catalog's copies in the archive, their key, and the order of a recovery's steps. Must not know what a service's record
//! means: each service has a hook.

mod archiver;
mod audit;
mod awaited_nodes;
mod copy;
mod encryption;
mod fence;
mod history;
mod key;
mod mount;
mod objects;
mod progress;
mod restore;
mod scrub;
mod services;
mod survive;

pub use archiver::{CatalogArchiver, flush};
pub use awaited_nodes::await_nodes;
pub use copy::{CatalogCopy, landmark_of};
pub use encryption::{RegionKeys, encrypt_old_backups, keys_of_copies};
pub use history::adopt;
pub use key::{KeyState, close_key, key_state, open_ca, protect, read_key};
pub use objects::{fetch_backup, verify_backup};
pub use progress::await_current_voter;
pub use restore::{Restoration, RestoreOptions, lay_out};
pub use scrub::{ArchiveFindings, ArchiveScrub, SCRUB_METHOD};
pub use services::{Listed, ResourceRecovery};
pub use survive::Survival;
