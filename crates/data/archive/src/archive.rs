//! The archive: where objects are stored, and how a writer claims a name. An object is a data file plus a description (its
//! metadata file).
//!
//! ```text
//! PREFIX/
//!   a/b.rdb.meta            the description: with it the object is there, without it it is not
//!   a/b.rdb.data/5f0c…      its bytes, under an id that no other writer uses
//! ```
//!
//! Invariants:
//! - A description is written only after the bytes that it names are durable. It is replaced only to encrypt the same content.
//! - The description is durably deleted before the bytes are.
//! - So bytes without a description are what a crash left; nothing lists or reads them.

use std::fmt;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use object_store::aws::{AmazonS3Builder, Checksum};
use object_store::local::LocalFileSystem;
use object_store::path::Path as Key;
use object_store::{
    BackoffConfig, ClientOptions, ObjectStore, ObjectStoreExt, PutMode, PutPayload, RetryConfig,
};
use tokio::sync::watch;

use crate::credentials::sign_with;
use crate::error::{is_device_failure, is_not_found};
use crate::folder_durability::ArchiveFolder;
use crate::missing_archive_check::ArchiveIdentityFolderFn;
use crate::object_metadata::{ObjectDataFileName, ObjectSidecarRecord};
use crate::size_retry_limits::{
    CLAIMS_MAX, CONNECT_TIMEOUT, DESCRIPTION_BYTES_MAX, REQUEST_TIMEOUT, RETRIES_MAX, RETRY_FOR,
    RETRY_PAUSE, RETRY_PAUSE_MAX,
};
use crate::{
    ArchiveBucketConfig, ArchiveConfig, ArchiveError, ArchiveKeyProvider, ArchiveObjectOwnership,
    ObjectFingerprint, ObjectName, UserBucketServer,
};

/// Suffix of the key of an object's metadata file.
pub(crate) const META_SUFFIX: &str = ".meta";
const DATA_SUFFIX: &str = ".data";

/// A handle on the backup archive, a store of named immutable objects. Clones are cheap, and share connections.
#[derive(Clone)]
pub struct Archive {
    inner: Arc<ArchiveInner>,
    config: Arc<ArchiveConfig>,
    pub(crate) bucket_server: Option<Arc<UserBucketServer>>,
    pub(crate) keys: Arc<dyn ArchiveKeyProvider>,
    pub(crate) landmark: Option<ArchiveIdentityFolderFn>,
}

struct ArchiveInner {
    store: Box<dyn ObjectStore>,
    folder: Option<ArchiveFolder>,
    prefix: String,
    /// The archive's location, for errors and logs.
    place: String,
    /// Set after a write hit a device error: the state of the page cache is unknown from then on.
    is_poisoned: AtomicBool,
    /// Why the last health check found that the bucket cannot read objects back, if it did.
    flaw: Mutex<Option<String>>,
    owner: watch::Sender<ArchiveObjectOwnership>,
}

impl fmt::Debug for Archive {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Archive({})", self.inner.place)
    }
}

/// The archive's location: the folder, or the bucket and its server.
impl fmt::Display for Archive {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.inner.place)
    }
}

impl Archive {
    /// Opens a folder, creating it if missing, or a bucket, without contacting the server.
    ///
    /// Reads the credentials for S3, and installs `ring` as the process's TLS crypto provider if none is set.
    ///
    /// # Errors
    /// [`ArchiveError::BadConfig`]; [`ArchiveError::Refused`] without credentials or without permission to write to the folder;
    /// [`ArchiveError::Io`].
    pub fn open(config: &ArchiveConfig) -> Result<Archive, ArchiveError> {
        Archive::open_with(config, ArchiveFolder::open)
    }

    /// As [`Archive::open`], for a caller that only reads. A folder must exist, and need not be writable.
    ///
    /// # Errors
    /// As [`Archive::open`].
    pub fn open_to_read(config: &ArchiveConfig) -> Result<Archive, ArchiveError> {
        Archive::open_with(config, ArchiveFolder::open_to_read)
    }

