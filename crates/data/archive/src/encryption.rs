//! Encrypted objects. Data is encrypted in chunks, so that a range can be read alone, and the metadata names the key. Size and
//! checksum always refer to the plaintext.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use object_store::ObjectStoreExt;

use quorate_cipher::{Cipher, EncryptionKey, TRAILER_BYTES};

use crate::error::is_not_found;
use crate::folder_durability::blocking;
use crate::object_metadata::{ObjectDataFileName, ObjectSidecarRecord};
use crate::upload::{UploadInput, UploadPartReader};
use crate::{Archive, ArchiveError, ObjectName};

const CHUNK_BYTES: usize = 64 << 10;
const CHUNK: u64 = CHUNK_BYTES as u64;

/// Provides an archive's encryption keys.
pub trait ArchiveKeyProvider: Send + Sync {
    /// The key for a new object; none if it is stored unencrypted.
    ///
    /// # Errors
    /// When the key cannot be determined. The object is then not stored.
    fn for_object(&self, name: &ObjectName) -> Result<Option<EncryptionKey>, String>;

    /// The keys that may have encrypted an object.
    ///
    /// # Errors
    /// When the keys are unavailable.
    fn all(&self) -> Result<Vec<EncryptionKey>, String>;
}

/// A fixed list of keys, the first of which encrypts every new object.
impl ArchiveKeyProvider for Vec<EncryptionKey> {
    fn for_object(&self, _: &ObjectName) -> Result<Option<EncryptionKey>, String> {
        Ok(self.first().cloned())
    }

    fn all(&self) -> Result<Vec<EncryptionKey>, String> {
        Ok(self.clone())
    }
}

/// The stored size of this many plaintext bytes from an object's start.
pub(crate) fn stored_bytes(plain_bytes: u64, is_encrypted: bool) -> u64 {
    plain_bytes
        + if is_encrypted {
            plain_bytes.div_ceil(CHUNK) * TRAILER_BYTES as u64
        } else {
            0
        }
}

/// Encrypts the part of an object that begins at offset `at`, which must be the start of an encryption chunk.
pub(crate) fn encrypt_part(cipher: &Cipher, at: u64, part: &[u8]) -> Bytes {
    let mut out = Vec::with_capacity(stored_bytes(part.len() as u64, true) as usize);
    for (number, chunk) in (at / CHUNK..).zip(part.chunks(CHUNK_BYTES)) {
        cipher.encrypt_onto(&mut out, &number.to_le_bytes(), |out| {
            out.extend_from_slice(chunk)
        });
    }
    out.into()
}

fn open_part(cipher: &Cipher, at: u64, stored: &[u8]) -> Option<Bytes> {
    let mut out = Vec::with_capacity(stored.len());
    for (number, chunk) in (at / CHUNK..).zip(stored.chunks(CHUNK_BYTES + TRAILER_BYTES)) {
        out.append(&mut cipher.decrypt(&number.to_le_bytes(), chunk).ok()?);
    }
    Some(out.into())
}

impl Archive {
    /// A handle that encrypts and decrypts objects with these keys.
    #[must_use]
    pub fn with_keys(mut self, keys: impl ArchiveKeyProvider + 'static) -> Archive {
        self.keys = Arc::new(keys);
        self
    }

    /// Whether an object has the encryption key that a new object named `to` would get. A copy keeps its source's key.
    ///
    /// # Errors
    /// When the object is missing, or the archive or the keys cannot be read.
    pub async fn has_key_for(
        &self,
        name: &ObjectName,
        to: &ObjectName,
    ) -> Result<bool, ArchiveError> {
        Ok(self.described(name).await?.key == self.key_for(to)?.map(|key| key.id()))
    }

    /// Replaces an unencrypted object with an encrypted one. False if it is already encrypted, or has another owner.
    ///
    /// # Errors
    /// As [`Archive::fetch_file`] and [`Archive::store_file`]. The object stays readable whatever happens.
    pub async fn encrypt_object(
        &self,
        name: &ObjectName,
        key: &EncryptionKey,
    ) -> Result<bool, ArchiveError> {
        self.check_writable("encrypting", name)?;
        let old = self.described(name).await?;
        if !self.owned().await?.contains(&old.data.mark()) {
            return Ok(false);
        }
        let is_replaced = old.key.is_none() && self.replace(name, &old, key).await?;
        // Delete the object's unencrypted data file, even if an interrupted earlier attempt left it behind.
        if let Some(plain) = self.described(name).await?.replaces {
            self.sync_way(&self.description_key(name)).await?;
            match self.store().delete(&self.data_key(name, &plain)).await {
                Err(error) if !is_not_found(&error) => {
                    return Err(self.failed_write("encrypting", name, error));
                }
                _ => {}
            }
        }
        Ok(is_replaced)
    }

