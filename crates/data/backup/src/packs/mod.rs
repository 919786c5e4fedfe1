//! Incremental snapshots: stores a data folder as packs, archive objects of bounded size that later snapshots can reuse.
//!
//! ```text
//!   file ─ cut every 4 MiB ─► chunk, known by its SHA-256 ─ zstd ─► pack of about 64 MiB
//!   manifest:  folders · files, each a list of chunks · where each chunk lies · the packs' names
//! ```
//!
//! Engines change their files in place, so chunks at fixed offsets are enough to detect unchanged data.

mod manifest;
mod packer;
mod unpacker;

pub(crate) use manifest::is_within;
pub use manifest::{ChunkPack, PackedSnapshotManifest};
pub use packer::{ChunkPacker, CompletedChunkPack, PACK_BYTES};
pub use unpacker::ChunkUnpacker;

#[cfg(test)]
mod tests;
