//! Copying an object to another name.

use object_store::ObjectStoreExt;
use object_store::path::Path as Key;

use crate::error::is_not_found;
use crate::object_metadata::ObjectSidecarRecord;
use crate::size_retry_limits::COPY_BYTES_MAX;
use crate::upload::UploadInput;
use crate::{Archive, ArchiveError, ObjectFingerprint, ObjectName};

impl Archive {
    /// Copies an object to a name that is free; it is durable, and lives on when `from` is removed.
    ///
    /// In a folder both share the bytes on disk (a hard link). A bucket copies them itself up to 5 GiB; a larger object
    /// is read, checked and written in parts. After [`ArchiveError::Unreachable`] the copy may be there.
    ///
    /// # Errors
    /// [`ArchiveError::NotFound`] for `from`, [`ArchiveError::AlreadyThere`] for `to`, [`ArchiveError::Corrupt`], or why
    /// the archive could not be used.
    pub async fn copy(
        &self,
        from: &ObjectName,
        to: &ObjectName,
    ) -> Result<ObjectFingerprint, ArchiveError> {
        self.check_writable("copying to", to)?;
        let source = self.description(from).await?;
        let source = source.ok_or_else(|| ArchiveError::NotFound { name: from.clone() })?;
        if self.description(to).await?.is_some() {
            return Err(ArchiveError::AlreadyThere { name: to.clone() });
        }
        if self.folder().is_none() && source.stored_bytes() > COPY_BYTES_MAX {
            return self
                .store_from(
                    to,
                    UploadInput::Object(Box::new(self.read(from, &source).await?)),
                    self.describe_operation("reading", from),
                )
                .await;
        }
        let copy = ObjectSidecarRecord {
            key: source.key.clone(),
            replaces: None,
            data: self.new_data_id()?,
            info: source.info,
        };
        let key = self.data_key(to, &copy.data);
        self.copy_in_place(from, &source, to, &key).await?;
        self.claim(to, &copy).await?;
        Ok(copy.info)
    }

    async fn copy_in_place(
        &self,
        from: &ObjectName,
        source: &ObjectSidecarRecord,
        to: &ObjectName,
        key: &Key,
    ) -> Result<(), ArchiveError> {
        let source_key = self.data_key(from, &source.data);
        self.check_data(from, &source_key, source).await?;
        match self.store().copy(&source_key, key).await {
            Err(error) if is_not_found(&error) => Err(self.missing_data(from, source).await),
            Err(error) => Err(self.failed_write("copying to", to, error)),
            Ok(()) => Ok(()),
        }
    }
}
