//! Object deletion: first the metadata file, durably, then the data file.

use object_store::ObjectStoreExt;

use crate::error::is_not_found;
use crate::{Archive, ArchiveError, ObjectName};

impl Archive {
    /// Removes an object; fine when it is gone. It does not come back after a crash. An object of another owner stays.
    /// So does one whose metadata file is damaged, as its owner is unknown. That is no error, or it would hold up every later removal.
    ///
    /// # Errors
    /// Why the archive could not be used.
    pub async fn remove(&self, name: &ObjectName) -> Result<(), ArchiveError> {
        self.check_writable("removing", name)?;
        let meta = self.description_key(name);
        let description = match self.description(name).await {
            Err(error @ ArchiveError::Corrupt { .. }) => {
                tracing::warn!(%error, "a damaged object stays in the archive");
                return Ok(());
            }
            description => description?,
        };
        let Some(description) = description else {
            // A concurrent removal may have just deleted the metadata file without an fsync yet.
            return self.sync_removal(meta.as_ref()).await;
        };
        if !self.owned().await?.contains(&description.data.mark()) {
            return Ok(());
        }
        match self.store().delete(&meta).await {
            Err(error) if !is_not_found(&error) => {
                return Err(self.failed_write("removing", name, error));
            }
            _ => self.sync_removal(meta.as_ref()).await?,
        }
        let data = self.data_key(name, &description.data);
        self.discard(name, &data).await;
        if let Some(plain) = &description.replaces {
            self.discard(name, &self.data_key(name, plain)).await;
        }
        match self.folder() {
            Some(folder) => self.checked(folder.remove_if_empty(data.as_ref()).await),
            None => Ok(()),
        }
    }

    /// Removes all objects below a name.
    ///
    /// # Errors
    /// As [`Archive::list`] and [`Archive::remove`].
    pub async fn remove_below(&self, folder: &ObjectName) -> Result<(), ArchiveError> {
        for object in self.list(Some(folder)).await? {
            self.remove(&object).await?;
        }
        Ok(())
    }

    async fn sync_removal(&self, key: &str) -> Result<(), ArchiveError> {
        match self.folder() {
            Some(folder) => self.checked(folder.sync_removal(key).await),
            None => Ok(()),
        }
    }
}
