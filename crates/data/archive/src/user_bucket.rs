//! A user's bucket beside the archive: plain objects that other programs write and read.
//!
//! It is a bucket of the archive's server, or the folder `buckets/NAME` of an archive that is a folder. Where S3 is forwarded,
//! it is a bucket of that endpoint.

use std::fs::File;
use std::path::Path;
use std::sync::Arc;

use futures_util::TryStreamExt;
use futures_util::stream::{self, BoxStream};
use object_store::aws::AmazonS3;
use object_store::list::{PaginatedListOptions, PaginatedListStore};
use object_store::local::LocalFileSystem;
use object_store::path::Path as Key;
use object_store::{
    ObjectMeta, ObjectStore, ObjectStoreExt, StaticCredentialProvider, WriteMultipart,
};
use tokio::io::{AsyncSeekExt, AsyncWriteExt};

use crate::archive::{open_bucket, unsigned_bucket};
use crate::size_retry_limits::{LISTED_MAX, PART_BYTES, PARTS_IN_FLIGHT_MAX};
use crate::{
    Archive, ArchiveBucketConfig, ArchiveConfig, ArchiveError, AwsSigningCredentials, ObjectName,
};

/// Whether S3 would take the text for a bucket's name. Such a name is safe in a path and in a URL.
#[must_use]
pub fn is_bucket_name(text: &str) -> bool {
    text.len() <= 255
        && text.starts_with(|c: char| c.is_ascii_alphanumeric())
        && text
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || ".-_".contains(c))
}

/// A user's S3 bucket, or the local folder that stands in for it.
pub struct UserBucket {
    store: Box<dyn ObjectStore>,
    /// The same bucket as an S3 client; none if it is a local folder.
    server: Option<AmazonS3>,
    name: String,
}

/// An S3 server that hosts users' buckets, separate from the archive's storage.
pub struct UserBucketServer {
    /// The S3 server's URL.
    pub endpoint: String,
    /// The AWS region in the signature of requests to this S3 server.
    pub region: String,
    /// The access key for this server.
    pub key: AwsSigningCredentials,
}

impl UserBucketServer {
    fn open(&self, name: &str) -> object_store::Result<AmazonS3> {
        let config = ArchiveBucketConfig {
            bucket: name.to_owned(),
            region: self.region.clone(),
            endpoint: Some(self.endpoint.clone()),
            allow_http: true,
            prefix: None,
            credentials_file: None,
            use_role: false,
            object_lock: false,
        };
        let key = StaticCredentialProvider::new(self.key.clone().into());
        unsigned_bucket(&config)
            .with_credentials(Arc::new(key))
            .build()
    }
}

impl Archive {
    /// Copies an object to a user's bucket, part by part. It replaces an object with that key.
    ///
    /// # Errors
    /// Why the object could not be read, or the bucket not written.
    pub async fn export(
        &self,
        name: &ObjectName,
        bucket: &str,
        key: &str,
    ) -> Result<(), ArchiveError> {
        let bucket = self.bucket(bucket)?;
        let source = self.described(name).await?;
        let failed = |error| bucket.failed("storing", key, error);
        let mut parts = self.read(name, &source).await?;
        let upload = bucket
            .store
            .put_multipart(&parse(key)?)
            .await
            .map_err(failed)?;
        let mut upload = WriteMultipart::new_with_chunk_size(upload, PART_BYTES);
        let sending = async {
            while let Some(part) = parts.next().await? {
                upload
                    .wait_for_capacity(PARTS_IN_FLIGHT_MAX)
                    .await
                    .map_err(failed)?;
                upload.put(part);
            }
            Ok(())
        };
        if let Err(error) = sending.await {
            self.abort(name, upload).await;
            return Err(error);
        }
        upload.finish().await.map(drop).map_err(failed)
    }

    /// Sets the server that hosts users' buckets.
    #[must_use]
    pub fn with_buckets_at(mut self, server: Option<UserBucketServer>) -> Archive {
        self.bucket_server = server.map(Arc::new);
        self
    }

    /// Opens the named bucket without contacting the server.
    ///
    /// # Errors
    /// [`ArchiveError::NoBucket`]; else as [`Archive::open`].
    pub fn bucket(&self, name: &str) -> Result<UserBucket, ArchiveError> {
        let failed = ArchiveError::store(format!("opening the bucket {name}"));
        let server = match (&self.bucket_server, self.config()) {
            _ if !is_bucket_name(name) => {
                return Err(ArchiveError::NoBucket {
                    place: name.to_owned(),
                });
            }
            (Some(server), _) => server.open(name).map_err(failed)?,
            (None, ArchiveConfig::Folder(archive)) => {
                let folder = archive.join("buckets").join(name);
                if !folder.is_dir() {
                    return Err(ArchiveError::NoBucket {
                        place: format!("make the folder {}", folder.display()),
                    });
                }
                let store = LocalFileSystem::new_with_prefix(folder).map_err(failed)?;
                return Ok(UserBucket {
                    store: Box::new(store.with_fsync(true)),
                    server: None,
                    name: name.to_owned(),
                });
            }
            (None, ArchiveConfig::S3(own)) => {
                let other = ArchiveBucketConfig {
                    bucket: name.to_owned(),
                    ..own.clone()
                };
                open_bucket(&other)?.build().map_err(failed)?
            }
        };
        Ok(UserBucket {
            store: Box::new(server.clone()),
            server: Some(server),
            name: name.to_owned(),
        })
    }
}

