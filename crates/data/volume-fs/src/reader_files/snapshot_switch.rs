//! Moves a running reader onto a newer snapshot (view) of the volume, and drops the locally written pages that the view includes.
//!
//! The engine goes on reading and writing. Pages are compared without a lock, and one that was written meanwhile stays.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use quorate_volume::PageDevice;
use quorate_volume::protocol::PageId;

use super::page_mapping::{ReaderToVolumePageMap, pages_in_use};
use super::sharing_rules::{FileSharingRules, SnapshotSwitchError};
use crate::error::FsError;
use crate::filesystem::FileSystem;
use crate::overlay::{CopyOnWriteOverlay, OverlayBaseLayer};
use crate::overlay_pages::OverlayWriteSequence;
use crate::page_allocator::PageRun;
use crate::page_range_map::PageRangeMap;

/// The number of pages read in one batch while a reader instance moves to a newer volume snapshot.
pub(super) const BATCH_PAGES: usize = 64;
/// The comparison of a reader's pages with the volume sleeps for this multiple of its working time, so that commits and replay go
/// first.
const REST_FACTOR: u32 = 3;
const REST_MAX: Duration = Duration::from_millis(10);
/// With more pages than this to compare against the volume, the reader is falling behind, and stops throttling.
const RESTING_PAGES_MAX: usize = 64 << 10;

/// A reader instance's file system: a snapshot of the volume, below an overlay of local writes. Calls block.
pub struct ReaderFileSystem {
    pub(super) files: Arc<FileSystem>,
    pub(super) overlay: Arc<CopyOnWriteOverlay>,
    pub(super) sharing: FileSharingRules,
    pub(super) is_handing_over: AtomicBool,
    /// The writer's checkpoint pointer and the reader's local write sequence number, as of the reader's last switch to a newer
    /// volume snapshot.
    last_move: Mutex<(Vec<u8>, OverlayWriteSequence)>,
}

impl ReaderFileSystem {
    /// Opens a reader instance's file system on a copy-on-write overlay that has no local writes yet.
    ///
    /// # Errors
    /// As [`FileSystem::open`].
    pub fn open(
        overlay: Arc<CopyOnWriteOverlay>,
        sharing: FileSharingRules,
    ) -> Result<ReaderFileSystem, FsError> {
        let files = Arc::new(FileSystem::open(overlay.clone())?);
        // Map only the pages in use. A page that the reader allocates later must read as zeros, whatever the volume has there.
        let in_use = pages_in_use(&files.shared.lock());
        overlay.layers_mut().bases[0].map = in_use;
        Ok(ReaderFileSystem {
            files,
            overlay,
            sharing,
            is_handing_over: AtomicBool::new(false),
            last_move: Mutex::default(),
        })
    }

    /// The reader instance's file system.
    #[must_use]
    pub fn files(&self) -> &Arc<FileSystem> {
        &self.files
    }

    /// The sequence number of the reader instance's latest local page write.
    #[must_use]
    pub fn stamp(&self) -> OverlayWriteSequence {
        self.overlay.layers().own.last
    }

    /// Switches the reader to a newer snapshot (`view`) of the volume. One call runs at a time.
    ///
    /// The view must have all that was durable at `stamp`. The engine must have replayed all that the view has.
    ///
    /// # Errors
    /// When pages cannot be read or written, or the reader's promotion has begun.
    pub fn move_onto(
        &self,
        view: &FileSystem,
        stamp: OverlayWriteSequence,
    ) -> Result<(), SnapshotSwitchError> {
        let counterparts = ReaderToVolumePageMap::find(
            &self.files.shared.lock(),
            &view.shared.lock(),
            &self.sharing,
        );
        let pages = view.shared.pages.clone();
        self.copy_unmatched(&counterparts.all)?;
        let checkpoint = self.checkpoint_of(view)?;
        let mut last_move = self.last_move.lock().expect("no holder panics");
        // Compare older local pages again only after a new checkpoint: most of them reach the volume only with the writer's
        // checkpoints.
        let since = if last_move.0 == checkpoint {
            last_move.1
        } else {
            OverlayWriteSequence::default()
        };
        let caught_up = self.caught_up(pages.as_ref(), &counterparts, since, stamp)?;
        *last_move = (checkpoint, stamp);
        let mut layers = self.overlay.layers_mut();
        self.check_moves()?;
        let mut map = counterparts.all.within(&layers.bases[0].map);
        layers.own.pages.retain(|page, own| {
            map.remove(*page);
            own.place.is_some()
        });
        for (page, start) in caught_up {
            if layers
                .own
                .pages
                .get(&page)
                .is_some_and(|own| own.written <= stamp)
            {
                layers.own.forget(page);
                map.insert(page, PageRun { start, len: 1 });
            }
        }
        let former = std::mem::replace(&mut layers.bases, vec![OverlayBaseLayer { pages, map }]);
        // Release the lock before dropping the former volume snapshot, since freeing its cache is slow.
        drop((layers, former));
        Ok(self.overlay.shrink()?)
    }

