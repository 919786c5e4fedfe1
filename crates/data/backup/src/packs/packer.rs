//! Splits files into chunks, and groups the chunks that the archive lacks into objects (packs).

use std::collections::HashMap;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Component, Path, PathBuf};

use sha2::{Digest, Sha256};

use quorate_base::UnixMillis;

use super::manifest::{
    CHUNK_BYTES, ChunkPack, FileChunk, ManifestFileEntry, PackedSnapshotManifest,
};
use crate::background_reader::BackgroundStreamReader;

/// The size at which a pack, an archive object of file chunks, is full.
pub const PACK_BYTES: usize = 64 << 20;

/// A completed object of file chunks, ready for upload to the archive.
#[derive(Debug)]
pub struct CompletedChunkPack {
    /// The object's name in the archive.
    pub name: String,
    /// The content of the archive object that holds the file chunks.
    pub bytes: Vec<u8>,
}

/// Builds one snapshot, by packing its files' chunks into archive objects. All of its methods block.
pub struct ChunkPacker<S> {
    manifest: PackedSnapshotManifest,
    /// The name prefix of the snapshot's archive objects (packs).
    stem: String,
    now: UnixMillis,
    pack_bytes: usize,
    store: S,
    /// Maps each chunk's checksum to its index in the snapshot's manifest. The next field does so for the names of archive objects.
    chunks: HashMap<[u8; 32], usize>,
    packs: HashMap<String, usize>,
    /// An earlier snapshot's chunks that this one may reuse, by checksum, and the archive objects (packs) that hold them.
    earlier: (HashMap<[u8; 32], FileChunk>, Vec<ChunkPack>),
    /// The archive object (pack) that is being filled with chunks, with its index in the manifest.
    open: Option<(usize, Vec<u8>)>,
    compressor: zstd::bulk::Compressor<'static>,
}

impl<S: FnMut(CompletedChunkPack) -> io::Result<()>> ChunkPacker<S> {
    /// Starts a snapshot. Chunks are grouped into objects (packs) of about `pack_bytes`, and each is passed to `store` under a name
    /// that begins with `stem`.
    ///
    /// # Errors
    /// When there is no memory to compress with.
    pub fn new(
        stem: String,
        now: UnixMillis,
        pack_bytes: usize,
        store: S,
    ) -> io::Result<ChunkPacker<S>> {
        Ok(ChunkPacker {
            manifest: PackedSnapshotManifest::default(),
            stem,
            now,
            pack_bytes,
            store,
            chunks: HashMap::new(),
            packs: HashMap::new(),
            earlier: Default::default(),
            open: None,
            compressor: zstd::bulk::Compressor::new(1)?,
        })
    }

    /// Deduplicates this snapshot's chunks against the selected archive objects (packs) of an earlier snapshot.
    pub fn share(
        &mut self,
        earlier: PackedSnapshotManifest,
        is_shared: impl Fn(&ChunkPack) -> bool,
    ) {
        let chunks = earlier.chunks.into_iter();
        let chunks = chunks.filter(|chunk| is_shared(&earlier.packs[chunk.pack]));
        self.earlier = (
            chunks.map(|chunk| (chunk.sum, chunk)).collect(),
            earlier.packs,
        );
    }

    /// Adds all files and folders below `top` to the snapshot.
    ///
    /// # Errors
    /// Errors of file I/O and of `store`, or an entry that is neither file nor folder.
    pub fn add_tree(&mut self, top: &Path) -> io::Result<()> {
        let mut waiting = vec![PathBuf::new()];
        while let Some(folder) = waiting.pop() {
            for entry in fs::read_dir(top.join(&folder))? {
                let entry = entry?;
                let path = folder.join(entry.file_name());
                let kind = entry.file_type()?;
                if kind.is_dir() {
                    self.manifest.folders.push(relative(&path)?);
                    waiting.push(path);
                } else if kind.is_file() {
                    let file = File::open(entry.path())?;
                    if file.metadata()?.len() > CHUNK_BYTES as u64 {
                        self.add_file(&path, BackgroundStreamReader::new(file)?)?;
                    } else {
                        self.add_file(&path, file)?;
                    }
                } else {
                    return Err(unstorable(&path));
                }
            }
        }
        Ok(())
    }

