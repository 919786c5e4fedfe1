//! Allocates and frees files' pages: updates their extents, in memory and in the metadata rows.

use quorate_volume::protocol::Lsn;

use crate::error::FsError;
use crate::extents::Extent;
use crate::inode::ORPHAN_MODE;
use crate::metadata::{FsMetadata, SPARE_PAGES};
use crate::metadata_heap::{MetadataRowId, MetadataRowTag, frame};
use crate::metadata_row_encoding::{ExtentRow, InodeRow};
use crate::page_allocator::PageRun;
use crate::write_batch::AtomicWriteBatch;

/// Maximum pages freed in one atomic write to the volume.
pub(crate) const FREED_MAX: u64 = 512;
const EXTENT_BYTES: usize = 28;
const LEN_MAX: u64 = u32::MAX as u64;

fn framed(ino: u64, block: u64, page: u64, len: u64) -> Vec<u8> {
    frame(
        MetadataRowTag::Extent,
        &record(ino, block, page, len).encode(),
    )
}

fn record(ino: u64, block: u64, page: u64, len: u64) -> ExtentRow {
    ExtentRow {
        ino,
        block,
        page,
        pages: u32::try_from(len).expect("extents are kept short enough"),
    }
}

impl FsMetadata {
    /// Allocates pages for all unmapped blocks of `from..to`, and returns those blocks in order.
    pub(crate) fn map_holes(
        &mut self,
        unit: &mut AtomicWriteBatch,
        ino: u64,
        from: u64,
        to: u64,
    ) -> Result<Vec<PageRun>, FsError> {
        let holes = to - from - self.inode(ino)?.extents.mapped(from, to);
        if holes == 0 {
            return Ok(Vec::new());
        }
        if self.available() < holes + SPARE_PAGES {
            return Err(FsError::NoSpace);
        }
        let mut fresh = Vec::new();
        let mut block = from;
        while block < to {
            let extents = &self.inode(ino)?.extents;
            if let Some((_, left)) = extents.find(block) {
                block += left;
                continue;
            }
            let gap = extents.next_mapped(block).map_or(to, |next| next.min(to)) - block;
            let run = self.take_for(ino, block, gap)?;
            self.map_run(unit, ino, block, run)?;
            fresh.push(PageRun {
                start: block,
                len: run.len,
            });
            block += run.len;
        }
        Ok(fresh)
    }

    /// Allocates up to `want` pages for a file's blocks from `block` on, adjacent to the preceding blocks' pages if possible.
    fn take_for(&mut self, ino: u64, block: u64, want: u64) -> Result<PageRun, FsError> {
        let extents = &self.inode(ino)?.extents;
        let before = block.checked_sub(1).and_then(|before| extents.find(before));
        let goal = before.map(|(page, _)| page + 1);
        let grows = block >= extents.end();
        let ahead = if grows {
            self.pages_ahead(extents.pages(), block + want)
        } else {
            0
        };
        if grows && let Some(run) = self.ready.get_mut(&ino) {
            let taken = PageRun {
                start: run.start,
                len: want.min(run.len),
            };
            run.start += taken.len;
            run.len -= taken.len;
            self.ready_pages -= taken.len;
            if run.len == 0 {
                self.ready.remove(&ino);
            }
            return Ok(taken);
        }
        let near = goal.and_then(|goal| self.space.take_at(goal, want + ahead));
        let run = match near {
            Some(run) => run,
            None => self.take_pages(want + ahead)?,
        };
        let len = run.len.min(want);
        if run.len > len {
            self.release_preallocated(ino);
            let rest = PageRun {
                start: run.start + len,
                len: run.len - len,
            };
            self.ready_pages += rest.len;
            self.ready.insert(ino, rest);
        }
        Ok(PageRun {
            start: run.start,
            len,
        })
    }

    /// Maps a file's unmapped blocks to this range of pages.
    pub(crate) fn map_run(
        &mut self,
        unit: &mut AtomicWriteBatch,
        ino: u64,
        block: u64,
        run: PageRun,
    ) -> Result<(), FsError> {
        let extents = &mut self.inode_mut(ino)?.extents;
        if let Some((first, mut extent)) = extents.at_or_before(block)
            && first + extent.len == block
            && extent.page + extent.len == run.start
            && extent.len + run.len <= LEN_MAX
        {
            let old = framed(ino, first, extent.page, extent.len);
            extent.len += run.len;
            extents.set(first, extent);
            unit.row_changed(
                extent.row,
                &old,
                &framed(ino, first, extent.page, extent.len),
            );
            return Ok(());
        }
        self.add_extent(unit, ino, block, run)
    }

    fn add_extent(
        &mut self,
        unit: &mut AtomicWriteBatch,
        ino: u64,
        block: u64,
        run: PageRun,
    ) -> Result<(), FsError> {
        let payload = record(ino, block, run.start, run.len).encode();
        let row = self.new_row(unit, MetadataRowTag::Extent, &payload)?;
        let extent = Extent {
            page: run.start,
            len: run.len,
            row,
        };
        self.inode_mut(ino)?.extents.set(block, extent);
        Ok(())
    }

