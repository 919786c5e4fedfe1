//! A copy-on-write overlay: a reader's local writes, above a read-only snapshot (view) of the volume.
//!
//! A page comes from the reader's local writes, or else from the first base layer that maps it, or else is zeros. `reader`
//! changes the base layers. After the reader's promotion, the only base is the volume. Writes then go through to it, and the
//! local pages are those that it still lacks.

use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, RwLock, RwLockReadGuard, RwLockWriteGuard};

use bytes::{Bytes, BytesMut};
use quorate_volume::protocol::{Lsn, PageId};
use quorate_volume::{ConsistencyPointFlag, PageDevice, PageIoError, PageWrite, PageWriteContent};

use crate::overlay_pages::OverlayPages;
use crate::page_allocator::PageRun;
use crate::page_range_map::PageRangeMap;
use crate::write_batch::{AtomicWriteBatch, zeros};

/// The number of a promoted reader instance's locally written pages that are written back to the volume in one batch.
const DRAINED_PAGES: usize = 32;

/// A copy-on-write layer over read-only base pages. Changed pages are stored in a local file.
pub struct CopyOnWriteOverlay {
    page_bytes: usize,
    pages_max: u64,
    bytes_used: Arc<AtomicU64>,
    layers: RwLock<OverlayPageLayers>,
}

pub(crate) struct OverlayPageLayers {
    pub(crate) own: OverlayPages,
    pub(crate) bases: Vec<OverlayBaseLayer>,
    /// The location of the database's checkpoint pointer. Set once the reader instance has been promoted, and writes to the volume.
    pub(crate) checkpoint: Option<ProtectedCheckpointBytes>,
}

pub(crate) struct OverlayBaseLayer {
    pub(crate) pages: Arc<dyn PageDevice>,
    pub(crate) map: PageRangeMap,
}

/// The location of the engine's checkpoint pointer. These bytes must not change until all of the reader's local pages are in the
/// volume.
pub(crate) struct ProtectedCheckpointBytes {
    pub(crate) page: PageId,
    pub(crate) bytes: Range<usize>,
}

impl OverlayBaseLayer {
    /// Wraps read-only pages as an overlay's base layer, with an identity mapping of page numbers.
    pub(crate) fn whole(pages: Arc<dyn PageDevice>) -> OverlayBaseLayer {
        let map = PageRangeMap::from_iter([(
            0,
            PageRun {
                start: 0,
                len: pages.pages_max(),
            },
        )]);
        OverlayBaseLayer { pages, map }
    }
}

impl CopyOnWriteOverlay {
    /// Creates an empty copy-on-write overlay over `base`. Its file at `path` is created or truncated, and grows as pages are
    /// changed.
    ///
    /// # Errors
    /// When the file cannot be created.
    pub fn new(base: Arc<dyn PageDevice>, path: &Path) -> io::Result<CopyOnWriteOverlay> {
        let own = OverlayPages::create(path, base.page_bytes())?;
        Ok(CopyOnWriteOverlay {
            bytes_used: own.bytes_used.clone(),
            page_bytes: base.page_bytes(),
            pages_max: base.pages_max(),
            layers: RwLock::new(OverlayPageLayers {
                own,
                bases: vec![OverlayBaseLayer::whole(base)],
                checkpoint: None,
            }),
        })
    }

    /// Bytes of the pages that the reader has written locally.
    #[must_use]
    pub fn bytes_used(&self) -> u64 {
        self.bytes_used.load(Ordering::Relaxed)
    }

    pub(crate) fn layers(&self) -> RwLockReadGuard<'_, OverlayPageLayers> {
        self.layers.read().expect("no write panics half done")
    }

    pub(crate) fn layers_mut(&self) -> RwLockWriteGuard<'_, OverlayPageLayers> {
        self.layers.write().expect("no write panics half done")
    }

    /// Frees the disk space of dropped pages.
    pub(crate) fn shrink(&self) -> Result<(), PageIoError> {
        let mut next = Some(0);
        while let Some(from) = next {
            next = self.layers().own.punch(from)?;
        }
        Ok(())
    }
}

impl OverlayPageLayers {
    /// The index of the overlay's read-only base layer that has a page, and the page's number in that layer.
    fn locate(&self, page: PageId) -> Option<(usize, PageId)> {
        let mut bases = self.bases.iter().enumerate();
        bases.find_map(|(index, base)| Some((index, PageId(base.map.get(page.0)?))))
    }

