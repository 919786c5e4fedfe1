//! Loads a file system's metadata from a volume, or formats an empty file system.

use std::collections::{BTreeMap, HashMap};

use quorate_volume::protocol::{Lsn, PageId};
use quorate_volume::{ConsistencyPointFlag, PageDevice};

use crate::error::FsError;
use crate::extents::Extent;
use crate::inode::{Inode, ROOT, folder_mode};
use crate::metadata::FsMetadata;
use crate::metadata_heap::{MetadataRowId, MetadataRowTag, MetadataSlotAllocator};
use crate::metadata_row_encoding::{DirEntryRow, ExtentRow, InodeRow};
use crate::page_allocator::{PageAllocator, PageRun};
use crate::split_writes::PartlyReceivedWriteCalls;
use crate::superblock;
use crate::write_batch::AtomicWriteBatch;

/// Pages that are read at once.
const BATCH_PAGES: usize = 256;

pub(crate) fn empty(pages: &dyn PageDevice, runs: Vec<PageRun>) -> FsMetadata {
    FsMetadata {
        page_bytes: pages.page_bytes() as u64,
        inodes: HashMap::new(),
        rows: MetadataSlotAllocator::new(pages.page_bytes()),
        runs,
        space: PageAllocator::new(Vec::new(), pages.pages_max()).expect("nothing is used twice"),
        ready: BTreeMap::new(),
        ready_pages: 0,
        next_ino: ROOT,
        next_cookie: 3,
        dying: Vec::new(),
        holds: PartlyReceivedWriteCalls::default(),
        point_owed: false,
        last: Lsn(0),
        failed: None,
    }
}

/// Makes an empty file system and syncs it.
///
/// # Errors
/// When the pages cannot be written.
pub(crate) fn format(pages: &dyn PageDevice, now: i64) -> Result<(), FsError> {
    let mut state = empty(pages, Vec::new());
    let superblock = PageRun { start: 0, len: 1 };
    state.space = PageAllocator::new(vec![superblock], pages.pages_max())?;
    let mut unit = AtomicWriteBatch::default();
    superblock::write_head(&mut unit, pages.page_bytes());
    let root = InodeRow {
        ino: ROOT,
        mode: folder_mode(0o755),
        uid: 0,
        gid: 0,
        rdev: 0,
        size: 0,
        mtime: now,
        ctime: now,
        atime: now,
    };
    state.add_inode(&mut unit, root)?;
    let lsn = pages.write(unit.finish().0, ConsistencyPointFlag::Consistent)?;
    pages.sync(lsn)?;
    Ok(())
}

/// Reads the file system; none when the volume was never formatted.
///
/// # Errors
/// When pages cannot be read or do not make sense.
pub(crate) fn load(pages: &dyn PageDevice) -> Result<Option<FsMetadata>, FsError> {
    let Some(runs) = superblock::read(&pages.read(PageId(0))?)? else {
        return Ok(None);
    };
    let max = pages.pages_max();
    if runs.iter().any(|run| run.start >= max || run.len > max) {
        return Err(FsError::Corrupt("metadata beyond the end".to_owned()));
    }
    let mut found = LoadedMetadataRows::default();
    let mut state = empty(pages, runs);
    let ids: Vec<PageId> = state
        .runs
        .iter()
        .flat_map(|run| run.start..run.end())
        .map(PageId)
        .collect();
    for batch in ids.chunks(BATCH_PAGES) {
        for (id, bytes) in batch.iter().zip(pages.read_many(batch)?) {
            state.rows.load_page(id.0, &bytes, |row, tag, payload| {
                found.take(row, tag, payload)
            })?;
        }
    }
    found.into_state(&mut state, max)?;
    Ok(Some(state))
}

/// The metadata rows read from the volume, unordered.
#[derive(Default)]
struct LoadedMetadataRows {
    inodes: Vec<(MetadataRowId, InodeRow)>,
    extents: Vec<(MetadataRowId, ExtentRow)>,
    entries: Vec<(MetadataRowId, u64, u64, Box<[u8]>)>,
}

impl LoadedMetadataRows {
    fn take(
        &mut self,
        row: MetadataRowId,
        tag: MetadataRowTag,
        payload: &[u8],
    ) -> Result<(), FsError> {
        match tag {
            MetadataRowTag::Inode => self.inodes.push((row, InodeRow::decode(payload)?)),
            MetadataRowTag::Extent => self.extents.push((row, ExtentRow::decode(payload)?)),
            MetadataRowTag::Entry => {
                let entry = DirEntryRow::decode(payload)?;
                self.entries
                    .push((row, entry.parent, entry.ino, entry.name.into()));
            }
        }
        Ok(())
    }

    fn into_state(mut self, state: &mut FsMetadata, max: u64) -> Result<(), FsError> {
        let corrupt = |why: String| FsError::Corrupt(why);
        for (row, attributes) in self.inodes {
            state.next_ino = state.next_ino.max(attributes.ino + 1);
            let inode = Inode::new(attributes, row);
            if state.inodes.insert(attributes.ino, inode).is_some() {
                return Err(corrupt(format!("inode {} twice", attributes.ino)));
            }
        }
        let mut used = vec![PageRun { start: 0, len: 1 }];
        used.extend(state.runs.iter().copied());
        for (row, record) in self.extents {
            let run = PageRun {
                start: record.page,
                len: u64::from(record.pages),
            };
            used.push(run);
            let inode = state.inodes.get_mut(&record.ino);
            let inode = inode.ok_or_else(|| corrupt(format!("no inode {}", record.ino)))?;
            let end = record.block.saturating_add(run.len);
            if run.len == 0 || inode.extents.mapped(record.block, end) > 0 {
                return Err(corrupt(format!("inode {} has a block twice", record.ino)));
            }
            let extent = Extent {
                page: run.start,
                len: run.len,
                row,
            };
            inode.extents.set(record.block, extent);
        }
        state.space = PageAllocator::new(used, max)?;
        self.entries.sort_unstable();
        for (row, parent, ino, name) in self.entries {
            state
                .link_entry(parent, &name, ino, row)
                .map_err(|error| corrupt(format!("entry of {ino} in {parent}: {error}")))?;
        }
        let root = state
            .inodes
            .get(&ROOT)
            .and_then(|root| root.folder.as_ref());
        if root.is_none() {
            return Err(corrupt("there is no root folder".to_owned()));
        }
        Ok(())
    }
}