    fn open_with(
        config: &ArchiveConfig,
        open_folder: fn(&Path) -> Result<ArchiveFolder, ArchiveError>,
    ) -> Result<Archive, ArchiveError> {
        config.validate()?;
        let inner = match config {
            ArchiveConfig::Folder(path) => {
                let folder = open_folder(path)?;
                let place = format!("the folder {}", path.display());
                let store = LocalFileSystem::new_with_prefix(folder.root())
                    .map_err(ArchiveError::store(format!("opening {place}")))?
                    .with_fsync(true);
                ArchiveInner::new(Box::new(store), Some(folder), String::new(), place)
            }
            ArchiveConfig::S3(s3) => {
                let server = s3.endpoint.as_deref().unwrap_or("AWS");
                let place = format!("the bucket {} at {server}", s3.bucket);
                let prefix = s3
                    .prefix
                    .as_ref()
                    .map_or(String::new(), |p| format!("{p}/"));
                let store = open_bucket(s3)?
                    .build()
                    .map_err(ArchiveError::store(format!("opening {place}")))?;
                ArchiveInner::new(Box::new(store), None, prefix, place)
            }
        };
        Ok(Archive {
            inner: Arc::new(inner),
            config: Arc::new(config.clone()),
            bucket_server: None,
            keys: Arc::new(Vec::new()),
            landmark: None,
        })
    }

    /// Returns an object's size and checksum from its metadata. A reported object is durable, even if its writer died before the
    /// acknowledgement.
    ///
    /// # Errors
    /// [`ArchiveError::NotFound`], [`ArchiveError::Corrupt`], or why the archive could not be queried.
    pub async fn head(&self, name: &ObjectName) -> Result<ObjectFingerprint, ArchiveError> {
        let found = self.described(name).await?;
        self.sync_way(&self.description_key(name)).await?;
        Ok(found.info)
    }

    /// Checks that an object's bytes are there at their full length, without reading them.
    ///
    /// # Errors
    /// As [`Archive::head`].
    pub async fn probe(&self, name: &ObjectName) -> Result<(), ArchiveError> {
        let description = self.described(name).await?;
        self.check_data(name, &self.data_key(name, &description.data), &description)
            .await
    }

    pub(crate) async fn described(
        &self,
        name: &ObjectName,
    ) -> Result<ObjectSidecarRecord, ArchiveError> {
        let found = self.description(name).await?;
        found.ok_or_else(|| ArchiveError::NotFound { name: name.clone() })
    }

    pub(crate) fn owner(&self) -> &watch::Sender<ArchiveObjectOwnership> {
        &self.inner.owner
    }

    pub(crate) fn config(&self) -> &ArchiveConfig {
        &self.config
    }

    pub(crate) fn store(&self) -> &dyn ObjectStore {
        &*self.inner.store
    }

    /// The archive's folder, without links in its path; none for a bucket.
    #[must_use]
    pub fn local_path(&self) -> Option<&Path> {
        self.folder().map(ArchiveFolder::root)
    }

    pub(crate) fn folder(&self) -> Option<&ArchiveFolder> {
        self.inner.folder.as_ref()
    }

    pub(crate) fn prefix(&self) -> &str {
        &self.inner.prefix
    }

    pub(crate) fn description_key(&self, name: &ObjectName) -> Key {
        Key::from(format!("{}{name}{META_SUFFIX}", self.inner.prefix))
    }

    pub(crate) fn data_key(&self, name: &ObjectName, data: &ObjectDataFileName) -> Key {
        let prefix = &self.inner.prefix;
        let id = data.as_str();
        Key::from(format!("{prefix}{name}{DATA_SUFFIX}/{id}"))
    }

    /// Describes an operation for error messages.
    pub(crate) fn describe_operation(&self, what: &str, name: &ObjectName) -> String {
        format!("{what} the object `{name}` ({})", self.inner.place)
    }

