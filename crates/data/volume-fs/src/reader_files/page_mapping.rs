//! Maps an Aurora reader instance's pages to the volume's pages that hold the same file blocks.

use super::sharing_rules::{FileSharingRules, ReaderWriteRedundancyRule};
use crate::inode::ROOT;
use crate::metadata::FsMetadata;
use crate::page_allocator::PageRun;
use crate::page_range_map::PageRangeMap;

/// Maps an Aurora reader instance's pages to the volume's pages that hold the same block of the same file.
#[derive(Default)]
pub(super) struct ReaderToVolumePageMap {
    pub(super) all: PageRangeMap,
    pub(super) of_log: PageRangeMap,
    pub(super) of_versioned: PageRangeMap,
}

impl ReaderToVolumePageMap {
    pub(super) fn find(
        ours: &FsMetadata,
        theirs: &FsMetadata,
        sharing: &FileSharingRules,
    ) -> ReaderToVolumePageMap {
        let mut found = ReaderToVolumePageMap::default();
        for (path, ino, kind) in shared_files(ours, sharing) {
            let Some(other) = theirs.find(&path).map(|other| &theirs.inodes[&other]) else {
                continue;
            };
            for (block, extent) in ours.inodes[&ino].extents.iter() {
                let end = block + extent.len;
                for (their_block, their_extent) in other.extents.overlapping(block, end) {
                    let from = block.max(their_block);
                    let to = PageRun {
                        start: their_extent.page + (from - their_block),
                        len: end.min(their_block + their_extent.len) - from,
                    };
                    found.add(extent.page + (from - block), to, kind);
                }
            }
        }
        found
    }

    fn add(&mut self, first: u64, to: PageRun, kind: ReaderWriteRedundancyRule) {
        self.all.insert(first, to);
        match kind {
            ReaderWriteRedundancyRule::Log => self.of_log.insert(first, to),
            ReaderWriteRedundancyRule::Versioned => self.of_versioned.insert(first, to),
            ReaderWriteRedundancyRule::Plain => {}
        }
    }
}

/// The path, inode and kind of each file that a reader instance shares with the volume. Files with several hard links are left out,
/// since they have no single match in the volume.
pub(super) fn shared_files(
    state: &FsMetadata,
    sharing: &FileSharingRules,
) -> Vec<(String, u64, ReaderWriteRedundancyRule)> {
    let mut files = Vec::new();
    let mut folders = vec![(String::new(), ROOT)];
    while let Some((prefix, folder)) = folders.pop() {
        for (name, entry) in state.inodes[&folder]
            .folder
            .iter()
            .flat_map(|folder| &folder.entries)
        {
            let Ok(name) = str::from_utf8(name) else {
                continue;
            };
            let path = [&prefix, name].concat();
            let inode = &state.inodes[&entry.ino];
            if inode.folder.is_some() {
                folders.push((path + "/", entry.ino));
            } else if inode.is_file()
                && inode.links == 1
                && let Some(kind) = (sharing.kind_of)(&path)
            {
                files.push((path, entry.ino, kind));
            }
        }
    }
    files
}

/// An identity mapping of the pages that hold metadata or belong to a file.
pub(super) fn pages_in_use(state: &FsMetadata) -> PageRangeMap {
    let extents = state.inodes.values().flat_map(|inode| inode.extents.iter());
    let runs = extents.map(|(_, extent)| extent.run());
    let runs = runs
        .chain(state.runs.iter().copied())
        .chain([PageRun { start: 0, len: 1 }]);
    runs.map(|run| (run.start, run)).collect()
}
