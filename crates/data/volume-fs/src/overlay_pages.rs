//! The pages that a reader has written itself, in a local file that does not outlive its mount.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::{Bytes, BytesMut};
use nix::errno::Errno;
use nix::fcntl::{FallocateFlags, fallocate};
use quorate_cipher::EncryptedPageSlots;
use quorate_volume::PageIoError;

/// The number of recently written pages buffered in memory. The end of a log is written and read many times, and so is encrypted
/// only once.
const RECENT_PAGES_MAX: usize = 16;

/// The sequence number of a write to a reader's local overlay.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct OverlayWriteSequence(u64);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct OverlayPage {
    /// The page's slot in the local file; none if the page reads as zeros.
    pub(crate) place: Option<u64>,
    pub(crate) written: OverlayWriteSequence,
}

pub(crate) struct OverlayPages {
    file: EncryptedPageSlots,
    /// Buffered pages not yet written to the local file, by their slot in it, least recently written first.
    recent: VecDeque<(u64, Vec<u8>)>,
    page_bytes: usize,
    pub(crate) pages: BTreeMap<u64, OverlayPage>,
    free: BTreeSet<u64>,
    end: u64,
    pub(crate) last: OverlayWriteSequence,
    /// The size of the local pages. It is atomic, so that status reports need not wait for a write.
    pub(crate) bytes_used: Arc<AtomicU64>,
}

impl OverlayPages {
    pub(crate) fn create(path: &Path, page_bytes: usize) -> io::Result<OverlayPages> {
        Ok(OverlayPages {
            file: EncryptedPageSlots::new(
                File::options()
                    .read(true)
                    .write(true)
                    .create(true)
                    .truncate(true)
                    .open(path)?,
            ),
            page_bytes,
            recent: VecDeque::new(),
            pages: BTreeMap::new(),
            free: BTreeSet::new(),
            end: 0,
            last: OverlayWriteSequence(0),
            bytes_used: Arc::default(),
        })
    }

    fn count(&self) {
        let bytes = self.offset(self.end - self.free.len() as u64);
        self.bytes_used.store(bytes, Ordering::Relaxed);
    }

    fn offset(&self, place: u64) -> u64 {
        place * self.page_bytes as u64
    }

    pub(crate) fn read(&self, page: u64) -> Result<Option<Bytes>, PageIoError> {
        let Some(own) = self.pages.get(&page) else {
            return Ok(None);
        };
        if let Some((_, bytes)) = self
            .recent
            .iter()
            .find(|(place, _)| Some(*place) == own.place)
        {
            return Ok(Some(Bytes::copy_from_slice(bytes)));
        }
        let mut bytes = BytesMut::zeroed(self.page_bytes);
        if let Some(place) = own.place {
            self.file.read(place, &mut bytes).map_err(failed)?;
        }
        Ok(Some(bytes.freeze()))
    }

    pub(crate) fn place_of(&self, page: u64) -> Option<u64> {
        self.pages.get(&page)?.place
    }

    /// Writes a whole page, or part of a page that is already stored locally.
    pub(crate) fn write(
        &mut self,
        page: u64,
        offset: usize,
        data: &[u8],
    ) -> Result<(), PageIoError> {
        let place = self
            .place_of(page)
            .or(self.free.first().copied())
            .unwrap_or(self.end);
        let mut whole = match self.take_recent(place) {
            Some(whole) => whole,
            None => {
                self.make_space()?;
                let mut whole = vec![0; self.page_bytes];
                if data.len() < whole.len() {
                    self.file.read(place, &mut whole).map_err(failed)?;
                }
                whole
            }
        };
        whole[offset..offset + data.len()].copy_from_slice(data);
        self.recent.push_back((place, whole));
        self.free.remove(&place);
        self.end = self.end.max(place + 1);
        self.note(page, Some(place));
        self.count();
        Ok(())
    }

    fn take_recent(&mut self, place: u64) -> Option<Vec<u8>> {
        let at = self.recent.iter().position(|recent| recent.0 == place)?;
        self.recent.remove(at).map(|(_, bytes)| bytes)
    }

    /// Evicts buffered pages to the file. A page that cannot be written stays in memory.
    fn make_space(&mut self) -> Result<(), PageIoError> {
        if self.recent.len() == RECENT_PAGES_MAX {
            let (place, bytes) = self.recent[0].clone();
            self.file.write(place, bytes).map_err(failed)?;
            self.recent.pop_front();
        }
        Ok(())
    }

    /// Makes a page in the reader instance's local overlay read as zeros.
    pub(crate) fn discard(&mut self, page: u64) {
        self.forget(page);
        self.note(page, None);
    }

    fn note(&mut self, page: u64, place: Option<u64>) {
        self.last.0 += 1;
        self.pages.insert(
            page,
            OverlayPage {
                place,
                written: self.last,
            },
        );
    }

    pub(crate) fn forget(&mut self, page: u64) {
        if let Some(place) = self.pages.remove(&page).and_then(|own| own.place) {
            self.take_recent(place);
            self.free.insert(place);
        }
        self.count();
    }

    /// Punches a hole for the next run of free slots from `from` on, and returns where to resume. Runs are kept short, because
    /// the engine's I/O waits meanwhile.
    pub(crate) fn punch(&self, from: u64) -> Result<Option<u64>, PageIoError> {
        const RUN_PAGES_MAX: usize = 512;
        let Some(first) = self.free.range(from..).next().copied() else {
            return Ok(None);
        };
        let run = self.free.range(first..).zip(first..).take(RUN_PAGES_MAX);
        let len = run.take_while(|(free, next)| *free == next).count() as u64;
        let how = FallocateFlags::FALLOC_FL_PUNCH_HOLE | FallocateFlags::FALLOC_FL_KEEP_SIZE;
        match fallocate(
            self.file.file(),
            how,
            self.offset(first).cast_signed(),
            self.offset(len).cast_signed(),
        ) {
            Ok(()) => Ok(Some(first + len)),
            // Without hole punching the file does not shrink, but its free slots are still reused.
            Err(Errno::EOPNOTSUPP) => Ok(None),
            Err(error) => Err(failed(error.into())),
        }
    }
}

fn failed(error: io::Error) -> PageIoError {
    match error.kind() {
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
            PageIoError::NoSpace(format!("overlay: {error}"))
        }
        _ => PageIoError::Unavailable(format!("overlay: {error}")),
    }
}