    fn checkpoint_of(&self, view: &FileSystem) -> Result<Vec<u8>, FsError> {
        let file = view
            .find(self.sharing.checkpoint_file)
            .ok_or(FsError::NotFound)?;
        let bytes = &self.sharing.checkpoint_bytes;
        view.read(file, bytes.start as u64, bytes.len())
    }

    fn check_moves(&self) -> Result<(), SnapshotSwitchError> {
        if self.is_handing_over.load(Ordering::SeqCst) {
            return Err(SnapshotSwitchError::HandingOver);
        }
        Ok(())
    }

    /// The pages that a reader instance still reads from an older volume snapshot, and that have no matching file block in the new
    /// snapshot.
    pub(super) fn unmatched(&self, counterparts: &PageRangeMap) -> Vec<PageId> {
        let layers = self.overlay.layers();
        let shared = layers.bases.iter().flat_map(|base| base.map.runs());
        let lacking = shared
            .flat_map(|run| counterparts.pieces(run))
            .filter(|(_, to)| to.is_none());
        let pages = lacking.flat_map(|(run, _)| run.start..run.end());
        pages
            .filter(|page| !layers.own.pages.contains_key(page))
            .map(PageId)
            .collect()
    }

    fn copy_unmatched(&self, counterparts: &PageRangeMap) -> Result<(), SnapshotSwitchError> {
        for batch in self.unmatched(counterparts).chunks(BATCH_PAGES) {
            let read = self.overlay.read_many(batch)?;
            let mut layers = self.overlay.layers_mut();
            self.check_moves()?;
            for (page, bytes) in batch.iter().zip(read) {
                if !layers.own.pages.contains_key(&page.0) {
                    layers.own.write(page.0, 0, &bytes)?;
                }
            }
        }
        Ok(())
    }

    /// A reader instance's locally written pages that the volume snapshot `view` makes redundant, each with its page in the
    /// snapshot. Only pages written after `since` are compared.
    fn caught_up(
        &self,
        view: &dyn PageDevice,
        counterparts: &ReaderToVolumePageMap,
        since: OverlayWriteSequence,
        stamp: OverlayWriteSequence,
    ) -> Result<Vec<(u64, u64)>, SnapshotSwitchError> {
        let (mut caught_up, compared): (Vec<_>, Vec<_>) = {
            let layers = self.overlay.layers();
            let old = layers.own.pages.iter().filter(|(_, own)| {
                own.place.is_some() && since < own.written && own.written <= stamp
            });
            old.filter_map(|(page, _)| Some((*page, counterparts.all.get(*page)?)))
                .partition(|(page, _)| counterparts.of_log.get(*page).is_some())
        };
        let version_of = self.sharing.version_of;
        for batch in compared.chunks(BATCH_PAGES) {
            let begun = Instant::now();
            self.check_moves()?;
            let (ours, theirs): (Vec<_>, Vec<_>) =
                batch.iter().map(|(a, b)| (PageId(*a), PageId(*b))).unzip();
            let contents = self
                .overlay
                .read_many(&ours)?
                .into_iter()
                .zip(view.read_many(&theirs)?);
            for (pair, (ours, theirs)) in batch.iter().zip(contents) {
                let version = counterparts
                    .of_versioned
                    .get(pair.0)
                    .and_then(|_| version_of(&ours));
                if (version.is_some() && version <= version_of(&theirs)) || ours == theirs {
                    caught_up.push(*pair);
                }
            }
            if compared.len() <= RESTING_PAGES_MAX {
                std::thread::sleep(REST_MAX.min(begun.elapsed() * REST_FACTOR));
            }
        }
        Ok(caught_up)
    }
}
