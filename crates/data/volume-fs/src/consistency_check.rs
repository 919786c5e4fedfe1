//! Consistency check: the in-memory state, the metadata rows and the free pages must agree.

use quorate_volume::protocol::PageId;

use crate::error::FsError;
use crate::filesystem::FileSystem;
use crate::inode::{Inode, ROOT};
use crate::load_metadata;
use crate::metadata::FsMetadata;
use crate::write_batch::zeros;

/// How deep a folder may lie below the root, as a guard against cycles.
const DEPTH_MAX: usize = 100_000;

impl FileSystem {
    /// Compares the mounted file system with what a mount would read, and looks for pages allocated twice, unreachable folders,
    /// and free pages that are not zeros. Nothing else can be done meanwhile.
    ///
    /// # Errors
    /// The inconsistency found, or a failure to read pages.
    pub fn check(&self) -> Result<(), FsError> {
        let mut state = self.shared.lock();
        for ino in state.ready.keys().copied().collect::<Vec<_>>() {
            state.release_preallocated(ino);
        }
        let pages = self.shared.pages.as_ref();
        let gone = || FsError::Corrupt("the superblock is gone".to_owned());
        let stored = load_metadata::load(pages)?.ok_or_else(gone)?;
        compare(&state, &stored)?;
        check_reachable(&stored)?;
        for run in stored.space.free_runs() {
            for page in run.start..run.end() {
                let bytes = pages.read(PageId(page))?;
                if bytes != zeros(bytes.len()) {
                    return wrong(format!("free page {page} is not zeros"));
                }
            }
        }
        Ok(())
    }
}

fn wrong(what: String) -> Result<(), FsError> {
    Err(FsError::Corrupt(what))
}

fn compare(memory: &FsMetadata, stored: &FsMetadata) -> Result<(), FsError> {
    if memory.space != stored.space {
        return wrong(format!(
            "free pages: {:?}, stored {:?}",
            memory.space, stored.space
        ));
    }
    if memory.runs != stored.runs || memory.inodes.len() != stored.inodes.len() {
        return wrong("metadata pages or the number of inodes differ".to_owned());
    }
    for (ino, inode) in &memory.inodes {
        match stored.inodes.get(ino) {
            Some(other) if same(inode, other) => {}
            other => return wrong(format!("inode {ino}: {inode:?}, stored {other:?}")),
        }
    }
    Ok(())
}

/// Whether two inodes are equal in all stored fields.
fn same(inode: &Inode, stored: &Inode) -> bool {
    let entries = |inode: &Inode| {
        let folder = inode.folder.as_ref()?;
        let entries = folder.entries.iter();
        let entries = entries.map(|(name, entry)| (name.clone(), entry.ino, entry.row));
        Some((folder.folders, entries.collect::<Vec<_>>()))
    };
    let listed = inode.folder.as_ref().is_none_or(|folder| {
        let found = folder.order.iter().all(|(cookie, name)| {
            let entry = folder.entries.get(name);
            entry.is_some_and(|entry| entry.cookie == *cookie)
        });
        found && folder.order.len() == folder.entries.len()
    });
    listed
        && inode.stored == stored.stored
        && inode.attributes.size == stored.attributes.size
        && inode.row == stored.row
        && inode.extents == stored.extents
        && inode.links == stored.links
        && entries(inode) == entries(stored)
}

/// Checks that every linked folder is reachable from the root, and has exactly one name.
fn check_reachable(state: &FsMetadata) -> Result<(), FsError> {
    for (ino, inode) in &state.inodes {
        let Some(folder) = &inode.folder else {
            continue;
        };
        if inode.links > 1 {
            return wrong(format!("folder {ino} has {} names", inode.links));
        }
        let mut at = *ino;
        let mut parent = folder.parent;
        let mut depth = 0;
        while at != ROOT && parent != 0 {
            at = parent;
            let above = state.inode(at)?.folder.as_ref();
            parent = above.ok_or(FsError::NotFolder)?.parent;
            depth += 1;
            if depth > DEPTH_MAX {
                return wrong(format!("folder {ino} is part of a cycle"));
            }
        }
        if at != ROOT && state.inode(at)?.links > 0 {
            return wrong(format!("folder {ino} is unreachable"));
        }
    }
    Ok(())
}