    /// Reads an object's metadata file. None if the object does not exist.
    pub(crate) async fn description(
        &self,
        name: &ObjectName,
    ) -> Result<Option<ObjectSidecarRecord>, ArchiveError> {
        let doing = self.describe_operation("reading the description of", name);
        let answer = match self.store().get(&self.description_key(name)).await {
            Err(error) if is_not_found(&error) => return Ok(None),
            answer => answer.map_err(ArchiveError::store(doing.clone()))?,
        };
        if answer.meta.size > DESCRIPTION_BYTES_MAX {
            return Err(ArchiveError::Corrupt {
                name: name.clone(),
                expected: String::from("a description"),
                found: format!("{} bytes", answer.meta.size),
            });
        }
        match answer.bytes().await {
            Err(error) if is_not_found(&error) => Ok(None),
            bytes => {
                let bytes = bytes.map_err(ArchiveError::store(doing))?;
                ObjectSidecarRecord::decode(name, &bytes).map(Some)
            }
        }
    }

    /// Commits an object by creating its metadata file, once its data is durable. Deletes the data if another writer took the name,
    /// or the archive is unfit. Keeps the data if the outcome is unknown.
    pub(crate) async fn claim(
        &self,
        name: &ObjectName,
        description: &ObjectSidecarRecord,
    ) -> Result<(), ArchiveError> {
        let data = self.data_key(name, &description.data);
        // A mount can vanish during an upload, and a bucket cannot.
        let fit = match self.folder() {
            Some(_) => self.check_landmark("describing", name).await,
            None => self.check_fit(),
        };
        if let Err(unfit) = fit {
            self.discard(name, &data).await;
            return Err(unfit);
        }
        self.sync_way(&data).await?;
        for _ in 0..CLAIMS_MAX {
            let key = self.description_key(name);
            let payload = PutPayload::from(description.encode());
            match self
                .store()
                .put_opts(&key, payload, PutMode::Create.into())
                .await
            {
                Ok(_) => return self.sync_way(&key).await,
                Err(
                    object_store::Error::AlreadyExists { .. }
                    | object_store::Error::Precondition { .. },
                ) => {}
                Err(error) => return Err(self.failed_write("describing", name, error)),
            }
            // A refusal does not prove that another writer won: a retry conflicts with its own first attempt, and S3 reports a
            // conflict while any request for the key is in flight. So compare the stored metadata with ours.
            match self.description(name).await? {
                Some(there) if there == *description => return self.sync_way(&key).await,
                Some(_) => {
                    self.discard(name, &data).await;
                    return Err(ArchiveError::AlreadyThere { name: name.clone() });
                }
                None => {}
            }
        }
        Err(ArchiveError::Unreachable {
            doing: self.describe_operation("describing", name),
            detail: format!(
                "all {CLAIMS_MAX} attempts to claim the name conflicted with another writer"
            ),
        })
    }

    /// Deletes data that no metadata file refers to. A failure only leaks space, so it is logged.
    pub(crate) async fn discard(&self, name: &ObjectName, data: &Key) {
        match self.store().delete(data).await {
            Err(error) if !is_not_found(&error) => {
                tracing::warn!(%name, key = %data, %error, "bytes without a description are left in the archive");
            }
            _ => {}
        }
    }

    pub(crate) fn set_flaw(&self, flaw: Option<String>) {
        *self
            .inner
            .flaw
            .lock()
            .unwrap_or_else(PoisonError::into_inner) = flaw;
    }

    /// Fails if the last health check found that the bucket cannot read objects back.
    pub(crate) fn check_fit(&self) -> Result<(), ArchiveError> {
        let flaw = self
            .inner
            .flaw
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        flaw.clone().map_or(Ok(()), |why| {
            Err(ArchiveError::Unfit {
                place: self.to_string(),
                why,
            })
        })
    }

    /// Refuses to write after a device has failed.
    pub(crate) fn check_writable(&self, what: &str, name: &ObjectName) -> Result<(), ArchiveError> {
        if self.inner.is_poisoned.load(Ordering::SeqCst) {
            let why = "an earlier write failed with a disk error; check the disk, then restart";
            return Err(ArchiveError::io(self.describe_operation(what, name))(
                std::io::Error::other(why),
            ));
        }
        Ok(())
    }