    fn read(&self, page: PageId) -> Result<Bytes, PageIoError> {
        match (self.own.read(page.0)?, self.locate(page)) {
            (Some(own), _) => Ok(own),
            (None, Some((base, page))) => self.bases[base].pages.read(page),
            (None, None) => Ok(zeros(self.bases[0].pages.page_bytes())),
        }
    }

    /// Returns the full content that a page would have after this write.
    fn after(&self, write: &PageWrite) -> Result<Bytes, PageIoError> {
        let page_bytes = self.bases[0].pages.page_bytes();
        Ok(match &write.content {
            PageWriteContent::Discard => zeros(page_bytes),
            PageWriteContent::Bytes { data, .. } if data.len() == page_bytes => data.clone(),
            PageWriteContent::Bytes { offset, data } => {
                let mut page = BytesMut::from(self.read(write.page)?);
                page[*offset..offset + data.len()].copy_from_slice(data);
                page.freeze()
            }
        })
    }

    fn write_own(&mut self, write: &PageWrite) -> Result<(), PageIoError> {
        let page = write.page.0;
        match &write.content {
            PageWriteContent::Discard => self.own.discard(page),
            PageWriteContent::Bytes { offset, data } if self.own.place_of(page).is_some() => {
                self.own.write(page, *offset, data)?
            }
            PageWriteContent::Bytes { .. } => self.own.write(page, 0, &self.after(write)?)?,
        }
        Ok(())
    }

    fn write_through(
        &mut self,
        writes: Vec<PageWrite>,
        point: ConsistencyPointFlag,
    ) -> Result<Lsn, PageIoError> {
        if self.moves_checkpoint(&writes)? {
            while self.drain(ConsistencyPointFlag::Inside)?.is_some() {}
        }
        let touched: Vec<u64> = writes.iter().map(|write| write.page.0).collect();
        self.write_after_own(&touched, writes, point)
    }

