//! Reader promotion: a running reader's files become the volume's files.
//!
//! One atomic batch of writes replaces the volume's metadata by the reader's, so inodes keep their numbers and open files stay
//! valid. Shared blocks stay where they are. A crash leaves the former writer's files or the reader's, never a mixture.
//!
//! The reader's locally written pages that have a matching block in the volume are written back in the background. Until then the
//! volume has the former writer's version of them, from which the engine's recovery can rebuild them.
//! `overlay::ProtectedCheckpointBytes` keeps that true.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use bytes::Bytes;
use quorate_volume::protocol::PageId;
use quorate_volume::{ConsistencyPointFlag, PageDevice};

use super::page_mapping::{ReaderToVolumePageMap, pages_in_use, shared_files};
use super::sharing_rules::{ReaderWriteRedundancyRule, SnapshotSwitchError};
use super::snapshot_switch::{BATCH_PAGES, ReaderFileSystem};
use crate::block_mapping::orphan;
use crate::error::FsError;
use crate::filesystem::FileSystem;
use crate::metadata::FsMetadata;
use crate::overlay::{OverlayBaseLayer, ProtectedCheckpointBytes};
use crate::page_allocator::PageRun;
use crate::page_range_map::PageRangeMap;
use crate::write_batch::{AtomicWriteBatch, zeros};
use crate::{load_metadata, superblock};

/// Maximum pages that a reader's promotion may write because the volume has no matching block. They are buffered in memory while
/// clients wait.
const WRITTEN_PAGES_MAX: usize = 64 << 10;
const DRAIN_PAUSE_MAX: Duration = Duration::from_millis(20);
/// For this long after a promotion, the reader's local pages are written back at the slowest pace, because clients are
/// reconnecting.
const DRAIN_SLOWLY_FOR: Duration = Duration::from_secs(5);

impl ReaderFileSystem {
    /// Copies the rest of the database's WAL to a reader instance, from a volume whose writer is gone. The reader's engine must
    /// have stopped streaming.
    ///
    /// # Errors
    /// When the reader's files cannot be written.
    pub fn inherit_log(&self, volume: &FileSystem) -> Result<(), SnapshotSwitchError> {
        self.is_handing_over.store(true, Ordering::SeqCst);
        let shared = &self.files.shared;
        let (mut ours, theirs) = (shared.lock_to_write()?, volume.shared.lock());
        let mut logs = shared_files(&theirs, &self.sharing);
        logs.retain(|(_, _, kind)| *kind == ReaderWriteRedundancyRule::Log);
        shared.apply(&mut ours, |ours, unit, _| {
            logs.iter()
                .try_for_each(|(path, ino, _)| ours.make_like(unit, path, &theirs, *ino))
        })?;
        let map = ReaderToVolumePageMap::find(&ours, &theirs, &self.sharing).of_log;
        let mut layers = self.overlay.layers_mut();
        let own = map
            .runs()
            .flat_map(|run| layers.own.pages.range(run.start..run.end()));
        let replaced: Vec<u64> = own.map(|(page, _)| *page).collect();
        replaced
            .into_iter()
            .for_each(|page| layers.own.forget(page));
        layers.bases.insert(
            0,
            OverlayBaseLayer {
                pages: volume.shared.pages.clone(),
                map,
            },
        );
        Ok(())
    }

