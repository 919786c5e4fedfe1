//! The volume file system's `fallocate` modes, and `lseek` with `SEEK_DATA` and `SEEK_HOLE`.

use super::FileSystem;
use crate::block_mapping::FREED_MAX;
use crate::error::FsError;
use crate::inode::Ino;
use crate::metadata::FsMetadata;
use crate::write_batch::AtomicWriteBatch;

/// The mode of `fallocate`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FallocateMode {
    /// Allocates pages for the range, and extends the file to the range's end.
    Grow,
    /// Allocates pages for the range, and keeps the file's length.
    KeepSize,
    /// Frees the range's pages, so that it reads as zeros.
    PunchHole,
    /// Zeroes the range and allocates its pages. With `grow`, extends the file to the range's end.
    ZeroRange {
        /// Whether the file is extended to the end of the zeroed range.
        grow: bool,
    },
}

/// The target of a seek: data or a hole.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SeekTarget {
    /// The next file block that has a page (`SEEK_DATA`).
    Data,
    /// The next file block without a page (`SEEK_HOLE`). The file's end counts as one.
    Hole,
}

impl FileSystem {
    /// Allocates or frees pages for a byte range of a file, as `fallocate` does.
    ///
    /// # Errors
    /// When there is no such file, or no space; nothing is changed then.
    pub fn allocate(
        &self,
        ino: Ino,
        offset: u64,
        len: u64,
        how: FallocateMode,
    ) -> Result<(), FsError> {
        let end = offset.checked_add(len).filter(|_| len > 0);
        let end = end.ok_or(FsError::Invalid)?;
        if end > super::data::SIZE_MAX {
            return Err(FsError::TooLarge);
        }
        self.shared.change(|state, unit, now| {
            state.holds.end(ino.0);
            if !state.inode(ino.0)?.is_file() {
                return Err(FsError::Invalid);
            }
            let page_bytes = state.page_bytes;
            let first = offset / page_bytes;
            let last = end.div_ceil(page_bytes);
            let grows = match how {
                FallocateMode::Grow => true,
                FallocateMode::ZeroRange { grow } => grow,
                FallocateMode::KeepSize | FallocateMode::PunchHole => false,
            };
            match how {
                FallocateMode::Grow | FallocateMode::KeepSize => {
                    state.map_holes(unit, ino.0, first, last)?;
                }
                FallocateMode::PunchHole => state.clear(unit, ino.0, offset, end, false)?,
                FallocateMode::ZeroRange { .. } => {
                    state.map_holes(unit, ino.0, first, last)?;
                    state.clear(unit, ino.0, offset, end, true)?;
                }
            }
            let row = &mut state.inode_mut(ino.0)?.attributes;
            if grows {
                row.size = row.size.max(end);
            }
            row.mtime = now;
            row.ctime = now;
            state.store_inode(unit, ino.0);
            Ok(())
        })
    }

    /// The offset of the first data or hole at or after `offset`.
    ///
    /// # Errors
    /// When the file ends before, or has no more data.
    pub fn seek(&self, ino: Ino, offset: u64, what: SeekTarget) -> Result<u64, FsError> {
        let state = self.shared.lock();
        let inode = state.inode(ino.0)?;
        let size = inode.attributes.size;
        if offset >= size {
            return Err(FsError::NothingBehind);
        }
        let block = offset / state.page_bytes;
        let found = match what {
            SeekTarget::Hole => Some(inode.extents.next_hole(block)),
            SeekTarget::Data => inode.extents.next_mapped(block),
        };
        let at = found.map(|block| offset.max(block.saturating_mul(state.page_bytes)));
        match (at, what) {
            (Some(at), _) if at < size => Ok(at),
            (_, SeekTarget::Hole) => Ok(size),
            (_, SeekTarget::Data) => Err(FsError::NothingBehind),
        }
    }
}

impl FsMetadata {
    /// Zeroes a byte range. Partial pages at its ends are overwritten. Whole pages are freed, or discarded if they must stay
    /// allocated.
    fn clear(
        &mut self,
        unit: &mut AtomicWriteBatch,
        ino: u64,
        from: u64,
        to: u64,
        keep: bool,
    ) -> Result<(), FsError> {
        let page_bytes = self.page_bytes;
        let whole = from.div_ceil(page_bytes);
        let whole_end = to / page_bytes;
        if whole > whole_end {
            return self.zero(unit, ino, from, to);
        }
        self.zero(unit, ino, from, whole * page_bytes)?;
        self.zero(unit, ino, whole_end * page_bytes, to)?;
        if whole == whole_end {
            return Ok(());
        }
        let extents = &self.inode(ino)?.extents;
        if !keep {
            return self.unmap(unit, ino, whole, whole_end);
        }
        if extents.mapped(whole, whole_end) > FREED_MAX {
            self.unmap(unit, ino, whole, whole_end)?;
            return self.map_holes(unit, ino, whole, whole_end).map(|_| ());
        }
        for (first, extent) in extents.overlapping(whole, whole_end) {
            for block in first.max(whole)..(first + extent.len).min(whole_end) {
                unit.discard(extent.page + (block - first));
            }
        }
        unit.touch(ino);
        Ok(())
    }
}