    /// Releases the pages that store the blocks `from..to` of a file. If they are few, they are freed at once. If they are many,
    /// they move to an orphan inode that is freed gradually.
    pub(crate) fn unmap(
        &mut self,
        unit: &mut AtomicWriteBatch,
        ino: u64,
        from: u64,
        to: u64,
    ) -> Result<(), FsError> {
        let pages = self.inode(ino)?.extents.mapped(from, to);
        if pages == 0 {
            return Ok(());
        }
        let successor = if pages > FREED_MAX {
            let successor = self.add_inode(unit, orphan())?;
            self.dying.push(successor);
            Some(successor)
        } else {
            None
        };
        let overlapping: Vec<_> = self.inode(ino)?.extents.overlapping(from, to).collect();
        for (first, extent) in overlapping {
            self.unmap_extent(unit, ino, (first, extent), (from, to), successor)?;
        }
        let inode = self.inode_mut(ino)?;
        inode.pages_lost += 1;
        if to >= inode.extents.end() {
            self.release_preallocated(ino);
        }
        unit.touch(ino);
        Ok(())
    }

    /// Removes the file blocks `from..to` from one of the file's extents.
    fn unmap_extent(
        &mut self,
        unit: &mut AtomicWriteBatch,
        ino: u64,
        (first, extent): (u64, Extent),
        (from, to): (u64, u64),
        successor: Option<u64>,
    ) -> Result<(), FsError> {
        let end = first + extent.len;
        let cut = from.max(first);
        let cut_end = to.min(end);
        let lost = PageRun {
            start: extent.page + (cut - first),
            len: cut_end - cut,
        };
        let rest = PageRun {
            start: lost.end(),
            len: end - cut_end,
        };
        let old = framed(ino, first, extent.page, extent.len);
        self.inode_mut(ino)?.extents.remove(first);
        let mut row = Some(extent.row);
        if cut > first {
            let kept = PageRun {
                start: extent.page,
                len: cut - first,
            };
            self.keep_part(unit, ino, first, kept, row.take(), &old)?;
        }
        if rest.len > 0 {
            self.keep_part(unit, ino, cut_end, rest, row.take(), &old)?;
        }
        match successor {
            Some(successor) => self.keep_part(unit, successor, cut, lost, row.take(), &old)?,
            None => self.free_pages(unit, lost),
        }
        if let Some(row) = row {
            self.free_row(unit, row, EXTENT_BYTES);
        }
        Ok(())
    }

    /// Stores a remaining part of a split extent. The first part reuses the old extent's row, and a second gets a new row.
    fn keep_part(
        &mut self,
        unit: &mut AtomicWriteBatch,
        ino: u64,
        block: u64,
        run: PageRun,
        row: Option<MetadataRowId>,
        old: &[u8],
    ) -> Result<(), FsError> {
        let Some(row) = row else {
            return self.add_extent(unit, ino, block, run);
        };
        unit.row_changed(row, old, &framed(ino, block, run.start, run.len));
        let extent = Extent {
            page: run.start,
            len: run.len,
            row,
        };
        self.inode_mut(ino)?.extents.set(block, extent);
        Ok(())
    }

    fn free_pages(&mut self, unit: &mut AtomicWriteBatch, run: PageRun) {
        for page in run.start..run.end() {
            unit.discard(page);
        }
        self.space.free_run(run);
    }

    /// Frees one batch of the pages of an inode that no directory refers to, and the inode itself once it has none. Returns true
    /// once the inode is gone.
    pub(crate) fn free_some(
        &mut self,
        unit: &mut AtomicWriteBatch,
        ino: u64,
    ) -> Result<bool, FsError> {
        let Some(inode) = self.inodes.get_mut(&ino) else {
            return Ok(true);
        };
        inode.pages_lost += 1;
        let mut capacity = FREED_MAX;
        while capacity > 0 {
            let Some((first, extent)) = self.inode(ino)?.extents.iter().next_back() else {
                break;
            };
            let cut = capacity.min(extent.len);
            let end = first + extent.len;
            self.unmap_extent(unit, ino, (first, extent), (end - cut, end), None)?;
            capacity -= cut;
        }
        let gone = self.inode(ino)?.extents.pages() == 0;
        if gone {
            self.remove_inode(unit, ino);
        }
        Ok(gone)
    }

    /// Records the LSN that an fsync of each changed inode must wait for.
    pub(crate) fn logged(&mut self, touched: &[u64], lsn: Lsn) {
        self.last = lsn;
        for ino in touched {
            if let Some(inode) = self.inodes.get_mut(ino) {
                inode.last = lsn;
            }
        }
    }
}

pub(crate) fn orphan() -> InodeRow {
    InodeRow {
        ino: 0,
        mode: ORPHAN_MODE,
        uid: 0,
        gid: 0,
        rdev: 0,
        size: 0,
        mtime: 0,
        ctime: 0,
        atime: 0,
    }
}