    /// Promotes a reader instance's file system: its files replace the volume's, and all later writes go to the volume. The engine
    /// must have replayed the whole log. Call [`ReaderFileSystem::drain`] afterwards.
    ///
    /// # Errors
    /// When pages cannot be read or written, or too many differ.
    pub fn hand_over(&self, volume: &FileSystem) -> Result<(), SnapshotSwitchError> {
        let (mut ours, theirs) = (self.files.shared.lock_to_write()?, volume.shared.lock());
        let pages = volume.shared.pages.clone();
        let counterparts = ReaderToVolumePageMap::find(&ours, &theirs, &self.sharing);
        let kept = self.kept(&counterparts);
        let written = self.contents_to_write(&counterparts.all)?;
        let mut next = load_metadata::empty(pages.as_ref(), Vec::new());
        let mut unit = AtomicWriteBatch::default();
        next.space = theirs.space.clone();
        superblock::write_head(&mut unit, pages.page_bytes());
        next.copy_files(&mut unit, &ours, &kept, &written)?;
        next.orphan_the_rest(&mut unit, &theirs)?;
        let file = next
            .find(self.sharing.checkpoint_file)
            .ok_or(FsError::NotFound)?;
        let (page, _) = next.inode(file)?.extents.find(0).ok_or(FsError::NotFound)?;
        let checkpoint = ProtectedCheckpointBytes {
            page: PageId(page),
            bytes: self.sharing.checkpoint_bytes.clone(),
        };

        let lsn = pages.write(
            unit.over_zeros(pages.page_bytes()),
            ConsistencyPointFlag::Consistent,
        )?;

        let mut layers = self.overlay.layers_mut();
        written.keys().for_each(|page| layers.own.forget(*page));
        let own = std::mem::take(&mut layers.own.pages).into_iter();
        layers.own.pages = own
            .filter_map(|(page, own)| Some((kept.get(page)?, own)))
            .collect();
        let former = std::mem::replace(&mut layers.bases, vec![OverlayBaseLayer::whole(pages)]);
        // Drop the former volume snapshot on another thread, since freeing its cache is slow.
        std::thread::spawn(move || drop(former));
        layers.checkpoint = Some(checkpoint);
        next.take_over(&mut ours);
        let all: Vec<u64> = next.inodes.keys().copied().collect();
        next.logged(&all, lsn);
        *ours = next;
        Ok(())
    }

    /// After a promotion, gradually writes the reader's local pages to the volume, and frees the pages that only the former
    /// writer used.
    ///
    /// # Errors
    /// When the volume cannot be written.
    pub fn drain(&self) -> Result<(), FsError> {
        let handed_over = Instant::now();
        loop {
            let begun = Instant::now();
            let state = self.files.shared.lock_to_write()?;
            let point = if state.point_owed {
                ConsistencyPointFlag::Inside
            } else {
                ConsistencyPointFlag::Consistent
            };
            let Some(lsn) = self.overlay.layers_mut().drain(point)? else {
                break;
            };
            drop(state);
            self.overlay.sync(lsn)?;
            let is_slow = handed_over.elapsed() < DRAIN_SLOWLY_FOR;
            std::thread::sleep(if is_slow {
                DRAIN_PAUSE_MAX
            } else {
                begun.elapsed().min(DRAIN_PAUSE_MAX)
            });
        }
        self.files.shared.reap_orphans();
        Ok(self.overlay.shrink()?)
    }

    /// Maps the reader's pages to the volume pages that stay in use after its promotion. Pages that the reader sees as zeros are
    /// left out.
    fn kept(&self, counterparts: &ReaderToVolumePageMap) -> PageRangeMap {
        let layers = self.overlay.layers();
        let mut kept = PageRangeMap::default();
        let mut keep = |run: PageRun| {
            let new: Vec<PageRun> = kept
                .pieces(run)
                .filter_map(|(run, to)| to.is_none().then_some(run))
                .collect();
            for (piece, to) in new.into_iter().flat_map(|run| counterparts.all.pieces(run)) {
                if let Some(start) = to {
                    kept.insert(
                        piece.start,
                        PageRun {
                            start,
                            len: piece.len,
                        },
                    );
                }
            }
        };
        layers
            .bases
            .iter()
            .flat_map(|base| base.map.runs())
            .for_each(&mut keep);
        layers.own.pages.keys().for_each(|page| {
            keep(PageRun {
                start: *page,
                len: 1,
            })
        });
        for (page, _) in layers
            .own
            .pages
            .iter()
            .filter(|(_, own)| own.place.is_none())
        {
            kept.remove(*page);
        }
        kept
    }

