//! An in-memory volume for tests. It records every write batch (unit), and can reproduce the state after a crash.

use std::collections::HashMap;
use std::sync::{Condvar, Mutex, MutexGuard};

use bytes::{Bytes, BytesMut};
use quorate_volume::protocol::{Lsn, PageId};
use quorate_volume::{ConsistencyPointFlag, PageDevice, PageIoError, PageWrite, PageWriteContent};

/// An in-memory volume for tests. A simulated crash keeps a prefix of the write batches, which ends at a consistency point and
/// includes all synced batches.
pub struct InMemoryVolume {
    page_bytes: usize,
    pages_max: u64,
    remembers: bool,
    inner: Mutex<InMemoryVolumeState>,
    point_set: Condvar,
}

#[derive(Clone, Default)]
struct InMemoryVolumeState {
    /// The pages' content before the first recorded write.
    base: HashMap<PageId, Bytes>,
    pages: HashMap<PageId, Bytes>,
    units: Vec<(Vec<PageWrite>, ConsistencyPointFlag)>,
    last: u64,
    /// The last write batch that ended at a consistency point.
    point: u64,
    /// The number of the last synced write batch. All batches up to it survive a crash.
    synced: u64,
    refusal: Option<PageIoError>,
}

impl InMemoryVolume {
    /// An empty volume that records its write history.
    #[must_use]
    pub fn new(page_bytes: usize, pages_max: u64) -> InMemoryVolume {
        InMemoryVolume {
            page_bytes,
            pages_max,
            remembers: true,
            inner: Mutex::default(),
            point_set: Condvar::new(),
        }
    }

    /// An empty volume that keeps no write history.
    #[must_use]
    pub fn without_history(page_bytes: usize, pages_max: u64) -> InMemoryVolume {
        InMemoryVolume {
            remembers: false,
            ..InMemoryVolume::new(page_bytes, pages_max)
        }
    }

    /// The number of atomic write batches so far.
    #[must_use]
    pub fn units(&self) -> usize {
        self.lock().units.len()
    }

    /// The atomic write batches from index `from` on.
    #[must_use]
    pub fn units_from(&self, from: usize) -> Vec<(Vec<PageWrite>, ConsistencyPointFlag)> {
        self.lock().units[from..].to_vec()
    }

    /// The number of write batches that survive any crash.
    #[must_use]
    pub fn synced(&self) -> usize {
        usize::try_from(self.lock().synced).expect("units are in memory")
    }

    /// The total bytes of all page writes so far. Discards count as zero.
    #[must_use]
    pub fn bytes_written(&self) -> usize {
        let inner = self.lock();
        let writes = inner.units.iter().flat_map(|(writes, _)| writes);
        writes
            .map(|write| match &write.content {
                PageWriteContent::Bytes { data, .. } => data.len(),
                PageWriteContent::Discard => 0,
            })
            .sum()
    }

    /// The numbers of write batches that could survive a crash after [`InMemoryVolume::synced`] has reached `synced`.
    #[must_use]
    pub fn crash_points(&self, synced: usize) -> Vec<usize> {
        let inner = self.lock();
        let whole =
            |at: &usize| *at == 0 || inner.units[at - 1].1 == ConsistencyPointFlag::Consistent;
        (synced..=inner.units.len()).filter(whole).collect()
    }

    /// A copy of the volume as it was after the first `units` write batches.
    #[must_use]
    pub fn after(&self, units: usize) -> InMemoryVolume {
        let inner = self.lock();
        let mut pages = inner.base.clone();
        for (writes, _) in &inner.units[..units] {
            for write in writes {
                apply(&mut pages, write, self.page_bytes);
            }
        }
        let inner = InMemoryVolumeState {
            base: pages.clone(),
            pages,
            ..InMemoryVolumeState::default()
        };
        InMemoryVolume {
            inner: Mutex::new(inner),
            ..InMemoryVolume::new(self.page_bytes, self.pages_max)
        }
    }

    /// Injects a fault: every write and sync fails with this error from here on. None ends the fault.
    pub fn refuse(&self, refusal: Option<PageIoError>) {
        self.lock().refusal = refusal;
        self.point_set.notify_all();
    }

    fn lock(&self) -> MutexGuard<'_, InMemoryVolumeState> {
        self.inner.lock().expect("nobody panics half done")
    }

    fn check(&self, write: &PageWrite) -> Result<(), PageIoError> {
        if write.page.0 >= self.pages_max {
            return Err(PageIoError::BeyondEnd(write.page));
        }
        if let PageWriteContent::Bytes { offset, data } = &write.content {
            assert!(offset + data.len() <= self.page_bytes, "within the page");
        }
        Ok(())
    }
}

fn apply(pages: &mut HashMap<PageId, Bytes>, write: &PageWrite, page_bytes: usize) {
    match &write.content {
        PageWriteContent::Discard => {
            pages.remove(&write.page);
        }
        PageWriteContent::Bytes { data, .. } if data.len() == page_bytes => {
            pages.insert(write.page, data.clone());
        }
        PageWriteContent::Bytes { offset, data } => {
            let mut page = match pages.remove(&write.page) {
                Some(page) => page.try_into_mut().unwrap_or_else(BytesMut::from),
                None => BytesMut::zeroed(page_bytes),
            };
            page[*offset..offset + data.len()].copy_from_slice(data);
            pages.insert(write.page, page.freeze());
        }
    }
}

impl PageDevice for InMemoryVolume {
    fn page_bytes(&self) -> usize {
        self.page_bytes
    }

    fn pages_max(&self) -> u64 {
        self.pages_max
    }

    fn read(&self, page: PageId) -> Result<Bytes, PageIoError> {
        if page.0 >= self.pages_max {
            return Err(PageIoError::BeyondEnd(page));
        }
        let found = self.lock().pages.get(&page).cloned();
        Ok(found.unwrap_or_else(|| BytesMut::zeroed(self.page_bytes).freeze()))
    }

    fn write(
        &self,
        writes: Vec<PageWrite>,
        point: ConsistencyPointFlag,
    ) -> Result<Lsn, PageIoError> {
        let mut inner = self.lock();
        if let Some(refusal) = &inner.refusal {
            return Err(refusal.clone());
        }
        for write in &writes {
            self.check(write)?;
        }
        for write in &writes {
            apply(&mut inner.pages, write, self.page_bytes);
        }
        inner.last += 1;
        if point == ConsistencyPointFlag::Consistent {
            inner.point = inner.last;
            self.point_set.notify_all();
        }
        if self.remembers {
            inner.units.push((writes, point));
        }
        Ok(Lsn(inner.last))
    }

    fn sync(&self, lsn: Lsn) -> Result<(), PageIoError> {
        let mut inner = self.lock();
        loop {
            if let Some(refusal) = &inner.refusal {
                return Err(refusal.clone());
            }
            if inner.point >= lsn.0 {
                break;
            }
            let waited = self.point_set.wait(inner);
            inner = waited.expect("nobody panics half done");
        }
        if self.remembers {
            // Sync no further than requested, so that tests see unsynced writes lost in a crash.
            let mut reached = lsn.0.max(inner.synced);
            let whole = |at: u64| {
                at == 0 || {
                    let at = usize::try_from(at).expect("units are in memory");
                    inner.units[at - 1].1 == ConsistencyPointFlag::Consistent
                }
            };
            while !whole(reached) {
                reached += 1;
            }
            inner.synced = reached;
        }
        Ok(())
    }
}
