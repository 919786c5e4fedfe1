//! Carries catalog records, archive objects and TCP connections between linked regions (`docs/design/replicas.md`).
//!
//! All three travel as RPCs, so that a broken or slow link affects them all. This crate must not know what they mean.

mod cross_region_tunnel;
mod region_client;
mod remote_archive_fetch;
mod shared_backup_folders;

pub use cross_region_tunnel::offer_tunnels;
pub use region_client::{CrossRegionCallError, NeighbourRegion, offer};
pub use remote_archive_fetch::offer_objects;
pub use shared_backup_folders::LinkedRegionBackupAccess;
