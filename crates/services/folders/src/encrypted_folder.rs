//! The encryption of one member's folder.
//!
//! Invariant: a member's reconcile loop reads its folder only after [`EncryptedFolder::unlock`]. A locked folder looks as if it had
//! no data.

use std::io;
use std::path::{Path, PathBuf};

use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha512;

use quorate_base::NodeId;
use quorate_control::{Catalog, CatalogError, NamedRegionSecret, NodeLeaseHandle, Txn};
use quorate_engines::fscrypt::{
    FolderEncryptionState, FolderKey, encrypt_folder, encryption_of, forget_key,
};
use quorate_engines::{EngineError, make_open_dir};

/// The prefix of the subjects under which a node warns of unencrypted folders. It is also the name of a marker file, which records
/// that the resource's event about its unencrypted folder was emitted.
pub const UNENCRYPTED: &str = "unsealed";
/// Advice on how to get a file system that supports encryption.
pub const REMEDY: &str = "Keep the data folder on ext4 or F2FS with encryption turned on, as by `tune2fs -O encrypt DEVICE`.";
/// The name of the region's secret from which all folders' encryption keys are derived.
const SECRET: &str = "folders";

/// Why a folder was not encrypted or unlocked.
#[derive(Debug, thiserror::Error)]
pub enum EncryptionError {
    /// The key cannot be read from the catalog.
    #[error(transparent)]
    Catalog(#[from] CatalogError),
    /// A file system operation on the folder failed.
    #[error(transparent)]
    Folder(#[from] EngineError),
}

/// The encryption state of one folder, which need not exist.
pub struct EncryptedFolder {
    catalog: Catalog,
    lease: NodeLeaseHandle,
    folder: PathBuf,
    /// A name that is unique in the region, and independent of the data folder's path. The encryption key is derived from it.
    name: String,
    key: Option<FolderKey>,
    is_unlocked: bool,
    is_reported: bool,
}

impl EncryptedFolder {
    /// Creates the handle for encrypting the folder `folder`, whose path ends in `NODE/KIND/NAME`. Does no I/O.
    #[must_use]
    pub fn new(
        catalog: &Catalog,
        lease: &NodeLeaseHandle,
        node: &NodeId,
        folder: &Path,
    ) -> EncryptedFolder {
        let part = |up| {
            folder
                .iter()
                .nth_back(up)
                .unwrap_or_default()
                .to_string_lossy()
        };
        EncryptedFolder {
            catalog: catalog.clone(),
            lease: lease.clone(),
            folder: folder.to_path_buf(),
            name: format!("{node}/{}/{}", part(1), part(0)),
            key: None,
            is_unlocked: false,
            is_reported: false,
        }
    }

    /// Unlocks the folder if it was encrypted before the node restarted. Returns true if this call unlocked it.
    ///
    /// # Errors
    /// Among other causes, if the key from the catalog does not match the folder's.
    pub async fn unlock(&mut self) -> Result<bool, EncryptionError> {
        let is_locked =
            !self.is_unlocked && self.encryption()? == Some(FolderEncryptionState::Encrypted);
        if is_locked {
            self.fetch_key().await?;
            self.make()?;
        }
        self.is_unlocked = true;
        Ok(is_locked)
    }

    /// Unlocks files that were moved out of the folder, and have kept its key.
    ///
    /// # Errors
    /// As [`EncryptedFolder::unlock`].
    pub async fn unlock_moved(&mut self, moved: &Path) -> Result<(), EncryptionError> {
        if encryption_of(moved).map_err(self.failed())? == FolderEncryptionState::Encrypted {
            self.fetch_key().await?;
        }
        let unlocked = self
            .key
            .iter()
            .try_for_each(|key| encrypt_folder(moved, key).map(drop));
        Ok(unlocked.map_err(self.failed())?)
    }

    /// Derives the folder's encryption key from the region's secret in the catalog. [`EncryptedFolder::make`] encrypts the folder
    /// only after this call.
    ///
    /// # Errors
    /// The catalog's errors.
    pub async fn fetch_key(&mut self) -> Result<(), CatalogError> {
        if self.key.is_none() {
            let fresh = hex::encode(rand::random::<[u8; 32]>());
            self.key = Some(derive(
                &NamedRegionSecret::agree(&self.catalog, SECRET, fresh).await?,
                &self.name,
            ));
        }
        Ok(())
    }

    /// Makes an encrypted resource's folder, encrypted if the host can. Call it before anything is written there.
    ///
    /// # Errors
    /// [`EngineError::Io`].
    pub fn make(&self) -> Result<(), EngineError> {
        let Some(key) = &self.key else { return Ok(()) };
        let encrypted =
            make_open_dir(&self.folder).and_then(|()| encrypt_folder(&self.folder, key));
        encrypted.map(drop).map_err(self.failed())
    }

    /// Fetches the folder's encryption key, and reports the folder if it is not encrypted. Call it at each poll of an encrypted
    /// resource. `event` builds the transaction that emits the resource's event with a given message.
    ///
    /// # Errors
    /// Errors of the catalog and of the file system.
    pub async fn keep(
        &mut self,
        resource: &str,
        event: impl FnOnce(&str) -> Txn,
    ) -> Result<(), EncryptionError> {
        self.fetch_key().await?;
        let why = match self.encryption()? {
            None | Some(FolderEncryptionState::Encrypted) => {
                self.withdraw();
                return Ok(());
            }
            Some(_) if self.is_reported => return Ok(()),
            Some(FolderEncryptionState::Unsupported) => format!(
                "the node's file system does not encrypt. {REMEDY} Then restore a snapshot."
            ),
            Some(FolderEncryptionState::Plain) => String::from(
                "they were written before the node could encrypt them. Restore a snapshot to get an encrypted copy.",
            ),
        };
        let sentence = format!("The local files of {resource} are not encrypted: {why}");
        let note = self.folder.join(UNENCRYPTED);
        if !note.exists() {
            self.catalog.commit(event(&sentence)).await?;
            // Only log a failure to create the marker file: a full disk must not stop the member's reconcile loop.
            if let Err(error) = std::fs::File::create_new(note) {
                tracing::warn!(%error, resource, "an event will be repeated after the next start");
            }
        }
        self.lease.warn(&self.subject(), Some(sentence));
        self.is_reported = true;
        Ok(())
    }

    fn withdraw(&mut self) {
        if std::mem::take(&mut self.is_reported) {
            self.lease.warn(&self.subject(), None);
        }
    }

    fn subject(&self) -> String {
        format!("{UNENCRYPTED} {}", self.name)
    }

    /// The folder's encryption status; none while there is no folder.
    fn encryption(&self) -> Result<Option<FolderEncryptionState>, EngineError> {
        match encryption_of(&self.folder) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            found => found.map(Some).map_err(self.failed()),
        }
    }

    fn failed(&self) -> impl FnOnce(io::Error) -> EngineError {
        EngineError::io(format!("encrypt or decrypt {}", self.folder.display()))
    }
}

impl Drop for EncryptedFolder {
    fn drop(&mut self) {
        self.withdraw();
        if let (Some(key), Some(above), false) =
            (&self.key, self.folder.parent(), self.folder.exists())
            && let Err(error) = forget_key(above, key)
        {
            tracing::warn!(%error, folder = self.name, "the key of a removed folder stays in the kernel");
        }
    }
}

fn derive(secret: &str, name: &str) -> FolderKey {
    let mac =
        Hmac::<Sha512>::new_from_slice(secret.as_bytes()).expect("HMAC takes keys of any length");
    mac.chain_update(name).finalize().into_bytes().into()
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::{Context, Poll, Waker};

    use super::*;

    /// Existing encrypted folders depend on this key derivation. The values are those of test case 2 in RFC 4231.
    #[test]
    fn a_key_is_the_hmac_of_the_name() {
        let key = super::derive("Jefe", "what do ya want for nothing?");
        assert_eq!(hex::encode(&key[..8]), "164b7a7bfcf819e2");
    }

    /// Resolves a future without a runtime, which works because an in-memory catalog never waits.
    fn at_once<T>(work: impl Future<Output = Result<T, CatalogError>>) {
        let polled = pin!(work).poll(&mut Context::from_waker(Waker::noop()));
        assert!(matches!(polled, Poll::Ready(Ok(_))));
    }

    #[test]
    fn a_released_folder_gets_its_key_wherever_the_data_folder_lies() {
        let catalog = Catalog::in_memory();
        at_once(NamedRegionSecret::agree(
            &catalog,
            "folders",
            "fake-secret".into(),
        ));
        let lease = NodeLeaseHandle::new(Default::default());
        let node = "us-east-1a-1".parse().unwrap();
        for folder in ["data/instances/db-FAKE", "moved/here/instances/db-FAKE"] {
            let mut encrypt = EncryptedFolder::new(&catalog, &lease, &node, Path::new(folder));
            at_once(encrypt.fetch_key());
            // The expected key is the HMAC-SHA-512 of the folder's name, `us-east-1a-1/instances/db-FAKE`.
            assert_eq!(
                hex::encode(encrypt.key.take().unwrap()),
                "77179718185673367c05b8a90afaa0ec97016c6b3187302cddb819a6aa6b2b06\
                 dcb70ddd711a43b1465bf9b5c05ef7751d39ef865ae3f12277b4afce148f247b"
            );
        }
    }
}