    /// Reads the reader's pages that have no matching block in the volume, and so must be written at its promotion.
    fn contents_to_write(
        &self,
        counterparts: &PageRangeMap,
    ) -> Result<BTreeMap<u64, Bytes>, SnapshotSwitchError> {
        let mut pages = self.unmatched(counterparts);
        {
            let layers = self.overlay.layers();
            let own = layers.own.pages.iter();
            let own =
                own.filter(|(page, own)| own.place.is_some() && counterparts.get(**page).is_none());
            pages.extend(own.map(|(page, _)| PageId(*page)));
        }
        if pages.len() > WRITTEN_PAGES_MAX {
            return Err(SnapshotSwitchError::TooDifferent(pages.len()));
        }
        let mut contents = BTreeMap::new();
        for batch in pages.chunks(BATCH_PAGES) {
            contents.extend(
                batch
                    .iter()
                    .map(|page| page.0)
                    .zip(self.overlay.read_many(batch)?),
            );
        }
        Ok(contents)
    }
}

impl FsMetadata {
    /// Makes the file at `path` mirror inode `other` of the file system `theirs`: the same size, and the same blocks allocated.
    /// Creates the file if it is missing.
    fn make_like(
        &mut self,
        unit: &mut AtomicWriteBatch,
        path: &str,
        theirs: &FsMetadata,
        other: u64,
    ) -> Result<(), FsError> {
        let other = theirs.inode(other)?;
        let ino = match self.find(path) {
            Some(ino) => ino,
            None => {
                let (folder, name) = path.rsplit_once('/').unwrap_or(("", path));
                let folder = self.find(folder).ok_or(FsError::NotFound)?;
                let ino = self.add_inode(unit, other.attributes)?;
                self.add_entry(unit, folder, name.as_bytes(), ino)?;
                ino
            }
        };
        for (block, extent) in other.extents.iter() {
            self.map_holes(unit, ino, block, block + extent.len)?;
        }
        self.inode_mut(ino)?.attributes.size = other.attributes.size;
        self.store_inode(unit, ino);
        Ok(())
    }

    /// Adds all inodes and names of `reader`. Each block reuses a volume page from `kept`, gets a new page for its content in
    /// `written`, or stays a hole.
    fn copy_files(
        &mut self,
        unit: &mut AtomicWriteBatch,
        reader: &FsMetadata,
        kept: &PageRangeMap,
        written: &BTreeMap<u64, Bytes>,
    ) -> Result<(), FsError> {
        for (&ino, inode) in &reader.inodes {
            self.next_ino = ino;
            self.add_inode(unit, inode.attributes)?;
            for (first, extent) in inode.extents.iter() {
                let block_of = |page: u64| first + (page - extent.page);
                for (piece, to) in kept.pieces(extent.run()) {
                    if let Some(start) = to {
                        self.map_run(
                            unit,
                            ino,
                            block_of(piece.start),
                            PageRun {
                                start,
                                len: piece.len,
                            },
                        )?;
                    }
                    let contents = written.range(piece.start..piece.end());
                    for (page, bytes) in contents.filter(|(_, bytes)| **bytes != zeros(bytes.len()))
                    {
                        let new = self.take_pages(1)?;
                        self.map_run(unit, ino, block_of(*page), new)?;
                        unit.bytes(new.start, 0, bytes.clone());
                    }
                }
            }
        }
        self.next_ino = reader.next_ino;
        for (parent, inode) in &reader.inodes {
            for (name, entry) in inode.folder.iter().flat_map(|folder| &folder.entries) {
                self.add_entry(unit, *parent, name, entry.ino)?;
            }
        }
        Ok(())
    }

    /// Moves the pages that only the replaced file system `former` used to an orphan inode. That inode is freed in bounded batches,
    /// also after a crash.
    fn orphan_the_rest(
        &mut self,
        unit: &mut AtomicWriteBatch,
        former: &FsMetadata,
    ) -> Result<(), FsError> {
        let in_use = pages_in_use(self);
        let successor = self.add_inode(unit, orphan())?;
        for (run, to) in pages_in_use(former)
            .runs()
            .flat_map(|run| in_use.pieces(run))
        {
            if to.is_none() {
                self.map_run(unit, successor, run.start, run)?;
            }
        }
        Ok(())
    }
}
