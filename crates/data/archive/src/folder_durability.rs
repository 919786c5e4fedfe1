//! Adds the durability that `object_store` lacks for a local archive: fsyncs of new folders and of removals.
//!
//! `object_store` syncs a file, and the folder that it goes into, before it says that a write is done. It does not sync
//! folders that another writer has just made, nor the folder of a file that it removes; both are done here.

use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use crate::ArchiveError;

/// The root of an archive in a local folder.
#[derive(Debug, Clone)]
pub(crate) struct ArchiveFolder {
    root: PathBuf,
}

impl ArchiveFolder {
    /// Opens the folder; makes it, for its owner alone, when it is missing.
    pub(crate) fn open(root: &Path) -> Result<ArchiveFolder, ArchiveError> {
        let doing = || format!("opening the archive's folder {}", root.display());
        create_durably(root).map_err(ArchiveError::io(doing()))?;
        nix::unistd::access(
            root,
            nix::unistd::AccessFlags::R_OK | nix::unistd::AccessFlags::W_OK,
        )
        .map_err(|errno| ArchiveError::io(doing())(errno.into()))?;
        ArchiveFolder::open_to_read(root)
    }

    pub(crate) fn open_to_read(root: &Path) -> Result<ArchiveFolder, ArchiveError> {
        let doing = format!("opening the archive's folder {}", root.display());
        let root = root.canonicalize().map_err(ArchiveError::io(doing))?;
        Ok(ArchiveFolder { root })
    }

    pub(crate) fn root(&self) -> &Path {
        &self.root
    }

    /// Fsyncs each folder on the path from the root to the file with this key.
    pub(crate) async fn sync_ancestors(&self, key: &str) -> Result<(), ArchiveError> {
        let root = self.root.clone();
        let file = self.root.join(key);
        let doing = format!("syncing the folders above {}", file.display());
        blocking(doing, move || {
            let above = file.ancestors().skip(1);
            for folder in above.take_while(|folder| folder.starts_with(&root)) {
                File::open(folder)?.sync_all()?;
            }
            Ok(())
        })
        .await
    }

    /// Makes the removal of the file with this key durable, and removes its folder if that is left empty.
    pub(crate) async fn sync_removal(&self, key: &str) -> Result<(), ArchiveError> {
        let file = self.root.join(key);
        let doing = format!("syncing the removal of {}", file.display());
        blocking(doing, move || sync_folder(&file)).await
    }

    /// Removes the folder of the file with this key if nothing is left in it, and those above it likewise.
    pub(crate) async fn remove_if_empty(&self, key: &str) -> Result<(), ArchiveError> {
        let root = self.root.clone();
        let file = self.root.join(key);
        let doing = format!("removing the empty folder of {}", file.display());
        blocking(doing, move || {
            let above = file.ancestors().skip(1);
            for folder in above.take_while(|folder| **folder != root) {
                match fs::remove_dir(folder) {
                    Ok(()) => sync_folder(folder)?,
                    Err(error) if is_taken(&error) => break,
                    Err(error) => return Err(error),
                }
            }
            Ok(())
        })
        .await
    }
}

fn is_taken(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::DirectoryNotEmpty | io::ErrorKind::NotFound
    )
}

/// Creates a folder and its missing ancestors, and fsyncs the parent of each.
fn create_durably(folder: &Path) -> io::Result<()> {
    if folder.is_dir() {
        return Ok(());
    }
    if let Some(above) = folder.parent() {
        create_durably(above)?;
    }
    match DirBuilder::new().mode(0o700).create(folder) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists && folder.is_dir() => {}
        made => made?,
    }
    sync_folder(folder)
}

/// Fsyncs the folder that contains `path`. A folder that another writer has removed needs no sync.
pub(crate) fn sync_folder(path: &Path) -> io::Result<()> {
    let folder = path.parent().filter(|p| !p.as_os_str().is_empty());
    match File::open(folder.unwrap_or(Path::new("."))) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        opened => opened?.sync_all(),
    }
}

/// Runs file work on a thread that may block.
pub(crate) async fn blocking<T: Send + 'static>(
    doing: String,
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T, ArchiveError> {
    tokio::task::spawn_blocking(work)
        .await
        .unwrap_or_else(|failure| Err(io::Error::other(failure)))
        .map_err(ArchiveError::io(doing))
}
