//! The empty file in a store's folder whose name says which key encrypts the store.
//!
//! The marker file is named `sealing-ID` while the store may hold an older release's unencrypted data, and `sealed-ID`
//! afterwards. Without it, a wrong key would look like damage.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use crate::cipher::Cipher;

const BEGUN: &str = "sealing-";
const COMPLETE: &str = "sealed-";

/// The marker file that records which key encrypts a folder, and whether unencrypted data may remain in it.
#[derive(Debug)]
pub struct EncryptionMarkerFile {
    folder: PathBuf,
    key_id: String,
}

impl EncryptionMarkerFile {
    /// Opens or creates a folder's encryption marker, and the folder if it is missing. An empty folder counts as fully encrypted.
    ///
    /// # Errors
    /// If the folder is marked as encrypted with another key, or cannot be written.
    pub fn open(folder: &Path, cipher: &Cipher) -> io::Result<EncryptionMarkerFile> {
        let mark = EncryptionMarkerFile {
            folder: folder.to_owned(),
            key_id: cipher.key_id(),
        };
        match EncryptionMarkerFile::key_id_in(folder)? {
            Some(id) if id == mark.key_id => {}
            Some(_) => {
                return Err(io::Error::other(format!(
                    "{} is encrypted with another key",
                    folder.display()
                )));
            }
            None => {
                fs::create_dir_all(folder)?;
                let is_empty = fs::read_dir(folder)?.next().is_none();
                File::create(mark.path(if is_empty { COMPLETE } else { BEGUN }))?;
                File::open(folder)?.sync_all()?;
            }
        }
        Ok(mark)
    }

    /// The id of the key that encrypts a folder, if one does.
    ///
    /// # Errors
    /// If the folder is there and cannot be read.
    pub fn key_id_in(folder: &Path) -> io::Result<Option<String>> {
        if !folder.try_exists()? {
            return Ok(None);
        }
        for entry in fs::read_dir(folder)? {
            let name = entry?.file_name();
            if let Some(id) = [BEGUN, COMPLETE]
                .iter()
                .find_map(|state| name.to_str()?.strip_prefix(state))
            {
                return Ok(Some(id.to_owned()));
            }
        }
        Ok(None)
    }

    /// Whether everything in the folder is encrypted.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.path(COMPLETE).exists()
    }

    /// Records that the folder is fully encrypted. If a crash undoes this, the store is only checked again.
    ///
    /// # Errors
    /// If the folder cannot be written.
    pub fn complete(&self) -> io::Result<()> {
        fs::rename(self.path(BEGUN), self.path(COMPLETE))
    }

    fn path(&self, state: &str) -> PathBuf {
        self.folder.join(format!("{state}{}", self.key_id))
    }
}
