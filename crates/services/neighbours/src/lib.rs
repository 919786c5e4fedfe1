//! Carries catalog records, archive objects and TCP connections between linked regions (`docs/design/replicas.md`).
//!
//! All three travel as RPCs, so that a broken or slow link affects them all. This crate must not know what they mean.

mod archive_objects;
mod backup_shares;
mod region_client;
mod tunnel;

pub use archive_objects::offer_objects;
pub use backup_shares::RegionBackupShares;
pub use region_client::{NeighbourError, NeighbourRegion, offer};
pub use tunnel::offer_tunnels;
