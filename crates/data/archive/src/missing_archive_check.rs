//! Tells the archive from an empty folder in its place, as where a mount is missing, and from another bucket.

use std::sync::Arc;

use futures_util::TryStreamExt;
use object_store::path::Path as Key;

use crate::{Archive, ArchiveError, ObjectName};

/// Names a folder that the right archive has, and that is never empty. None while the archive is new.
pub(crate) type ArchiveIdentityFolderFn =
    Arc<dyn Fn() -> Result<Option<ObjectName>, String> + Send + Sync>;

impl Archive {
    /// A handle that stores nothing unless the archive has an object below the name that `landmark` returns at that moment.
    #[must_use]
    pub fn with_landmark(
        mut self,
        landmark: impl Fn() -> Result<Option<ObjectName>, String> + Send + Sync + 'static,
    ) -> Archive {
        self.landmark = Some(Arc::new(landmark));
        self
    }

    /// Fails unless this is the right archive, for an operation `what` on the object `name`.
    ///
    /// # Errors
    /// [`ArchiveError::Refused`], or why the archive could not be listed.
    pub async fn check_landmark(&self, what: &str, name: &ObjectName) -> Result<(), ArchiveError> {
        let refused = |detail| ArchiveError::Refused {
            doing: self.describe_operation(what, name),
            detail,
        };
        let landmark = self.landmark.as_ref().map_or(Ok(None), |it| it());
        let Some(folder) = landmark.map_err(refused)? else {
            return Ok(());
        };
        let prefix = Key::from(format!("{}{folder}", self.prefix()));
        let first = self.store().list(Some(&prefix)).try_next().await;
        match first.map_err(ArchiveError::store(self.describe_operation(what, name)))? {
            Some(_) => Ok(()),
            None => Err(refused(String::from(
                "this is not the region's archive, as it lacks its backups. Is it mounted?",
            ))),
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use crate::ArchiveConfig;

    use super::*;

    #[tokio::test]
    async fn nothing_is_written_where_the_landmark_is_missing() {
        let folder = tempfile::tempdir().unwrap();
        let plain = Archive::open(&ArchiveConfig::Folder(folder.path().into())).unwrap();
        let landmark = || Ok(Some("catalog/own".parse().unwrap()));
        let archive = plain.clone().with_landmark(landmark);
        let name: ObjectName = "log/1".parse().unwrap();

        let refused = archive.store_bytes(&name, Bytes::new()).await;
        assert!(matches!(refused, Err(ArchiveError::Refused { .. })));
        assert_eq!(folder.path().read_dir().unwrap().count(), 0);

        let copy = "catalog/own/1".parse().unwrap();
        plain.store_bytes(&copy, Bytes::new()).await.unwrap();
        archive.store_bytes(&name, Bytes::new()).await.unwrap();
    }
}
