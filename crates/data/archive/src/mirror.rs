//! Copies a whole archive to another place. Objects keep their encryption and their owners, so it needs no key.

use futures_util::TryStreamExt;
use object_store::path::Path as Key;
use object_store::{ObjectStoreExt, PutPayload};

use crate::archive::Archive;
use crate::error::ArchiveError;
use crate::name::ObjectName;
use crate::object_metadata::ObjectSidecarRecord;
use crate::size_retry_limits::{PART_BYTES, PARTS_IN_FLIGHT_MAX};

const OBJECTS_AT_ONCE: usize = 8;

impl Archive {
    /// Copies every object that `target` lacks, and returns how many. It removes nothing, and can be repeated.
    ///
    /// # Errors
    /// [`ArchiveError::AlreadyThere`] if `target` has other content under a name, or why one of the archives could not be used.
    pub async fn mirror_to(&self, target: &Archive) -> Result<u64, ArchiveError> {
        let keys = self.store().list(Some(&Key::from(self.prefix())));
        keys.map_err(|error| ArchiveError::store(format!("listing {self}"))(error))
            .map_ok(|found| async move {
                match self.decide_name(found.location.as_ref()) {
                    Some(name) => self.mirror_object(&name, target).await,
                    None => Ok(false),
                }
            })
            .try_buffer_unordered(OBJECTS_AT_ONCE)
            .try_fold(0, |count, is_copied| async move {
                Ok(count + u64::from(is_copied))
            })
            .await
    }

    async fn mirror_object(
        &self,
        name: &ObjectName,
        target: &Archive,
    ) -> Result<bool, ArchiveError> {
        let Some(description) = self.description(name).await? else {
            return Ok(false);
        };
        match target.description(name).await? {
            Some(there) if there.info == description.info => return Ok(false),
            Some(_) => return Err(ArchiveError::AlreadyThere { name: name.clone() }),
            None => {}
        }
        match self.mirror_bytes(name, &description, target).await {
            Ok(()) => target.claim(name, &description).await.map(|()| true),
            // A running region has deleted the object since it was listed.
            Err(_) if self.description(name).await?.is_none() => Ok(false),
            Err(error) => Err(error),
        }
    }

    async fn mirror_bytes(
        &self,
        name: &ObjectName,
        description: &ObjectSidecarRecord,
        target: &Archive,
    ) -> Result<(), ArchiveError> {
        let from = self.data_key(name, &description.data);
        let to = target.data_key(name, &description.data);
        self.check_data(name, &from, description).await?;
        let size = description.stored_bytes();
        let read = async |at: u64| {
            let part = self
                .store()
                .get_range(&from, at..size.min(at + PART_BYTES as u64))
                .await;
            part.map_err(ArchiveError::store(
                self.describe_operation("reading", name),
            ))
        };
        let unwritten = |error| target.failed_write("storing", name, error);
        if size <= PART_BYTES as u64 {
            let payload = if size == 0 {
                PutPayload::new()
            } else {
                read(0).await?.into()
            };
            return target
                .store()
                .put(&to, payload)
                .await
                .map(drop)
                .map_err(unwritten);
        }
        let mut upload = target.begin_upload(name, &to, PART_BYTES).await?;
        for at in (0..size).step_by(PART_BYTES) {
            let has_capacity = upload
                .wait_for_capacity(PARTS_IN_FLIGHT_MAX)
                .await
                .map_err(unwritten);
            match has_capacity.and(read(at).await) {
                Ok(part) => upload.put(part),
                Err(error) => {
                    target.abort(name, upload).await;
                    return Err(error);
                }
            }
        }
        target.finish_upload(name, upload).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::ArchiveConfig;

    #[tokio::test]
    async fn objects_of_every_size_are_copied_once_and_none_is_overwritten() {
        let folder = tempfile::tempdir().unwrap();
        let [old, new] = ["old", "new"]
            .map(|name| Archive::open(&ArchiveConfig::Folder(folder.path().join(name))).unwrap());
        let name = |size: usize| format!("a/{size}").parse().unwrap();
        let sizes = [0, 5, PART_BYTES + 5];
        for size in sizes {
            old.store_bytes(&name(size), vec![7; size].into())
                .await
                .unwrap();
        }
        assert_eq!(old.mirror_to(&new).await.unwrap(), 3);
        assert_eq!(old.mirror_to(&new).await.unwrap(), 0);
        for size in sizes {
            new.verify(&name(size)).await.unwrap();
        }
        old.store_bytes(&name(1), "a".into()).await.unwrap();
        new.store_bytes(&name(1), "b".into()).await.unwrap();
        assert!(matches!(
            old.mirror_to(&new).await,
            Err(ArchiveError::AlreadyThere { .. })
        ));
    }
}