    /// Converts a write error. A device error makes the archive read-only.
    pub(crate) fn failed_write(
        &self,
        what: &str,
        name: &ObjectName,
        error: object_store::Error,
    ) -> ArchiveError {
        self.poison_if_device(&error);
        ArchiveError::store(self.describe_operation(what, name))(error)
    }

    pub(crate) async fn sync_way(&self, key: &Key) -> Result<(), ArchiveError> {
        match self.folder() {
            Some(folder) => self.checked(folder.sync_ancestors(key.as_ref()).await),
            None => Ok(()),
        }
    }

    /// Passes through the result of an operation on the archive's local folder. A device error makes the archive read-only.
    pub(crate) fn checked<T>(&self, result: Result<T, ArchiveError>) -> Result<T, ArchiveError> {
        result.inspect_err(|error| self.poison_if_device(error))
    }

    fn poison_if_device(&self, error: &(dyn std::error::Error + 'static)) {
        if self.folder().is_some() && is_device_failure(error) {
            self.inner.is_poisoned.store(true, Ordering::SeqCst);
        }
    }
}

impl ArchiveInner {
    fn new(
        store: Box<dyn ObjectStore>,
        folder: Option<ArchiveFolder>,
        prefix: String,
        place: String,
    ) -> ArchiveInner {
        ArchiveInner {
            store,
            folder,
            prefix,
            place,
            is_poisoned: AtomicBool::new(false),
            flaw: Mutex::new(None),
            owner: watch::Sender::default(),
        }
    }
}

pub(crate) fn open_bucket(config: &ArchiveBucketConfig) -> Result<AmazonS3Builder, ArchiveError> {
    sign_with(unsigned_bucket(config), config)
}

pub(crate) fn unsigned_bucket(config: &ArchiveBucketConfig) -> AmazonS3Builder {
    quorate_tls::install_provider();
    let retry = RetryConfig {
        max_retries: RETRIES_MAX,
        retry_timeout: RETRY_FOR,
        backoff: BackoffConfig {
            init_backoff: RETRY_PAUSE,
            max_backoff: RETRY_PAUSE_MAX,
            base: 2.0,
        },
    };
    let client = ClientOptions::new()
        .with_allow_http(config.allow_http)
        .with_connect_timeout(CONNECT_TIMEOUT)
        .with_timeout(REQUEST_TIMEOUT);
    let mut builder = AmazonS3Builder::new()
        .with_bucket_name(&config.bucket)
        .with_region(&config.region)
        .with_client_options(client)
        .with_retry(retry)
        // Disable bulk deletes: objects are removed one at a time, and not every S3 server supports them.
        .with_disable_bulk_delete(true);
    if config.object_lock {
        builder = builder.with_checksum_algorithm(Checksum::SHA256);
    }
    if let Some(endpoint) = &config.endpoint {
        builder = builder.with_endpoint(endpoint);
    }
    builder
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_folder_whose_device_failed_takes_no_more_writes() {
        let folder = tempfile::tempdir().unwrap();
        let source = folder.path().join("source");
        std::fs::write(&source, b"bytes").unwrap();
        let archive = Archive::open(&ArchiveConfig::Folder(folder.path().join("a"))).unwrap();
        let (one, two): (ObjectName, ObjectName) = ("1".parse().unwrap(), "2".parse().unwrap());
        archive.store_file(&one, &source).await.unwrap();

        let failure = object_store::Error::Generic {
            store: "LocalFileSystem",
            source: Box::new(std::io::Error::from_raw_os_error(5)),
        };
        archive.clone().failed_write("storing", &two, failure);
        let refusals = [
            archive.store_file(&two, &source).await.map(|_| ()),
            archive.copy(&one, &two).await.map(|_| ()),
            archive.remove(&one).await,
        ];
        for refusal in refusals {
            let error = refusal.unwrap_err();
            assert!(matches!(error, ArchiveError::Io { .. }), "{error}");
        }
        archive.head(&one).await.unwrap();
    }
}
