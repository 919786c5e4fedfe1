//! Seals the folders of members with keys from the catalog, and says where that is not possible.
//!
//! Must not know what a folder holds, nor any service's records.

mod folder_seal;
mod refusal;

pub use folder_seal::{FolderSeal, REMEDY, SealError, UNSEALED};
pub use refusal::refusal;
