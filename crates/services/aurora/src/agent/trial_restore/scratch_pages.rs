//! The rebuilt pages of a trial restore's range, in a temporary file without a name.
//!
//! Invariant: the file holds `pages_max` pages at most. The archive can have more in the range than the volume has, as after
//! a table was dropped. The range then ends earlier, and the next trial continues there.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;

use bytes::{Bytes, BytesMut};

use quorate_cipher::EncryptedPageSlots;
use quorate_volume::protocol::{PageChange, PageId, RedoRecord};

use crate::agent::trial_restore::range_checksums::{PageRangeChecksums, checksum};
use crate::agent::volume_copy::{RebuiltPageSink, VolumeCopyError};

/// Temporary storage for the range of pages that a trial restore rebuilds. All calls block.
pub(super) struct ScratchPageFile {
    file: EncryptedPageSlots,
    page_bytes: usize,
    pages_max: usize,
    range: Range<PageId>,
    /// The index of each page's slot in the scratch file. Other pages are all zeros.
    places: BTreeMap<PageId, u64>,
    /// Slots freed by discarded pages.
    free: Vec<u64>,
}

impl ScratchPageFile {
    pub(super) fn new(
        folder: &Path,
        range: Range<PageId>,
        page_bytes: usize,
        pages_max: usize,
    ) -> Result<ScratchPageFile, VolumeCopyError> {
        Ok(ScratchPageFile {
            file: EncryptedPageSlots::new(tempfile::tempfile_in(folder)?),
            page_bytes,
            pages_max,
            range,
            places: BTreeMap::new(),
            free: Vec::new(),
        })
    }

    /// Returns the checksums of the rebuilt pages, with the page range that fitted into the scratch file.
    pub(super) fn into_checksums(self) -> Result<PageRangeChecksums, VolumeCopyError> {
        let mut bytes = vec![0; self.page_bytes];
        let zeros = bytes.clone();
        let mut sums = BTreeMap::new();
        for (page, place) in &self.places {
            self.file.read(*place, &mut bytes)?;
            if bytes != zeros {
                sums.insert(*page, checksum(&bytes));
            }
        }
        let range = self.range;
        Ok(PageRangeChecksums { range, sums })
    }

    fn write(&mut self, page: PageId, bytes: &[u8]) -> Result<(), VolumeCopyError> {
        if let Some(place) = self.place_for(page) {
            self.file.write(place, bytes.to_vec())?;
        }
        Ok(())
    }

    /// Allocates a slot in the scratch file for a page. None if the page is outside the compared range, or a lack of space shrinks
    /// the range to exclude it.
    fn place_for(&mut self, page: PageId) -> Option<u64> {
        if !self.range.contains(&page) {
            return None;
        }
        if let Some(place) = self.places.get(&page) {
            return Some(*place);
        }
        if self.places.len() >= self.pages_max {
            let last = self.places.last_key_value().map(|(last, _)| *last);
            self.range.end = last.map_or(page, |last| last.max(page));
            // Evict the highest page to make space. If that is the new page itself, there is no slot to free, and the page is
            // dropped.
            self.free.push(self.places.remove(&self.range.end)?);
        }
        let end = self.places.len() as u64;
        let place = self.free.pop().unwrap_or(end);
        self.places.insert(page, place);
        Some(place)
    }
}

impl RebuiltPageSink for ScratchPageFile {
    fn page_bytes(&self) -> usize {
        self.page_bytes
    }

    fn put(&mut self, page: PageId, bytes: Bytes) -> Result<(), VolumeCopyError> {
        // An incremental snapshot has zeros for a page that was discarded.
        if bytes.iter().all(|byte| *byte == 0) {
            self.free.extend(self.places.remove(&page));
            return Ok(());
        }
        self.write(page, &bytes)
    }

    fn apply(&mut self, record: RedoRecord) -> Result<(), VolumeCopyError> {
        let page = record.page;
        if record.change == PageChange::Discard {
            self.free.extend(self.places.remove(&page));
            return Ok(());
        }
        if record.change == PageChange::Mark || !self.range.contains(&page) {
            return Ok(());
        }
        let mut bytes = BytesMut::zeroed(self.page_bytes);
        if let (PageChange::Spans(_) | PageChange::CompressedSpans(_), Some(place)) =
            (&record.change, self.places.get(&page))
        {
            self.file.read(*place, &mut bytes)?;
        }
        if !record.change.apply(&mut bytes) {
            let lsn = record.header.lsn;
            let why = format!("the record with LSN {lsn} does not fit its page");
            return Err(VolumeCopyError::Log(why));
        }
        self.write(page, &bytes)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use quorate_volume::protocol::{ChangedByteRange, Lsn, RedoRecordHeader, VolumeEpoch};

    use super::*;
    use crate::agent::trial_restore::range_checksums::END;

    const PAGE_BYTES: usize = 4;

    fn scratch(first: u64, pages_max: usize) -> ScratchPageFile {
        let folder = std::env::temp_dir();
        ScratchPageFile::new(&folder, PageId(first)..END, PAGE_BYTES, pages_max).unwrap()
    }

    fn record(page: u64, change: PageChange) -> RedoRecord {
        let header = RedoRecordHeader {
            lsn: Lsn(7),
            previous: Lsn(6),
            epoch: VolumeEpoch(1),
            consistency_point: true,
        };
        let page = PageId(page);
        RedoRecord {
            header,
            page,
            change,
        }
    }

    fn span(offset: u32, byte: u8) -> PageChange {
        let bytes = Bytes::from(vec![byte]);
        PageChange::Spans(vec![ChangedByteRange { offset, bytes }])
    }

    fn change() -> impl Strategy<Value = PageChange> {
        prop_oneof![
            Just(PageChange::Mark),
            Just(PageChange::Discard),
            (0..3_u8, 0..=PAGE_BYTES).prop_map(|(byte, n)| PageChange::Image(vec![byte; n].into())),
            (0..4_u32, 0..3_u8).prop_map(|(offset, byte)| span(offset, byte)),
        ]
    }

    proptest! {
        #[test]
        fn the_range_that_is_left_equals_the_volume_and_the_file_keeps_its_bound(
            log in prop::collection::vec((0..12_u64, change()), 0..80),
            first in 0..4_u64,
            pages_max in 1..14_usize,
        ) {
            let mut volume = BTreeMap::new();
            let mut scratch = scratch(first, pages_max);
            for (page, change) in log {
                let bytes = volume.entry(PageId(page)).or_insert_with(|| BytesMut::zeroed(PAGE_BYTES));
                prop_assert!(change.apply(bytes));
                scratch.apply(record(page, change)).unwrap();
            }
            prop_assert!(scratch.file.file().metadata().unwrap().len() <= (pages_max * PAGE_BYTES) as u64);
            let share = scratch.into_checksums().unwrap();
            prop_assert!(share.range.end.0 >= first + pages_max as u64);
            prop_assert!(pages_max < 12 || share.range.end == END);
            let pages = volume.range(share.range).filter(|(_, bytes)| bytes[..] != [0; PAGE_BYTES]);
            let sums: BTreeMap<_, _> = pages.map(|(page, bytes)| (*page, checksum(bytes))).collect();
            prop_assert_eq!(share.sums, sums);
        }
    }

    #[test]
    fn a_record_beyond_its_page_is_damage() {
        let error = scratch(0, 1).apply(record(0, span(4, 1))).unwrap_err();
        assert!(error.is_damage(), "{error}");
    }
}
