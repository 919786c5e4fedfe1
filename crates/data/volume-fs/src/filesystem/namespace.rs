//! Names: looking up, making, linking, renaming, removing.

use bytes::Bytes;

use super::FileSystem;
use crate::error::FsError;
use crate::inode::{FileAttributes, Ino, LINK_MODE, ROOT, file_mode, folder_mode, is_folder};
use crate::metadata::FsMetadata;
use crate::metadata_row_encoding::InodeRow;
use crate::write_batch::AtomicWriteBatch;

const NAME_BYTES_MAX: usize = 255;
/// A link's target lies in one page, the smallest of which has 4,096 bytes.
const TARGET_BYTES_MAX: usize = 4095;
const SET_GROUP: u32 = 0o2000;

/// The owner of a new file or folder.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NewFileOwner {
    /// The owner's user id.
    pub uid: u32,
    /// The owner's group id.
    pub gid: u32,
}

/// The behaviour of a rename when the target name exists.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RenameMode {
    /// The rename replaces the file that has the target name.
    Replace,
    /// The rename fails if the target name exists.
    NoReplace,
    /// Atomically exchanges source and target.
    Exchange,
}

impl FileSystem {
    /// Resolves a path from the root to its inode, without raising the kernel lookup count.
    #[must_use]
    pub fn find(&self, path: &str) -> Option<Ino> {
        self.shared.lock().find(path).map(Ino)
    }

    /// Resolves a name in a folder, and raises the inode's kernel lookup count (FUSE's `lookup`).
    ///
    /// # Errors
    /// When there is no such name or folder.
    pub fn look_up(&self, parent: Ino, name: &[u8]) -> Result<FileAttributes, FsError> {
        if name.len() > NAME_BYTES_MAX {
            return Err(FsError::NameTooLong);
        }
        let mut state = self.shared.lock();
        let entry = state.entry(parent.0, name)?.ok_or(FsError::NotFound)?;
        state.looked_up(entry.ino)
    }

    /// Lowers an inode's kernel lookup count by `times` (FUSE's `forget`).
    pub fn forget(&self, ino: Ino, times: u64) {
        let reap = {
            let mut state = self.shared.lock();
            let Ok(inode) = state.inode_mut(ino.0) else {
                return;
            };
            inode.lookups = inode.lookups.saturating_sub(times);
            if inode.lookups == 0 {
                state.release_preallocated(ino.0);
                state.unlinked(ino.0);
            }
            !state.dying.is_empty()
        };
        if reap {
            self.shared.reap();
        }
    }

    /// Creates a file, pipe, socket, device or folder, as the mode says. Raises its kernel lookup count.
    ///
    /// # Errors
    /// When the name is taken or there is no space.
    pub fn make(
        &self,
        parent: Ino,
        name: &[u8],
        mode: u32,
        rdev: u32,
        owner: NewFileOwner,
    ) -> Result<FileAttributes, FsError> {
        self.shared.change(|state, unit, now| {
            let ino = state.make(unit, (parent.0, name), file_mode(mode), owner, now)?;
            state.inode_mut(ino)?.attributes.rdev = rdev;
            state.store_inode(unit, ino);
            state.looked_up(ino)
        })
    }

    /// Creates a folder, and raises its kernel lookup count.
    ///
    /// # Errors
    /// As [`FileSystem::make`].
    pub fn make_folder(
        &self,
        parent: Ino,
        name: &[u8],
        mode: u32,
        owner: NewFileOwner,
    ) -> Result<FileAttributes, FsError> {
        self.make(parent, name, folder_mode(mode), 0, owner)
    }

    /// Creates a symbolic link, and raises its kernel lookup count.
    ///
    /// # Errors
    /// As [`FileSystem::make`].
    pub fn make_link(
        &self,
        parent: Ino,
        name: &[u8],
        target: &[u8],
        owner: NewFileOwner,
    ) -> Result<FileAttributes, FsError> {
        if target.len() > TARGET_BYTES_MAX {
            return Err(FsError::NameTooLong);
        }
        if target.is_empty() {
            return Err(FsError::NotFound);
        }
        self.shared.change(|state, unit, now| {
            let ino = state.make(unit, (parent.0, name), LINK_MODE, owner, now)?;
            state.write_data(unit, ino, 0, &Bytes::copy_from_slice(target), now)?;
            state.looked_up(ino)
        })
    }

