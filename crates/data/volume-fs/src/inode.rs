//! The in-memory inode of a file, folder or link.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use quorate_volume::protocol::Lsn;

use crate::extents::FileExtentMap;
use crate::metadata_heap::MetadataRowId;
use crate::metadata_row_encoding::{INODE_BYTES, InodeRow};
use crate::write_batch::DirEntryName;

/// The root folder's number.
pub(crate) const ROOT: u64 = 1;

const TYPE: u32 = 0o170_000;
const FOLDER: u32 = 0o040_000;
const FILE: u32 = 0o100_000;
const LINK: u32 = 0o120_000;

/// An inode number, stable for the file's lifetime.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ino(pub u64);

impl Ino {
    /// The root folder.
    pub const ROOT: Ino = Ino(ROOT);
}

/// A file's attributes, as `stat` reports them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FileAttributes {
    /// The inode number.
    pub ino: Ino,
    /// Type and permissions, as in `st_mode`.
    pub mode: u32,
    /// The user id of the file's owner.
    pub uid: u32,
    /// Owner's group.
    pub gid: u32,
    /// Device number of a special file.
    pub rdev: u32,
    /// The number of hard links.
    pub links: u32,
    /// The file's length in bytes.
    pub size: u64,
    /// The number of volume pages allocated to the file.
    pub pages: u64,
    /// The volume's page size in bytes.
    pub page_bytes: u64,
    /// The access time. Only explicit updates change it.
    pub atime: SystemTime,
    /// Last change of the contents.
    pub mtime: SystemTime,
    /// The last change of contents or attributes.
    pub ctime: SystemTime,
}

#[derive(Debug)]
pub(crate) struct Inode {
    pub(crate) attributes: InodeRow,
    /// The location of the inode's row in the file system's metadata pages. The next field is the row's stored content.
    pub(crate) row: MetadataRowId,
    pub(crate) stored: [u8; INODE_BYTES],
    pub(crate) extents: FileExtentMap,
    /// The folder's entries; none for other inodes.
    pub(crate) folder: Option<FolderContents>,
    /// The number of directory entries that refer to this inode.
    pub(crate) links: u32,
    /// The kernel's lookup count.
    pub(crate) lookups: u64,
    /// The LSN after the last atomic batch of writes that changed this inode.
    pub(crate) last: Lsn,
    /// Incremented whenever pages are unmapped from the file, so that unlocked reads can detect it.
    pub(crate) pages_lost: u64,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct FolderContents {
    pub(crate) parent: u64,
    pub(crate) entries: BTreeMap<DirEntryName, FolderEntry>,
    /// The folder's names by `readdir` cookie. A listing can resume after a cookie even if earlier entries were added or removed.
    pub(crate) order: BTreeMap<u64, DirEntryName>,
    /// How many of the entries are folders.
    pub(crate) folders: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct FolderEntry {
    pub(crate) ino: u64,
    pub(crate) row: MetadataRowId,
    pub(crate) cookie: u64,
}

impl Inode {
    pub(crate) fn new(attributes: InodeRow, row: MetadataRowId) -> Inode {
        Inode {
            attributes,
            row,
            stored: attributes.encode(),
            extents: FileExtentMap::default(),
            folder: is_folder(attributes.mode).then(FolderContents::default),
            links: 0,
            lookups: 0,
            last: Lsn(0),
            pages_lost: 0,
        }
    }

    pub(crate) fn is_file(&self) -> bool {
        self.attributes.mode & TYPE == FILE
    }

    pub(crate) fn is_link(&self) -> bool {
        self.attributes.mode & TYPE == LINK
    }

    pub(crate) fn attributes(&self, page_bytes: u64) -> FileAttributes {
        let row = &self.attributes;
        FileAttributes {
            ino: Ino(row.ino),
            mode: row.mode,
            uid: row.uid,
            gid: row.gid,
            rdev: row.rdev,
            links: match &self.folder {
                Some(folder) => 2 + folder.folders,
                None => self.links,
            },
            size: row.size,
            pages: self.extents.pages(),
            page_bytes,
            atime: from_nanos(row.atime),
            mtime: from_nanos(row.mtime),
            ctime: from_nanos(row.ctime),
        }
    }
}

pub(crate) fn is_folder(mode: u32) -> bool {
    mode & TYPE == FOLDER
}

/// The mode of a new inode. Without type bits it becomes a regular file.
pub(crate) fn file_mode(mode: u32) -> u32 {
    if mode & TYPE == 0 { mode | FILE } else { mode }
}

pub(crate) fn folder_mode(mode: u32) -> u32 {
    mode & !TYPE | FOLDER
}

pub(crate) const LINK_MODE: u32 = LINK | 0o777;
pub(crate) const ORPHAN_MODE: u32 = FILE;

pub(crate) fn to_nanos(time: SystemTime) -> i64 {
    let clamp = |d: Duration| i64::try_from(d.as_nanos()).unwrap_or(i64::MAX);
    match time.duration_since(UNIX_EPOCH) {
        Ok(after) => clamp(after),
        Err(before) => -clamp(before.duration()),
    }
}

fn from_nanos(nanos: i64) -> SystemTime {
    let distance = Duration::from_nanos(nanos.unsigned_abs());
    if nanos < 0 {
        UNIX_EPOCH - distance
    } else {
        UNIX_EPOCH + distance
    }
}
