//! The files that hold pages.
//!
//! ```text
//! file   magic 8 · version 4 · entries
//! entry  the key of its row 21 · stored bytes 4 · the compressed page; from version 3 on it is sealed, with that key as the context
//! ```
//!
//! The index rows hold the pages' checksums. Each start begins a new file, so nothing is appended behind a torn end.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use bytes::{Buf, BufMut, Bytes};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use quorate_cipher::{Cipher, TRAILER_BYTES};

use super::index_rows::{PageFileAddress, PageVersionKey};
use crate::protocol::Lz4Bytes;

const HEADER: &[u8; 12] = b"QvolPage\x03\0\0\0";
const ENTRY_HEADER_BYTES: usize = size_of::<PageVersionKey>() + size_of::<u32>();
const SUFFIX: &str = ".pages";

/// A page to be appended to a page file. A relocated page keeps its checksum, so corruption stays detectable.
pub(super) struct NewPageFileEntry {
    pub(super) bytes: Bytes,
    pub(super) plain_bytes: usize,
    pub(super) moved_from: Option<PageFileAddress>,
}

impl NewPageFileEntry {
    /// Appends the encrypted page to `out`, and returns the checksum to store in its index row.
    fn put(&self, out: &mut Vec<u8>, key: &PageVersionKey, cipher: &Cipher) -> u64 {
        if let Some(old) = self.moved_from.filter(|old| old.is_encrypted) {
            out.put_slice(&self.bytes);
            return old.checksum;
        }
        let from = out.len();
        cipher.encrypt_onto(out, key, |out| out.put_slice(&self.bytes));
        let damaged = self
            .moved_from
            .filter(|old| old.checksum != xxh3_64(&self.bytes));
        damaged.map_or_else(|| xxh3_64(&out[from..]), |old| old.checksum)
    }

    fn stored_bytes(&self) -> usize {
        let is_encrypted = self.moved_from.is_some_and(|old| old.is_encrypted);
        self.bytes.len() + if is_encrypted { 0 } else { TRAILER_BYTES }
    }
}

impl From<Lz4Bytes> for NewPageFileEntry {
    fn from(page: Lz4Bytes) -> NewPageFileEntry {
        NewPageFileEntry {
            plain_bytes: page.plain_bytes(),
            moved_from: None,
            bytes: page.0,
        }
    }
}

/// The total size of a page file's live entries, including their headers. An entry is live while the page index points to it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct PageFileLiveBytes {
    pub(super) stored_bytes: u64,
    pub(super) plain_bytes: u64,
}

impl PageFileLiveBytes {
    /// Replaces a page file's corrupt count of live entries. It never reaches zero, so the file is never deleted.
    pub(super) const UNKNOWN: PageFileLiveBytes = PageFileLiveBytes {
        stored_bytes: 1 << 40,
        plain_bytes: 0,
    };

    pub(super) fn add(&mut self, address: PageFileAddress) {
        self.stored_bytes += (ENTRY_HEADER_BYTES + address.stored_bytes) as u64;
        self.plain_bytes += (ENTRY_HEADER_BYTES + address.plain_bytes) as u64;
    }

    pub(super) fn remove(&mut self, address: PageFileAddress) {
        let less = |all: u64, bytes| all.saturating_sub((ENTRY_HEADER_BYTES + bytes) as u64);
        self.stored_bytes = less(self.stored_bytes, address.stored_bytes);
        self.plain_bytes = less(self.plain_bytes, address.plain_bytes);
    }
}

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct PageFileUsage {
    pub(super) file_bytes: u64,
    pub(super) live: PageFileLiveBytes,
    /// Whether corruption keeps some of the file's live pages from being moved. The file then stays until they are replaced.
    pub(super) is_stuck: bool,
    /// Whether the migration to encryption at rest has found this page file to be encrypted already.
    is_known_encrypted: bool,
}

/// The folder of page files. It keeps none open for reading: a node may have many thousands.
#[derive(Clone)]
pub(super) struct PageFileFolder {
    pub(super) path: PathBuf,
    cipher: Cipher,
}

impl PageFileFolder {
    pub(super) fn open(folder: &Path, cipher: Cipher) -> io::Result<PageFileFolder> {
        fs::create_dir_all(folder)?;
        File::open(folder.join(".."))?.sync_all()?;
        Ok(PageFileFolder {
            path: folder.to_owned(),
            cipher,
        })
    }

    pub(super) fn path(&self, file: u32) -> PathBuf {
        self.path.join(format!("{file:08x}{SUFFIX}"))
    }

    /// Reads a page from its page file; none if the file is missing, too short or corrupt.
    pub(super) fn read(
        &self,
        key: &PageVersionKey,
        address: PageFileAddress,
    ) -> io::Result<Option<Bytes>> {
        let mut bytes = vec![0; address.stored_bytes];
        let file = File::open(self.path(address.file));
        match file.and_then(|file| file.read_exact_at(&mut bytes, address.offset)) {
            Ok(()) if xxh3_64(&bytes) == address.checksum => {
                let bytes = if address.is_encrypted {
                    self.cipher.decrypt(key, &bytes).ok()
                } else {
                    Some(bytes)
                };
                Ok(bytes.and_then(|bytes| Lz4Bytes(bytes.into()).plain()))
            }
            Ok(()) => Ok(None),
            Err(e)
                if matches!(
                    e.kind(),
                    io::ErrorKind::NotFound | io::ErrorKind::UnexpectedEof
                ) =>
            {
                Ok(None)
            }
            Err(e) => Err(e),
        }
    }