impl UserBucket {
    /// The keys that begin with `prefix`, in order. Empty objects are left out: programs make them in place of folders.
    ///
    /// # Errors
    /// [`ArchiveError::NoBucket`], [`ArchiveError::BadName`], [`ArchiveError::TooLarge`]; or why the bucket could not be listed.
    pub async fn list(&self, prefix: &str) -> Result<Vec<String>, ArchiveError> {
        let folder = parse(prefix.rsplit_once('/').map_or("", |(folder, _)| folder))?;
        let mut found = match &self.server {
            Some(server) => list_by_prefix(server, prefix),
            None => self.store.list(Some(&folder)),
        };
        let mut keys = Vec::new();
        while let Some(object) = found
            .try_next()
            .await
            .map_err(|e| self.failed("listing", prefix, e))?
        {
            if keys.len() > LISTED_MAX {
                return Err(ArchiveError::TooLarge {
                    what: format!("the list of `{prefix}`"),
                    max: LISTED_MAX as u64,
                });
            }
            if object.size > 0 && object.location.as_ref().starts_with(prefix) {
                keys.push(object.location.into());
            }
        }
        keys.sort();
        Ok(keys)
    }

    /// Downloads an object into an unnamed temporary file in `scratch`.
    ///
    /// # Errors
    /// Why the bucket or the folder could not be used.
    pub async fn fetch(&self, key: &str, scratch: &Path) -> Result<File, ArchiveError> {
        let place = parse(key)?;
        let unread = |e| self.failed("reading", key, e);
        let unwritten = || ArchiveError::io(format!("writing to {}", scratch.display()));
        let size = self.store.head(&place).await.map_err(unread)?.size;
        let mut file =
            tokio::fs::File::from_std(tempfile::tempfile_in(scratch).map_err(unwritten())?);
        for start in (0..size).step_by(PART_BYTES) {
            let part = self
                .store
                .get_range(&place, start..size.min(start + PART_BYTES as u64));
            file.write_all(&part.await.map_err(unread)?)
                .await
                .map_err(unwritten())?;
        }
        file.flush().await.map_err(unwritten())?;
        file.rewind().await.map_err(unwritten())?;
        Ok(file.into_std().await)
    }

    /// Stores an object, overwriting any with the same key.
    ///
    /// # Errors
    /// [`ArchiveError::NoBucket`], [`ArchiveError::BadName`]; or why it could not be written.
    pub async fn put(&self, key: &str, bytes: Vec<u8>) -> Result<(), ArchiveError> {
        let stored = self.store.put(&parse(key)?, bytes.into()).await;
        stored.map(drop).map_err(|e| self.failed("storing", key, e))
    }

    fn failed(&self, what: &str, key: &str, error: object_store::Error) -> ArchiveError {
        if error.to_string().contains("NoSuchBucket") {
            return ArchiveError::NoBucket {
                place: self.name.clone(),
            };
        }
        ArchiveError::store(format!("{what} `{key}` in the bucket {}", self.name))(error)
    }
}

/// Lists keys with S3's prefix filter. Listing the prefix's whole folder would fail on any key in it that is not a valid path.
fn list_by_prefix<'a>(
    server: &'a AmazonS3,
    prefix: &'a str,
) -> BoxStream<'a, object_store::Result<ObjectMeta>> {
    let pages = stream::try_unfold(
        Some(PaginatedListOptions::default()),
        move |next| async move {
            let Some(options) = next else {
                return object_store::Result::<_>::Ok(None);
            };
            let page = server.list_paginated(Some(prefix), options).await?;
            let next = page.page_token.map(|token| PaginatedListOptions {
                page_token: Some(token),
                ..PaginatedListOptions::default()
            });
            Ok(Some((
                stream::iter(page.result.objects.into_iter().map(Ok)),
                next,
            )))
        },
    );
    Box::pin(pages.try_flatten())
}

fn parse(key: &str) -> Result<Key, ArchiveError> {
    Key::parse(key).map_err(|_| ArchiveError::BadName {
        name: key.to_owned(),
        why: "a part of it is empty, `.` or `..`, or has a control character",
    })
}
