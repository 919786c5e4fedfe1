//! `stat`, `chmod`, `chown`, `utimens`, `truncate`.

use std::time::SystemTime;

use super::FileSystem;
use crate::error::FsError;
use crate::inode::{FileAttributes, Ino, to_nanos};
use crate::metadata::FsMetadata;
use crate::write_batch::{AtomicWriteBatch, zeros};

/// The attributes to change. Absent fields stay as they are.
#[derive(Debug, Clone, Copy, Default)]
pub struct AttributeChanges {
    /// Permission bits; the file type bits are ignored.
    pub mode: Option<u32>,
    /// Owner.
    pub uid: Option<u32>,
    /// The id of the file's group.
    pub gid: Option<u32>,
    /// Length in bytes.
    pub size: Option<u64>,
    /// The access time.
    pub atime: Option<SystemTime>,
    /// Last change of the contents.
    pub mtime: Option<SystemTime>,
}

impl FileSystem {
    /// Reads a file's attributes.
    ///
    /// # Errors
    /// When there is no such file.
    pub fn attributes(&self, ino: Ino) -> Result<FileAttributes, FsError> {
        let state = self.shared.lock();
        Ok(state.inode(ino.0)?.attributes(state.page_bytes))
    }

    /// Atomically changes a file's attributes, including its length.
    ///
    /// # Errors
    /// When there is no such file, or no space.
    pub fn set_attributes(
        &self,
        ino: Ino,
        set: AttributeChanges,
    ) -> Result<FileAttributes, FsError> {
        self.shared.change(|state, unit, now| {
            state.holds.end(ino.0);
            if let Some(size) = set.size {
                state.set_size(unit, ino.0, size, now)?;
            }
            let inode = state.inode_mut(ino.0)?;
            let row = &mut inode.attributes;
            if let Some(mode) = set.mode {
                row.mode = row.mode & !0o7777 | mode & 0o7777;
            }
            row.uid = set.uid.unwrap_or(row.uid);
            row.gid = set.gid.unwrap_or(row.gid);
            if let Some(atime) = set.atime {
                row.atime = to_nanos(atime);
            }
            if let Some(mtime) = set.mtime {
                row.mtime = to_nanos(mtime);
            }
            row.ctime = now;
            state.store_inode(unit, ino.0);
            Ok(state.inode(ino.0)?.attributes(state.page_bytes))
        })
    }
}

impl FsMetadata {
    /// Changes a file's length; its inode's metadata row is not written yet.
    pub(super) fn set_size(
        &mut self,
        unit: &mut AtomicWriteBatch,
        ino: u64,
        size: u64,
        now: i64,
    ) -> Result<(), FsError> {
        let inode = self.inode(ino)?;
        if !inode.is_file() {
            return Err(match inode.folder {
                Some(_) => FsError::IsFolder,
                None => FsError::Invalid,
            });
        }
        let old = inode.attributes.size;
        if size > super::data::SIZE_MAX {
            return Err(FsError::TooLarge);
        }
        if size < old {
            self.zero(
                unit,
                ino,
                size,
                old.min(size.next_multiple_of(self.page_bytes)),
            )?;
        }
        // Also free the pages beyond the file's end, which `fallocate` may have allocated.
        self.unmap(unit, ino, size.div_ceil(self.page_bytes), u64::MAX)?;
        let row = &mut self.inode_mut(ino)?.attributes;
        row.size = size;
        row.mtime = now;
        Ok(())
    }

    /// Writes zeros from `from` to `to`, which lie in one page, when that page is allocated.
    pub(super) fn zero(
        &mut self,
        unit: &mut AtomicWriteBatch,
        ino: u64,
        from: u64,
        to: u64,
    ) -> Result<(), FsError> {
        if from >= to {
            return Ok(());
        }
        let block = from / self.page_bytes;
        let inside = from % self.page_bytes;
        if let Some((page, _)) = self.inode(ino)?.extents.find(block) {
            let len = usize::try_from(to - from).expect("pages are small");
            let inside = usize::try_from(inside).expect("pages are small");
            unit.bytes(page, inside, zeros(len));
            unit.touch(ino);
        }
        Ok(())
    }
}