    /// The key, offset and bytes of each entry of a page file, up to the first truncated entry.
    pub(super) fn entries(&self, file: u32) -> io::Result<Vec<(PageVersionKey, u64, Bytes)>> {
        let all = match fs::read(self.path(file)) {
            Err(e) if e.kind() == io::ErrorKind::NotFound => Bytes::new(),
            read => read?.into(),
        };
        let mut rest = all.slice(HEADER.len().min(all.len())..);
        let next = || {
            let mut key = PageVersionKey::default();
            rest.try_copy_to_slice(&mut key).ok()?;
            let length = rest.try_get_u32_le().ok()? as usize;
            let offset = (all.len() - rest.len()) as u64;
            (length <= rest.len()).then(|| (key, offset, rest.split_to(length)))
        };
        Ok(std::iter::from_fn(next).collect())
    }
}

/// Appends pages to the page files, and tracks each file's live data.
pub(super) struct PageFileAppender {
    folder: PageFileFolder,
    file_bytes_max: u64,
    pub(super) usage: BTreeMap<u32, PageFileUsage>,
    next_number: u32,
    newest: Option<(u32, File)>,
}

impl PageFileAppender {
    pub(super) fn open(
        folder: PageFileFolder,
        file_bytes_max: u64,
        live: Vec<(u32, PageFileLiveBytes)>,
    ) -> io::Result<PageFileAppender> {
        let mut usage: BTreeMap<u32, PageFileUsage> = BTreeMap::new();
        for (number, live) in live {
            usage.entry(number).or_default().live = live;
        }
        for entry in fs::read_dir(&folder.path)? {
            let entry = entry?;
            let name = entry.file_name();
            let hex = name.to_str().and_then(|name| name.strip_suffix(SUFFIX));
            if let Some(Ok(number)) = hex.map(|hex| u32::from_str_radix(hex, 16)) {
                usage.entry(number).or_default().file_bytes = entry.metadata()?.len();
            }
        }
        Ok(PageFileAppender {
            next_number: usage.last_key_value().map_or(0, |(last, _)| last + 1),
            folder,
            file_bytes_max,
            usage,
            newest: None,
        })
    }

    /// The number of the page file that is open for appends.
    pub(super) fn newest(&self) -> Option<u32> {
        self.newest.as_ref().map(|(number, _)| *number)
    }

    /// Finds an unencrypted page file of an older release. `is_stuck` selects either the files that corruption keeps from being
    /// emptied, or the others.
    pub(super) fn unencrypted(&mut self, is_stuck: bool) -> io::Result<Option<u32>> {
        let newest = self.newest();
        for (number, usage) in &mut self.usage {
            if usage.is_known_encrypted
                || usage.is_stuck != is_stuck
                || usage.file_bytes == 0
                || Some(*number) == newest
            {
                continue;
            }
            let mut header = [0; HEADER.len()];
            let read = File::open(self.folder.path(*number))?.read_at(&mut header, 0)?;
            if header[..read] != *HEADER {
                return Ok(Some(*number));
            }
            usage.is_known_encrypted = true;
        }
        Ok(None)
    }

    /// Writes and syncs pages, and returns their addresses in the same order.
    pub(super) fn append(
        &mut self,
        pages: &[(PageVersionKey, NewPageFileEntry)],
    ) -> io::Result<Vec<PageFileAddress>> {
        if pages.is_empty() {
            return Ok(Vec::new());
        }
        let (number, file) = match self.newest.take() {
            Some(newest) => newest,
            None => self.create()?,
        };
        let usage = self.usage.entry(number).or_default();
        let sizes = pages
            .iter()
            .map(|(_, page)| ENTRY_HEADER_BYTES + page.stored_bytes());
        let mut out = Vec::with_capacity(HEADER.len() + sizes.sum::<usize>());
        if usage.file_bytes == 0 {
            out.put_slice(HEADER);
        }
        let mut addresses = Vec::with_capacity(pages.len());
        for (key, page) in pages {
            out.put_slice(key);
            out.put_u32_le(u32::try_from(page.stored_bytes()).expect("pages are small"));
            addresses.push(PageFileAddress {
                file: number,
                offset: usage.file_bytes + out.len() as u64,
                stored_bytes: page.stored_bytes(),
                plain_bytes: page.plain_bytes,
                checksum: page.put(&mut out, key, &self.folder.cipher),
                is_encrypted: true,
            });
        }
        file.write_all_at(&out, usage.file_bytes)?;
        file.sync_data()?;
        usage.file_bytes += out.len() as u64;
        self.newest = (usage.file_bytes < self.file_bytes_max).then_some((number, file));
        Ok(addresses)
    }

    fn create(&mut self) -> io::Result<(u32, File)> {
        let number = self.next_number;
        self.next_number += 1;
        let file = File::create_new(self.folder.path(number))?;
        File::open(&self.folder.path)?.sync_all()?;
        Ok((number, file))
    }

    /// Removes a page file. If a crash undoes the removal, the file has no live entries and is removed again.
    pub(super) fn remove(&mut self, number: u32) -> io::Result<()> {
        self.usage.remove(&number);
        match fs::remove_file(self.folder.path(number)) {
            Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed,
        }
    }
}