    /// A symbolic link's target.
    ///
    /// # Errors
    /// When the inode is not a symlink, or its page cannot be read.
    pub fn read_link(&self, ino: Ino) -> Result<Vec<u8>, FsError> {
        if !self.shared.lock().inode(ino.0)?.is_link() {
            return Err(FsError::Invalid);
        }
        self.read(ino, 0, TARGET_BYTES_MAX)
    }

    /// Creates a hard link, and raises the file's kernel lookup count.
    ///
    /// # Errors
    /// When the name is taken, it is a folder, or there is no space.
    pub fn link(&self, ino: Ino, parent: Ino, name: &[u8]) -> Result<FileAttributes, FsError> {
        self.shared.change(|state, unit, now| {
            let inode = state.inode(ino.0)?;
            if inode.folder.is_some() {
                return Err(FsError::NotPermitted);
            }
            if inode.links == 0 {
                return Err(FsError::NotFound);
            }
            state.check_new_name(parent.0, name)?;
            state.add_entry(unit, parent.0, name, ino.0)?;
            state.inode_mut(ino.0)?.attributes.ctime = now;
            state.store_inode(unit, ino.0);
            state.folder_changed(unit, parent.0, now);
            state.looked_up(ino.0)
        })
    }

    /// Removes a name that is not a folder's. The inode is freed if this was its last link and nobody has it open.
    ///
    /// # Errors
    /// When there is no such name, or it is a folder's.
    pub fn unlink(&self, parent: Ino, name: &[u8]) -> Result<(), FsError> {
        self.shared.change(|state, unit, now| {
            let entry = state.entry(parent.0, name)?.ok_or(FsError::NotFound)?;
            if state.inode(entry.ino)?.folder.is_some() {
                return Err(FsError::IsFolder);
            }
            state.remove_name(unit, parent.0, name, now)
        })
    }

    /// Removes an empty folder.
    ///
    /// # Errors
    /// When there is no such folder, or it is not empty.
    pub fn remove_folder(&self, parent: Ino, name: &[u8]) -> Result<(), FsError> {
        self.shared.change(|state, unit, now| {
            let entry = state.entry(parent.0, name)?.ok_or(FsError::NotFound)?;
            let folder = state.inode(entry.ino)?.folder.as_ref();
            if !folder.ok_or(FsError::NotFolder)?.entries.is_empty() {
                return Err(FsError::NotEmpty);
            }
            state.remove_name(unit, parent.0, name, now)
        })
    }

    /// Renames a file or folder.
    ///
    /// # Errors
    /// Those of `renameat2`.
    pub fn rename(
        &self,
        (parent, name): (Ino, &[u8]),
        (new_parent, new_name): (Ino, &[u8]),
        how: RenameMode,
    ) -> Result<(), FsError> {
        self.shared.change(|state, unit, now| {
            let from = (parent.0, name);
            let to = (new_parent.0, new_name);
            state.rename(unit, from, to, how, now)
        })
    }
}

impl FsMetadata {
    fn looked_up(&mut self, ino: u64) -> Result<FileAttributes, FsError> {
        let page_bytes = self.page_bytes;
        let inode = self.inode_mut(ino)?;
        inode.lookups += 1;
        Ok(inode.attributes(page_bytes))
    }

    fn check_new_name(&self, parent: u64, name: &[u8]) -> Result<(), FsError> {
        if name.len() > NAME_BYTES_MAX {
            return Err(FsError::NameTooLong);
        }
        if name.is_empty() || name == b"." || name == b".." || name.contains(&b'/') {
            return Err(FsError::Invalid);
        }
        if self.entry(parent, name)?.is_some() {
            return Err(FsError::Exists);
        }
        // A removed folder that is still in use accepts no new entries.
        if parent != ROOT && self.inode(parent)?.links == 0 {
            return Err(FsError::NotFound);
        }
        Ok(())
    }

