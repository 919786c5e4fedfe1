//! A data folder of any size as objects of bounded size, which later snapshots of it share.
//!
//! ```text
//!   file ─ cut every 4 MiB ─► chunk, known by its SHA-256 ─ zstd ─► pack of about 64 MiB
//!   manifest:  folders · files, each a list of chunks · where each chunk lies · the packs' names
//! ```
//!
//! Engines change their files in place, so a cut at fixed offsets finds what has not changed.

mod manifest;
mod packer;
mod unpacker;

pub(crate) use manifest::is_within;
pub use manifest::{Manifest, Pack};
pub use packer::{FullPack, PACK_BYTES, Packer};
pub use unpacker::Unpacker;

#[cfg(test)]
mod tests;
