//! Makes files durable in the volume, for `fsync`, `fdatasync` and `sync`.

use quorate_volume::protocol::Lsn;

use super::FileSystem;
use crate::error::FsError;
use crate::inode::Ino;

impl FileSystem {
    /// Waits until a file or folder is durable, as fsync does. With `data_only` its times may be older.
    ///
    /// # Errors
    /// When durability can no longer be achieved. All later writes fail.
    pub fn sync(&self, ino: Ino, data_only: bool) -> Result<(), FsError> {
        if self.shared.read_only {
            return Ok(());
        }
        let lsn = {
            let mut state = self.shared.lock_to_write()?;
            state.holds.end(ino.0);
            self.shared.apply(&mut state, |state, unit, _| {
                state.inode(ino.0)?;
                if !data_only {
                    state.store_inode(unit, ino.0);
                }
                Ok(())
            })?;
            state.inode(ino.0)?.last
        };
        self.wait_for(lsn)
    }

    /// Waits until all changes are durable.
    ///
    /// # Errors
    /// As [`FileSystem::sync`].
    pub fn sync_all(&self) -> Result<(), FsError> {
        if self.shared.read_only {
            return Ok(());
        }
        let lsn = {
            let mut state = self.shared.lock_to_write()?;
            let changed = |inode: &crate::inode::Inode| inode.attributes.encode() != inode.stored;
            let inodes = state.inodes.values().filter(|inode| changed(inode));
            let dirty: Vec<u64> = inodes.map(|inode| inode.attributes.ino).collect();
            self.shared.apply(&mut state, |state, unit, _| {
                for ino in dirty {
                    state.store_inode(unit, ino);
                }
                Ok(())
            })?;
            state.last
        };
        self.wait_for(lsn)
    }

    fn wait_for(&self, lsn: Lsn) -> Result<(), FsError> {
        if lsn == Lsn(0) {
            // The file is unchanged since the mount, and so already durable.
            return Ok(());
        }
        self.shared.pages.sync(lsn).map_err(|error| {
            self.shared.fail(&mut self.shared.lock(), &error);
            error.into()
        })
    }
}
