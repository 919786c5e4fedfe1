//! Checks that a bucket can read back written data, before a backup depends on it.

use object_store::path::Path as Key;
use object_store::{ObjectStoreExt, PutPayload};

use crate::{Archive, ArchiveError};

/// The folder of the health check's test keys. They have no metadata files, so they do not count as archive objects.
const FOLDER: &str = "check";
const PROBE: &[u8] = b"Quorate checks that this bucket works, and then removes this key.";

impl Archive {
    /// Checks the archive's S3 bucket: writes a small test object, reads it by ranges as a download does, and deletes it. An
    /// archive in a local folder was checked when it was opened.
    ///
    /// After [`ArchiveError::Unfit`] this archive stores no objects until a later check succeeds, because nobody could restore
    /// them.
    ///
    /// # Errors
    /// [`ArchiveError::Unfit`]; or why the bucket could not be written or read.
    pub async fn check(&self) -> Result<(), ArchiveError> {
        if self.folder().is_some() {
            return Ok(());
        }
        let key = Key::from(format!(
            "{}{FOLDER}/{:016x}",
            self.prefix(),
            rand::random::<u64>()
        ));
        let written = self.store().put(&key, PutPayload::from_static(PROBE)).await;
        written.map_err(ArchiveError::store(format!("writing to {self}")))?;
        let flaw = self.find_flaw(&key).await;
        // Failing to delete the test object is only a warning: backups still work in a bucket that forbids deletes.
        if let Err(error) = self.store().delete(&key).await {
            tracing::warn!(%key, %error, "a key cannot be removed from the archive");
        }
        self.set_flaw(flaw?);
        self.check_fit()
    }

    /// Reads the bucket's test object, and describes the server's first wrong answer, if there is one.
    async fn find_flaw(&self, key: &Key) -> Result<Option<String>, ArchiveError> {
        // Test both a partial and a full range: some servers handle the two differently.
        for range in [8..24, 0..PROBE.len()] {
            let read = self
                .store()
                .get_range(key, range.start as u64..range.end as u64)
                .await;
            match read.map_err(ArchiveError::store(format!("reading from {self}"))) {
                Ok(bytes) if bytes == PROBE[range] => {}
                Ok(_) => {
                    return Ok(Some(String::from(
                        "it answers a request for a range with the wrong bytes",
                    )));
                }
                // The response was malformed, which is neither an access refusal nor a server error.
                Err(ArchiveError::Io { source, .. }) => {
                    return Ok(Some(format!(
                        "it does not answer a request for a range as S3 does ({source})"
                    )));
                }
                Err(error) => return Err(error),
            }
        }
        Ok(None)
    }
}
