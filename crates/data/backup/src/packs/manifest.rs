//! The manifest of a snapshot: its files, and the packs that hold their chunks.
//!
//! Format 2 of snapshots: the line `quorate-snapshot 2`, then the manifest in postcard, in zstd with its checksum. Format 3 has
//! the line `quorate-snapshot 3`, and is the same but for its meaning: the engine's tool must prepare the files before a start.

use std::io::{self, Write};
use std::path::{Component, Path};

use serde::{Deserialize, Serialize};

use quorate_base::UnixMillis;

const MAGIC: &[u8] = b"quorate-snapshot 2\n";
const UNPREPARED_MAGIC: &[u8] = b"quorate-snapshot 3\n";
/// The size of the chunks into which a snapshot splits files. A file's last chunk may be shorter.
pub(super) const CHUNK_BYTES: usize = 4 << 20;
/// Maximum age of an archive object of file chunks (pack) that a new snapshot may reuse. So a corrupt pack affects at most a week
/// of snapshots.
const SHARED_FOR_MS: u64 = 7 * 24 * 3_600_000;

/// A snapshot's manifest: maps the files of a data folder to their chunks, and those to archive objects (packs).
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PackedSnapshotManifest {
    /// The folders' relative paths.
    pub(super) folders: Vec<String>,
    pub(super) files: Vec<ManifestFileEntry>,
    pub(super) chunks: Vec<FileChunk>,
    pub(super) packs: Vec<ChunkPack>,
    #[serde(skip)]
    pub(super) is_unprepared: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ManifestFileEntry {
    pub(super) path: String,
    /// The file's chunks in order, as indexes into the manifest's `chunks`.
    pub(super) chunks: Vec<usize>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct FileChunk {
    pub(super) sum: [u8; 32],
    pub(super) bytes: u64,
    /// The index of the pack (archive object) that holds the chunk. The next field is its offset there.
    pub(super) pack: usize,
    pub(super) at: u64,
    pub(super) stored_bytes: u64,
}

/// An archive object that holds chunks of a snapshot's files.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChunkPack {
    /// The name of this archive object of file chunks (pack).
    pub name: String,
    /// The object's size in the archive.
    pub bytes: u64,
    /// The start time of the snapshot that wrote this archive object.
    pub made_at: UnixMillis,
}

impl PackedSnapshotManifest {
    /// The archive objects (packs) that a restore of this snapshot needs.
    #[must_use]
    pub fn packs(&self) -> &[ChunkPack] {
        &self.packs
    }

    /// Prefixes the names of the snapshot's archive objects (packs) with a folder, which ends in `/`.
    pub fn move_below(&mut self, folder: &str) {
        self.packs
            .iter_mut()
            .for_each(|pack| pack.name.insert_str(0, folder));
    }

    /// Whether the engine's backup tool must run its prepare step (redo log replay) before a server can start on the files.
    #[must_use]
    pub fn is_unprepared(&self) -> bool {
        self.is_unprepared
    }

    /// The total size of the snapshot's files, in bytes.
    #[must_use]
    pub fn data_bytes(&self) -> u64 {
        let chunks = self.files.iter().flat_map(|file| &file.chunks);
        chunks.map(|chunk| self.chunks[*chunk].bytes).sum()
    }

    /// The archive objects (packs) that the next snapshot may reuse: recent ones of which this snapshot still references at least
    /// half.
    #[must_use]
    pub fn reusable_packs(&self, now: UnixMillis) -> Vec<&ChunkPack> {
        let mut needed = vec![0; self.packs.len()];
        for chunk in &self.chunks {
            needed[chunk.pack] += chunk.stored_bytes;
        }
        let is_worth = |(pack, needed): &(&ChunkPack, u64)| {
            needed * 2 >= pack.bytes && now.millis_since(pack.made_at) < SHARED_FOR_MS
        };
        let packs = self.packs.iter().zip(needed).filter(is_worth);
        packs.map(|(pack, _)| pack).collect()
    }

    /// Serializes and compresses the manifest.
    ///
    /// # Errors
    /// When there is no memory to compress with.
    pub fn encode(&self) -> io::Result<Vec<u8>> {
        let magic = if self.is_unprepared {
            UNPREPARED_MAGIC
        } else {
            MAGIC
        };
        let mut packed = zstd::Encoder::new(magic.to_vec(), 1)?;
        packed.include_checksum(true)?;
        packed.write_all(&postcard::to_vec(self).map_err(io::Error::other)?)?;
        packed.finish()
    }

    /// Reads what [`PackedSnapshotManifest::encode`] gave.
    ///
    /// # Errors
    /// [`io::ErrorKind::InvalidData`] when it is damaged or of another version.
    pub fn decode(bytes: &[u8]) -> io::Result<PackedSnapshotManifest> {
        let unprepared = bytes.strip_prefix(UNPREPARED_MAGIC);
        let packed = unprepared.or(bytes.strip_prefix(MAGIC));
        let packed = packed.ok_or_else(|| damaged("its manifest has an unknown version"))?;
        let plain = zstd::decode_all(packed).map_err(damaged)?;
        let manifest = PackedSnapshotManifest {
            is_unprepared: unprepared.is_some(),
            ..postcard::from_bytes(&plain).map_err(damaged)?
        };
        if manifest.is_valid() {
            Ok(manifest)
        } else {
            Err(damaged("its manifest names something outside itself"))
        }
    }

    fn is_valid(&self) -> bool {
        let mut paths = self
            .folders
            .iter()
            .chain(self.files.iter().map(|file| &file.path));
        let mut used = self.files.iter().flat_map(|file| &file.chunks);
        let fits = |chunk: &FileChunk| {
            let end = chunk.at.checked_add(chunk.stored_bytes);
            let pack = self.packs.get(chunk.pack).zip(end);
            chunk.bytes <= CHUNK_BYTES as u64 && pack.is_some_and(|(pack, end)| end <= pack.bytes)
        };
        paths.all(|path| is_within(path))
            && used.all(|chunk| *chunk < self.chunks.len())
            && self.chunks.iter().all(fits)
    }
}

/// Whether a path stays within the folder that it is relative to.
pub(crate) fn is_within(path: &str) -> bool {
    let mut parts = Path::new(path).components();
    !path.is_empty() && parts.all(|part| matches!(part, Component::Normal(_)))
}

pub(super) fn damaged(why: impl ToString) -> io::Error {
    io::Error::new(
        io::ErrorKind::InvalidData,
        format!("the snapshot is damaged: {}", why.to_string()),
    )
}