    fn moves_checkpoint(&self, writes: &[PageWrite]) -> Result<bool, PageIoError> {
        let Some(ProtectedCheckpointBytes { page, bytes }) = &self.checkpoint else {
            return Ok(false);
        };
        for write in writes.iter().filter(|write| write.page == *page) {
            if self.after(write)?[bytes.clone()] != self.read(*page)?[bytes.clone()] {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Writes a batch of a promoted reader instance's local pages back to the volume. None if no local page is left.
    pub(crate) fn drain(
        &mut self,
        point: ConsistencyPointFlag,
    ) -> Result<Option<Lsn>, PageIoError> {
        let pages: Vec<u64> = self.own.pages.keys().copied().take(DRAINED_PAGES).collect();
        if pages.is_empty() {
            return Ok(None);
        }
        self.write_after_own(&pages, Vec::new(), point).map(Some)
    }

    /// Atomically writes the reader's local copies of `pages` to the volume, followed by `writes`. Then drops those local copies.
    fn write_after_own(
        &mut self,
        pages: &[u64],
        writes: Vec<PageWrite>,
        point: ConsistencyPointFlag,
    ) -> Result<Lsn, PageIoError> {
        let mut unit = AtomicWriteBatch::default();
        for page in pages {
            if let Some(bytes) = self.own.read(*page)? {
                unit.bytes(*page, 0, bytes);
            }
        }
        let (mut all, _) = unit.finish();
        all.extend(writes);
        let lsn = self.bases[0].pages.write(all, point)?;
        pages.iter().for_each(|page| self.own.forget(*page));
        Ok(lsn)
    }

    fn volume(&self) -> Option<Arc<dyn PageDevice>> {
        self.checkpoint
            .as_ref()
            .map(|_| self.bases[0].pages.clone())
    }
}

impl PageDevice for CopyOnWriteOverlay {
    fn page_bytes(&self) -> usize {
        self.page_bytes
    }

    fn pages_max(&self) -> u64 {
        self.pages_max
    }

    fn read(&self, page: PageId) -> Result<Bytes, PageIoError> {
        let pages = self.read_many(&[page])?;
        Ok(pages.into_iter().next().expect("one page was asked for"))
    }

    fn read_many(&self, pages: &[PageId]) -> Result<Vec<Bytes>, PageIoError> {
        let mut found = vec![zeros(self.page_bytes); pages.len()];
        let layers = self.layers();
        let of_base = |base: &OverlayBaseLayer| (base.pages.clone(), Vec::new(), Vec::new());
        let mut requested: Vec<_> = layers.bases.iter().map(of_base).collect();
        for (at, page) in pages.iter().enumerate() {
            if let Some(own) = layers.own.read(page.0)? {
                found[at] = own;
            } else if let Some((base, page)) = layers.locate(*page) {
                requested[base].1.push(at);
                requested[base].2.push(page);
            }
        }
        drop(layers);
        for (base, places, ids) in requested.into_iter().filter(|(_, _, ids)| !ids.is_empty()) {
            for (at, page) in places.into_iter().zip(base.read_many(&ids)?) {
                found[at] = page;
            }
        }
        Ok(found)
    }

    /// Writes pages locally, or to the volume once the reader has taken it over. Local writes return LSN 0, for which no sync
    /// waits.
    fn write(
        &self,
        writes: Vec<PageWrite>,
        point: ConsistencyPointFlag,
    ) -> Result<Lsn, PageIoError> {
        if let Some(beyond) = writes.iter().find(|write| write.page.0 >= self.pages_max) {
            return Err(PageIoError::BeyondEnd(beyond.page));
        }
        let mut layers = self.layers_mut();
        match layers.volume() {
            None => writes
                .iter()
                .try_for_each(|write| layers.write_own(write))
                .map(|()| Lsn(0)),
            Some(volume) if layers.own.pages.is_empty() => {
                drop(layers);
                volume.write(writes, point)
            }
            Some(_) => layers.write_through(writes, point),
        }
    }

    fn sync(&self, lsn: Lsn) -> Result<(), PageIoError> {
        let volume = self.layers().volume();
        volume.map_or(Ok(()), |volume| volume.sync(lsn))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::InMemoryVolume;

    fn bytes(page: u64, offset: usize, data: &'static [u8]) -> PageWrite {
        PageWrite {
            page: PageId(page),
            content: PageWriteContent::Bytes {
                offset,
                data: Bytes::from_static(data),
            },
        }
    }

    #[test]
    fn changes_lie_over_the_base_and_leave_it_alone() {
        let base = Arc::new(InMemoryVolume::new(4096, 100));
        let first = vec![bytes(1, 0, b"base"), bytes(2, 0, b"base")];
        base.write(first, ConsistencyPointFlag::Consistent).unwrap();
        let folder = tempfile::tempdir().unwrap();
        let overlay =
            CopyOnWriteOverlay::new(base.clone(), &folder.path().join("overlay")).unwrap();
        overlay
            .write(
                vec![bytes(1, 2, b"XX"), bytes(9, 4000, b"far")],
                ConsistencyPointFlag::Inside,
            )
            .unwrap();
        assert_eq!(&overlay.read(PageId(1)).unwrap()[..5], b"baXX\0");
        assert_eq!(&overlay.read(PageId(2)).unwrap()[..4], b"base");
        assert_eq!(&overlay.read(PageId(9)).unwrap()[4000..4003], b"far");
        assert_eq!(&base.read(PageId(1)).unwrap()[..4], b"base");
        assert_eq!(overlay.bytes_used(), 2 * 4096);
        let discard = |page| PageWrite {
            page: PageId(page),
            content: PageWriteContent::Discard,
        };
        overlay
            .write(
                vec![discard(1), discard(2)],
                ConsistencyPointFlag::Consistent,
            )
            .unwrap();
        let gone = overlay.read_many(&[PageId(1), PageId(2)]).unwrap();
        assert!(gone.iter().all(|page| page.iter().all(|byte| *byte == 0)));
        overlay
            .write(vec![bytes(2, 1, b"Y")], ConsistencyPointFlag::Consistent)
            .unwrap();
        assert_eq!(&overlay.read(PageId(2)).unwrap()[..5], b"\0Y\0\0\0");
        assert_eq!(overlay.bytes_used(), 2 * 4096, "the space is reused");
        let beyond = overlay.write(vec![bytes(100, 0, b"x")], ConsistencyPointFlag::Consistent);
        assert_eq!(beyond, Err(PageIoError::BeyondEnd(PageId(100))));
    }
}