    /// Stores the data encrypted, and points the metadata at it. False if the object has changed meanwhile.
    async fn replace(
        &self,
        name: &ObjectName,
        old: &ObjectSidecarRecord,
        key: &EncryptionKey,
    ) -> Result<bool, ArchiveError> {
        let new = ObjectSidecarRecord {
            data: ObjectDataFileName::random(old.data.mark())?,
            replaces: Some(old.data.clone()),
            key: Some(key.id()),
            info: old.info,
        };
        let input = UploadInput::Object(Box::new(self.read(name, old).await?));
        let mut source = UploadPartReader::new(
            input,
            self.describe_operation("encrypting", name),
            Some(key.clone()),
        );
        let data = self.data_key(name, &new.data);
        let meta = self.description_key(name);
        self.upload(name, &data, &mut source).await?;
        let checked = async {
            self.sync_way(&data).await?;
            // Verify the encrypted data first: the unencrypted original is about to be deleted.
            let mut written = self.read(name, &new).await?;
            while written.next().await?.is_some() {}
            Ok(self.description(name).await?.as_ref() == Some(old))
        }
        .await;
        if !matches!(checked, Ok(true)) {
            self.discard(name, &data).await;
            return checked;
        }
        let put = self.store().put(&meta, new.encode().into()).await;
        put.map(|_| true)
            .map_err(|error| self.failed_write("encrypting", name, error))
    }

    pub(crate) fn key_for(&self, name: &ObjectName) -> Result<Option<EncryptionKey>, ArchiveError> {
        self.keys
            .for_object(name)
            .map_err(|detail| ArchiveError::Refused {
                doing: self.describe_operation("encrypting", name),
                detail,
            })
    }

    /// Reads and decrypts a range of an object, given in plaintext offsets.
    pub(crate) async fn read_range(
        &self,
        name: &ObjectName,
        description: &ObjectSidecarRecord,
        range: Range<u64>,
    ) -> Result<Bytes, ArchiveError> {
        let Some(id) = &description.key else {
            return self.read_stored(name, description, range).await;
        };
        let doing = self.describe_operation("opening", name);
        let keys = self.keys.all().map_err(|detail| ArchiveError::Refused {
            doing: doing.clone(),
            detail,
        })?;
        let key = keys
            .into_iter()
            .find(|key| key.id() == *id)
            .ok_or_else(|| ArchiveError::NoKey { name: name.clone() })?;
        let from = range.start / CHUNK * CHUNK;
        let to = range
            .end
            .next_multiple_of(CHUNK)
            .min(description.info.size_bytes);
        let stored = self
            .read_stored(
                name,
                description,
                stored_bytes(from, true)..stored_bytes(to, true),
            )
            .await?;
        match blocking(doing, move || {
            Ok(open_part(&Cipher::new(key), from, &stored))
        })
        .await?
        {
            Some(plain) if plain.len() as u64 == to - from => {
                Ok(plain.slice((range.start - from) as usize..(range.end - from) as usize))
            }
            _ => Err(ArchiveError::Corrupt {
                name: name.clone(),
                expected: description.info.to_string(),
                found: String::from("bytes that do not match their authentication tag"),
            }),
        }
    }

    async fn read_stored(
        &self,
        name: &ObjectName,
        description: &ObjectSidecarRecord,
        range: Range<u64>,
    ) -> Result<Bytes, ArchiveError> {
        match self
            .store()
            .get_range(&self.data_key(name, &description.data), range)
            .await
        {
            Err(error) if is_not_found(&error) => Err(self.missing_data(name, description).await),
            read => read.map_err(ArchiveError::store(
                self.describe_operation("reading", name),
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ArchiveConfig, PART_BYTES};

    #[tokio::test]
    async fn objects_are_encrypted_at_once_or_later_and_need_their_key() {
        let folder = tempfile::tempdir().unwrap();
        let shows_text = || {
            std::process::Command::new("grep")
                .args(["-rqaF", "plain text"])
                .arg(folder.path())
                .status()
                .unwrap()
                .success()
        };
        let key = EncryptionKey::random();
        let keyless = Archive::open(&ArchiveConfig::Folder(folder.path().to_owned())).unwrap();
        let archive = keyless.clone().with_keys(vec![key.clone()]);
        let text = Bytes::from("plain text.".repeat(PART_BYTES / 10));
        for length in [11, CHUNK_BYTES, PART_BYTES - 1, PART_BYTES, text.len()] {
            let [old, new, copy] =
                ["old", "new", "copy"].map(|name| format!("{name}-{length}").parse().unwrap());
            let bytes = text.slice(..length);
            archive.store_bytes(&new, bytes.clone()).await.unwrap();
            archive.copy(&new, &copy).await.unwrap();
            keyless.store_bytes(&old, bytes.clone()).await.unwrap();
            assert!(
                shows_text() && archive.encrypt_object(&old, &key).await.unwrap() && !shows_text()
            );
            for name in [old, new, copy] {
                assert!(!archive.encrypt_object(&name, &key).await.unwrap());
                assert!(archive.fetch_bytes(&name).await.unwrap() == bytes);
                assert_eq!(
                    archive
                        .fetch_part(&name, length as u64 - 7, 5)
                        .await
                        .unwrap()
                        .1,
                    bytes[length - 7..length - 2]
                );
                assert!(matches!(
                    keyless.verify(&name).await,
                    Err(ArchiveError::NoKey { .. })
                ));
            }
        }
    }
}
