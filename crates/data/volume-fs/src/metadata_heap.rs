//! The metadata heap: rows in slots of metadata pages.
//!
//! A page is cut into slots of 32 bytes. A slot's first byte is its tag: zero when free, a kind at a row's beginning, `MORE` in the
//! slots that continue it. A row lies within one page, so that freeing, adding and changing one are small page writes.
//!
//! ```text
//! | 1 ino mode uid .. | ff .. size mtime | 3 parent ino "16384" | 0 | 2 ino block page len | 0 |
//! ```

use std::collections::{BTreeMap, BTreeSet};

use crate::error::FsError;

/// The size of one slot of a metadata page, in bytes.
pub(crate) const SLOT_BYTES: usize = 32;
const PAYLOAD_BYTES: usize = SLOT_BYTES - 1;
const MORE: u8 = 0xff;
/// Maximum metadata pages searched for free slots before another page is added.
const TRIES_MAX: usize = 32;

/// The kind of a metadata row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum MetadataRowTag {
    Inode = 1,
    Extent = 2,
    Entry = 3,
}

impl MetadataRowTag {
    fn of(byte: u8) -> Option<MetadataRowTag> {
        match byte {
            1 => Some(MetadataRowTag::Inode),
            2 => Some(MetadataRowTag::Extent),
            3 => Some(MetadataRowTag::Entry),
            _ => None,
        }
    }
}

/// The location of a file system metadata row: its page, and its first slot in that page.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct MetadataRowId {
    pub(crate) page: u64,
    pub(crate) slot: u16,
}

impl MetadataRowId {
    /// The metadata row's byte offset in its page.
    pub(crate) fn offset(self) -> usize {
        usize::from(self.slot) * SLOT_BYTES
    }
}

/// The number of slots in a metadata page that a row with this payload size occupies.
pub(crate) fn slots_of(payload_bytes: usize) -> usize {
    payload_bytes.div_ceil(PAYLOAD_BYTES)
}

/// Encodes a metadata row into tagged slots.
pub(crate) fn frame(tag: MetadataRowTag, payload: &[u8]) -> Vec<u8> {
    let mut framed = Vec::with_capacity(slots_of(payload.len()) * SLOT_BYTES);
    for (index, part) in payload.chunks(PAYLOAD_BYTES).enumerate() {
        framed.push(if index == 0 { tag as u8 } else { MORE });
        framed.extend_from_slice(part);
    }
    framed.resize(slots_of(payload.len()) * SLOT_BYTES, 0);
    framed
}

#[derive(Debug)]
struct MetadataPageSlots {
    used: Box<[bool]>,
    free: usize,
}

impl MetadataPageSlots {
    fn find(&self, count: usize) -> Option<usize> {
        let mut run = 0;
        for (at, used) in self.used.iter().enumerate() {
            run = if *used { 0 } else { run + 1 };
            if run == count {
                return Some(at + 1 - count);
            }
        }
        None
    }
}

/// Tracks the free slots of the metadata heap.
#[derive(Debug)]
pub(crate) struct MetadataSlotAllocator {
    slots_per_page: usize,
    pages: BTreeMap<u64, MetadataPageSlots>,
    roomy: BTreeSet<u64>,
}

impl MetadataSlotAllocator {
    pub(crate) fn new(page_bytes: usize) -> MetadataSlotAllocator {
        MetadataSlotAllocator {
            slots_per_page: page_bytes / SLOT_BYTES,
            pages: BTreeMap::new(),
            roomy: BTreeSet::new(),
        }
    }

    /// The number of metadata pages.
    pub(crate) fn pages(&self) -> u64 {
        self.pages.len() as u64
    }

    /// Adds an empty page to the metadata heap.
    pub(crate) fn add_page(&mut self, page: u64) {
        let slots = MetadataPageSlots {
            used: vec![false; self.slots_per_page].into(),
            free: self.slots_per_page,
        };
        self.pages.insert(page, slots);
        self.roomy.insert(page);
    }

    /// Allocates `count` consecutive slots for a metadata row; none if the heap must grow first.
    pub(crate) fn take(&mut self, count: usize) -> Option<MetadataRowId> {
        let found = self.roomy.iter().take(TRIES_MAX).chain(self.roomy.last());
        let (page, slot) = found
            .copied()
            .find_map(|page| Some((page, self.pages[&page].find(count)?)))?;
        self.mark(page, slot, count, true);
        Some(MetadataRowId {
            page,
            slot: u16::try_from(slot).expect("a page has at most 2,048 slots"),
        })
    }