    fn make(
        &mut self,
        unit: &mut AtomicWriteBatch,
        (parent, name): (u64, &[u8]),
        mode: u32,
        owner: NewFileOwner,
        now: i64,
    ) -> Result<u64, FsError> {
        self.check_new_name(parent, name)?;
        let above = self.inode(parent)?.attributes;
        let inherits = above.mode & SET_GROUP != 0;
        let row = InodeRow {
            ino: 0,
            mode: match inherits && is_folder(mode) {
                true => mode | SET_GROUP,
                false => mode,
            },
            uid: owner.uid,
            gid: if inherits { above.gid } else { owner.gid },
            rdev: 0,
            size: 0,
            mtime: now,
            ctime: now,
            atime: now,
        };
        let ino = self.add_inode(unit, row)?;
        self.add_entry(unit, parent, name, ino)?;
        self.folder_changed(unit, parent, now);
        Ok(ino)
    }

    /// Updates a folder's timestamps in memory. They are persisted with its next other change, or at a sync.
    fn folder_changed(&mut self, unit: &mut AtomicWriteBatch, ino: u64, now: i64) {
        if let Some(inode) = self.inodes.get_mut(&ino) {
            inode.attributes.mtime = now;
            inode.attributes.ctime = now;
            unit.touch(ino);
        }
    }

    fn remove_name(
        &mut self,
        unit: &mut AtomicWriteBatch,
        parent: u64,
        name: &[u8],
        now: i64,
    ) -> Result<(), FsError> {
        let entry = self.remove_entry(unit, parent, name);
        self.inode_mut(entry.ino)?.attributes.ctime = now;
        self.folder_changed(unit, parent, now);
        self.unlinked(entry.ino);
        Ok(())
    }

    fn rename(
        &mut self,
        unit: &mut AtomicWriteBatch,
        (parent, name): (u64, &[u8]),
        (new_parent, new_name): (u64, &[u8]),
        how: RenameMode,
        now: i64,
    ) -> Result<(), FsError> {
        let from = self.entry(parent, name)?.ok_or(FsError::NotFound)?;
        let to = self.entry(new_parent, new_name)?;
        let moves_folder = self.inode(from.ino)?.folder.is_some();
        if moves_folder && self.lies_in(new_parent, from.ino)? {
            return Err(FsError::Invalid);
        }
        match (to, how) {
            (Some(_), RenameMode::NoReplace) => return Err(FsError::Exists),
            (None, RenameMode::Exchange) => return Err(FsError::NotFound),
            (Some(to), _) if to.ino == from.ino => return Ok(()),
            (Some(to), RenameMode::Exchange) => {
                if self.inode(to.ino)?.folder.is_some() && self.lies_in(parent, to.ino)? {
                    return Err(FsError::Invalid);
                }
                self.change_entry(unit, new_parent, new_name, from.ino);
                self.change_entry(unit, parent, name, to.ino);
            }
            (Some(to), RenameMode::Replace) => {
                match (moves_folder, &self.inode(to.ino)?.folder) {
                    (true, None) => return Err(FsError::NotFolder),
                    (false, Some(_)) => return Err(FsError::IsFolder),
                    (true, Some(folder)) if !folder.entries.is_empty() => {
                        return Err(FsError::NotEmpty);
                    }
                    _ => {}
                }
                self.change_entry(unit, new_parent, new_name, from.ino);
                self.remove_entry(unit, parent, name);
                self.unlinked(to.ino);
            }
            (None, _) => {
                self.check_new_name(new_parent, new_name)?;
                self.add_entry(unit, new_parent, new_name, from.ino)?;
                self.remove_entry(unit, parent, name);
            }
        }
        self.inode_mut(from.ino)?.attributes.ctime = now;
        self.folder_changed(unit, parent, now);
        self.folder_changed(unit, new_parent, now);
        Ok(())
    }

    /// Whether `ino` is the folder `above` or lies somewhere in it.
    fn lies_in(&self, mut ino: u64, above: u64) -> Result<bool, FsError> {
        loop {
            if ino == above {
                return Ok(true);
            }
            if ino == ROOT || ino == 0 {
                return Ok(false);
            }
            let folder = self.inode(ino)?.folder.as_ref();
            ino = folder.ok_or(FsError::NotFolder)?.parent;
        }
    }
}