    /// Adds the entries of a tar stream, or of several concatenated ones, and reads to the end.
    ///
    /// # Errors
    /// As [`ChunkPacker::add_tree`].
    pub fn add_tar(&mut self, from: impl Read) -> io::Result<()> {
        let mut archive = tar::Archive::new(from);
        archive.set_ignore_zeros(true);
        for entry in archive.entries()? {
            let entry = entry?;
            let path = entry.path()?.into_owned();
            match entry.header().entry_type() {
                tar::EntryType::Directory => self.manifest.folders.push(relative(&path)?),
                tar::EntryType::Regular => self.add_file(&path, entry)?,
                _ => return Err(unstorable(&path)),
            }
        }
        Ok(())
    }

    /// Records that the engine's backup tool must run its prepare step before a server can start on the files.
    pub fn mark_unprepared(&mut self) {
        self.manifest.is_unprepared = true;
    }

    /// Stores the last archive object of chunks, and returns the snapshot's manifest.
    ///
    /// # Errors
    /// Errors of `store`.
    pub fn finish(mut self) -> io::Result<PackedSnapshotManifest> {
        self.close_pack()?;
        self.manifest.folders.retain(|folder| !folder.is_empty());
        // A tar may have a file twice, and its last one counts.
        let files = &mut self.manifest.files;
        files.reverse();
        files.sort_by(|one, other| one.path.cmp(&other.path));
        files.dedup_by(|one, other| one.path == other.path);
        Ok(self.manifest)
    }

    /// Adds one file, by its path in the data folder.
    ///
    /// # Errors
    /// As [`ChunkPacker::add_tree`].
    pub fn add_file(&mut self, path: &Path, mut from: impl Read) -> io::Result<()> {
        let mut chunks = Vec::new();
        let mut bytes = Vec::with_capacity(CHUNK_BYTES);
        while from
            .by_ref()
            .take(CHUNK_BYTES as u64)
            .read_to_end(&mut bytes)?
            > 0
        {
            chunks.push(self.add_chunk(&bytes)?);
            bytes.clear();
        }
        let path = relative(path)?;
        self.manifest.files.push(ManifestFileEntry { path, chunks });
        Ok(())
    }

    fn add_chunk(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let sum: [u8; 32] = Sha256::digest(bytes).into();
        if let Some(known) = self.chunks.get(&sum) {
            return Ok(*known);
        }
        let chunk = match self.earlier.0.remove(&sum) {
            Some(stored) => FileChunk {
                pack: self.index_of(self.earlier.1[stored.pack].clone()),
                ..stored
            },
            None => self.pack(sum, bytes)?,
        };
        self.chunks.insert(sum, self.manifest.chunks.len());
        self.manifest.chunks.push(chunk);
        Ok(self.manifest.chunks.len() - 1)
    }

    fn index_of(&mut self, pack: ChunkPack) -> usize {
        *self.packs.entry(pack.name.clone()).or_insert_with(|| {
            self.manifest.packs.push(pack);
            self.manifest.packs.len() - 1
        })
    }

    fn pack(&mut self, sum: [u8; 32], bytes: &[u8]) -> io::Result<FileChunk> {
        let (pack, mut content) = self.open.take().unwrap_or_else(|| {
            let pack = ChunkPack {
                name: format!("{}-{:08}", self.stem, self.manifest.packs.len()),
                bytes: 0,
                made_at: self.now,
            };
            (self.index_of(pack), Vec::new())
        });
        let stored = self.compressor.compress(bytes)?;
        let chunk = FileChunk {
            sum,
            bytes: bytes.len() as u64,
            pack,
            at: content.len() as u64,
            stored_bytes: stored.len() as u64,
        };
        content.extend_from_slice(&stored);
        let is_full = content.len() >= self.pack_bytes;
        self.open = Some((pack, content));
        if is_full {
            self.close_pack()?;
        }
        Ok(chunk)
    }

    fn close_pack(&mut self) -> io::Result<()> {
        let Some((index, bytes)) = self.open.take() else {
            return Ok(());
        };
        let pack = &mut self.manifest.packs[index];
        pack.bytes = bytes.len() as u64;
        let name = pack.name.clone();
        (self.store)(CompletedChunkPack { name, bytes })
    }
}

/// Normalizes a relative path for the manifest; empty for the data folder itself.
fn relative(path: &Path) -> io::Result<String> {
    let name = |part| match part {
        Component::Normal(name) => name.to_str(),
        _ => None,
    };
    let parts = path.components().filter(|part| *part != Component::CurDir);
    let names: Option<Vec<&str>> = parts.map(name).collect();
    Ok(names.ok_or_else(|| unstorable(path))?.join("/"))
}

fn unstorable(path: &Path) -> io::Error {
    io::Error::other(format!(
        "{} is no plain file or folder of the data",
        path.display()
    ))
}
