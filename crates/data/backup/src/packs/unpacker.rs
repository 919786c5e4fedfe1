//! Restores a data folder from a snapshot's packs (objects of file chunks), reading each once.

use std::fs::{DirBuilder, File};
use std::io;
use std::num::NonZeroU64;
use std::os::unix::fs::{DirBuilderExt, FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use rustix::fs::{Advice, fadvise};
use sha2::{Digest, Sha256};

use super::manifest::{CHUNK_BYTES, PackedSnapshotManifest, damaged};

/// A destination of a snapshot's chunk: a file, and an offset in it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct ChunkRestoreLocation {
    chunk: usize,
    file: usize,
    at: u64,
}

/// Restores a snapshot's files into a folder, without fsync. All methods block.
#[derive(Debug)]
pub struct ChunkUnpacker {
    manifest: PackedSnapshotManifest,
    folder: PathBuf,
    /// For each archive object (pack), the file positions at which its chunks belong, ordered by chunk.
    places: Vec<Vec<ChunkRestoreLocation>>,
}

impl ChunkUnpacker {
    /// Makes the folders and empty files below `folder`, for their owner alone.
    ///
    /// # Errors
    /// File I/O errors.
    pub fn begin(manifest: PackedSnapshotManifest, folder: &Path) -> io::Result<ChunkUnpacker> {
        let make = |path: &Path| DirBuilder::new().recursive(true).mode(0o700).create(path);
        for path in &manifest.folders {
            make(&folder.join(path))?;
        }
        let mut places = vec![Vec::new(); manifest.packs.len()];
        for (file, entry) in manifest.files.iter().enumerate() {
            let path = folder.join(&entry.path);
            make(path.parent().unwrap_or(folder))?;
            File::options()
                .write(true)
                .create_new(true)
                .mode(0o600)
                .open(path)?;
            let mut at = 0;
            for &chunk in &entry.chunks {
                places[manifest.chunks[chunk].pack].push(ChunkRestoreLocation { chunk, file, at });
                at += manifest.chunks[chunk].bytes;
            }
        }
        places.iter_mut().for_each(|places| places.sort_unstable());
        Ok(ChunkUnpacker {
            manifest,
            folder: folder.to_owned(),
            places,
        })
    }

    /// The manifest of the snapshot that is unpacked.
    #[must_use]
    pub fn manifest(&self) -> &PackedSnapshotManifest {
        &self.manifest
    }

    /// Writes the chunks from one of the snapshot's archive objects (packs) into their files.
    ///
    /// # Errors
    /// File I/O errors; [`io::ErrorKind::InvalidData`] when a chunk is not what was stored.
    pub fn unpack_chunks(&self, pack: usize, content: &[u8]) -> io::Result<()> {
        let mut decompressor = zstd::bulk::Decompressor::new()?;
        let mut bytes = Vec::with_capacity(CHUNK_BYTES);
        for places in self.places[pack].chunk_by(|one, next| one.chunk == next.chunk) {
            let chunk = &self.manifest.chunks[places[0].chunk];
            let range = usize::try_from(chunk.at)
                .ok()
                .zip(usize::try_from(chunk.stored_bytes).ok());
            let stored = range.and_then(|(at, bytes)| content.get(at..at + bytes));
            let stored = stored.ok_or_else(|| damaged("a pack is cut short"))?;
            bytes.clear();
            decompressor
                .decompress_to_buffer(stored, &mut bytes)
                .map_err(damaged)?;
            if <[u8; 32]>::from(Sha256::digest(&bytes)) != chunk.sum {
                return Err(damaged("a chunk has another checksum"));
            }
            for place in places {
                let path = self.folder.join(&self.manifest.files[place.file].path);
                let file = File::options().write(true).open(path)?;
                file.write_all_at(&bytes, place.at)?;
                // Start writeback early, so that the final fsync has less to do.
                fadvise(
                    &file,
                    place.at,
                    NonZeroU64::new(chunk.bytes),
                    Advice::DontNeed,
                )?;
            }
        }
        Ok(())
    }
}