    /// Frees a metadata row's slots.
    pub(crate) fn free_slots(&mut self, row: MetadataRowId, count: usize) {
        self.mark(row.page, usize::from(row.slot), count, false);
    }

    fn mark(&mut self, page: u64, slot: usize, count: usize, used: bool) {
        let slots = self.pages.get_mut(&page).expect("rows lie on known pages");
        for entry in &mut slots.used[slot..slot + count] {
            assert_ne!(*entry, used, "a slot is taken and given back in turn");
            *entry = used;
        }
        if used {
            slots.free -= count;
        } else {
            slots.free += count;
        }
        if slots.free == 0 {
            self.roomy.remove(&page);
        } else {
            self.roomy.insert(page);
        }
    }

    /// Loads a stored metadata page, and calls `row` for each of its rows. A row's payload may have trailing zero padding.
    ///
    /// # Errors
    /// When the page does not parse, and those of `row`.
    pub(crate) fn load_page(
        &mut self,
        page: u64,
        bytes: &[u8],
        mut row: impl FnMut(MetadataRowId, MetadataRowTag, &[u8]) -> Result<(), FsError>,
    ) -> Result<(), FsError> {
        self.add_page(page);
        let mut payload = Vec::new();
        let mut slot = 0;
        while slot < self.slots_per_page {
            let at = |slot: usize| &bytes[slot * SLOT_BYTES..(slot + 1) * SLOT_BYTES];
            let first = slot;
            let head = at(first);
            slot += 1;
            if head[0] == 0 {
                continue;
            }
            let tag = MetadataRowTag::of(head[0])
                .ok_or_else(|| FsError::Corrupt(format!("page {page}, slot {first}: no row")))?;
            payload.clear();
            payload.extend_from_slice(&head[1..]);
            while slot < self.slots_per_page && at(slot)[0] == MORE {
                payload.extend_from_slice(&at(slot)[1..]);
                slot += 1;
            }
            self.mark(page, first, slot - first, true);
            let id = MetadataRowId {
                page,
                slot: u16::try_from(first).expect("a page has at most 2,048 slots"),
            };
            row(id, tag, &payload)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_are_found_again_and_freed_slots_are_used_again() {
        let mut rows = MetadataSlotAllocator::new(4096);
        rows.add_page(7);
        let long = frame(MetadataRowTag::Entry, &[9; 100]);
        let short = frame(MetadataRowTag::Extent, &[1; 28]);
        let mut page = vec![0; 4096];
        let mut ids = Vec::new();
        for framed in [&long, &short] {
            let id = rows.take(framed.len() / SLOT_BYTES).unwrap();
            page[id.offset()..id.offset() + framed.len()].copy_from_slice(framed);
            ids.push(id);
        }
        let mut seen = Vec::new();
        let mut loaded = MetadataSlotAllocator::new(4096);
        loaded
            .load_page(7, &page, |id, tag, payload| {
                seen.push((id, tag, payload.to_vec()));
                Ok(())
            })
            .unwrap();
        assert_eq!(seen.len(), 2);
        assert_eq!((seen[0].0, seen[0].1), (ids[0], MetadataRowTag::Entry));
        assert_eq!(&seen[0].2[..100], &[9; 100]);
        assert_eq!((seen[1].0, seen[1].1), (ids[1], MetadataRowTag::Extent));
        loaded.free_slots(ids[0], 4);
        assert_eq!(loaded.take(4), Some(ids[0]));
        assert_eq!(loaded.take(1).unwrap().slot, 5);
    }

    #[test]
    fn a_full_page_yields_nothing() {
        let mut rows = MetadataSlotAllocator::new(4096);
        rows.add_page(1);
        for _ in 0..64 {
            rows.take(2).unwrap();
        }
        assert_eq!(rows.take(1), None);
    }

    #[test]
    fn bytes_that_are_no_rows_are_an_error() {
        let mut page = vec![0; 4096];
        page[32] = 77;
        let loaded = MetadataSlotAllocator::new(4096).load_page(1, &page, |_, _, _| Ok(()));
        assert!(matches!(loaded, Err(FsError::Corrupt(_))));
    }
}
