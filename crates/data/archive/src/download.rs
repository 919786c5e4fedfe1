//! Downloads: written in parts to a temporary file beside the target, then verified, fsynced and renamed.

use std::io::Write;
use std::path::Path;

use bytes::Bytes;
use futures_util::stream::{self, BoxStream, StreamExt, TryStreamExt};
use object_store::ObjectStoreExt;
use object_store::path::Path as Key;
use tempfile::NamedTempFile;
use tokio::fs::File;
use tokio::io::AsyncWriteExt;

use quorate_cipher::ScratchFile;

use crate::error::is_not_found;
use crate::folder_durability::{blocking, sync_folder};
use crate::object_metadata::ObjectSidecarRecord;
use crate::size_retry_limits::{PART_BYTES, PARTS_IN_FLIGHT_MAX};
use crate::stream_checksum::StreamChecksum;
use crate::{Archive, ArchiveError, ObjectFingerprint, ObjectName};

impl Archive {
    /// Downloads an object to a file atomically. The file is verified and durable.
    ///
    /// The file belongs to this process and is for its owner alone (mode 0600); one that was there is replaced. The temporary
    /// file (`.quorate-fetch-…`) is removed after every failure but a crash; its folder's owner clears that. With `expected`, an
    /// object of another size or sum is refused before a byte is fetched.
    ///
    /// # Errors
    /// [`ArchiveError::NotFound`]; [`ArchiveError::Corrupt`]; [`ArchiveError::NoSpace`]; or why the archive or the file
    /// could not be used.
    pub async fn fetch_file(
        &self,
        name: &ObjectName,
        file: &Path,
        expected: Option<&ObjectFingerprint>,
    ) -> Result<ObjectFingerprint, ArchiveError> {
        let description = self.described(name).await?;
        if let Some(expected) = expected {
            check(name, expected, &description.info)?;
        }
        let doing = format!("writing {}", file.display());
        let target = file.to_owned();
        let temporary = blocking(doing.clone(), move || new_neighbour(&target)).await?;
        let (open, temporary) = temporary.into_parts();
        let mut open = File::from_std(open);
        let mut parts = self.read(name, &description).await?;
        while let Some(part) = parts.next().await? {
            let written = open.write_all(&part).await;
            written.map_err(ArchiveError::io(doing.clone()))?;
        }
        open.flush()
            .await
            .map_err(ArchiveError::io(doing.clone()))?;
        let open = open.into_std().await;
        let target = file.to_owned();
        blocking(doing, move || {
            open.sync_all()?;
            temporary.persist(&target)?;
            sync_folder(&target)
        })
        .await?;
        Ok(description.info)
    }

    /// As [`Archive::fetch_file`], into a temporary file on the disk of `folder`.
    ///
    /// # Errors
    /// As [`Archive::fetch_file`].
    pub async fn fetch_scratch(
        &self,
        name: &ObjectName,
        folder: &Path,
        expected: Option<&ObjectFingerprint>,
    ) -> Result<ScratchFile, ArchiveError> {
        let description = self.described(name).await?;
        check(
            name,
            expected.unwrap_or(&description.info),
            &description.info,
        )?;
        let doing = format!("writing in {}", folder.display());
        let mut file = ScratchFile::new_in(folder).map_err(ArchiveError::io(doing.clone()))?;
        let mut parts = self.read(name, &description).await?;
        while let Some(part) = parts.next().await? {
            file = blocking(doing.clone(), move || file.write_all(&part).map(|()| file)).await?;
        }
        Ok(file)
    }

    /// Fetches an object into memory, checked. It is for objects whose writer bounds their size.
    ///
    /// # Errors
    /// As [`Archive::fetch_file`].
    pub async fn fetch_bytes(&self, name: &ObjectName) -> Result<Vec<u8>, ArchiveError> {
        let description = self.described(name).await?;
        let mut parts = self.read(name, &description).await?;
        let mut bytes = Vec::new();
        while let Some(part) = parts.next().await? {
            bytes.extend_from_slice(&part);
        }
        Ok(bytes)
    }

    /// Reads an object, and compares it with its checksum.
    ///
    /// # Errors
    /// As [`Archive::fetch_file`].
    pub async fn verify(&self, name: &ObjectName) -> Result<(), ArchiveError> {
        let mut parts = self.read(name, &self.described(name).await?).await?;
        while parts.next().await?.is_some() {}
        Ok(())
    }

    /// Fetches at most `length` bytes of an object, from `at` on. The caller must verify the whole object against the returned
    /// checksum.
    ///
    /// # Errors
    /// As [`Archive::fetch_file`].
    pub async fn fetch_part(
        &self,
        name: &ObjectName,
        at: u64,
        length: u64,
    ) -> Result<(ObjectFingerprint, Bytes), ArchiveError> {
        let description = self.described(name).await?;
        let key = self.data_key(name, &description.data);
        let info = description.info;
        self.check_data(name, &key, &description).await?;
        let range = at..info.size_bytes.min(at.saturating_add(length));
        if range.is_empty() {
            return Ok((info, Bytes::new()));
        }
        Ok((info, self.read_range(name, &description, range).await?))
    }

    /// Begins to read an object's bytes.
    pub(crate) async fn read(
        &self,
        name: &ObjectName,
        description: &ObjectSidecarRecord,
    ) -> Result<VerifiedPartStream, ArchiveError> {
        let key = self.data_key(name, &description.data);
        self.check_data(name, &key, description).await?;
        Ok(VerifiedPartStream {
            name: name.clone(),
            description: description.clone(),
            parts: self.parts(name.clone(), description.clone()),
            summing: StreamChecksum::default(),
        })
    }

    /// Checks that the data exists and has the size in its metadata.
    pub(crate) async fn check_data(
        &self,
        name: &ObjectName,
        key: &Key,
        description: &ObjectSidecarRecord,
    ) -> Result<(), ArchiveError> {
        let found = match self.store().head(key).await {
            Err(error) if is_not_found(&error) => {
                return Err(self.missing_data(name, description).await);
            }
            found => found.map_err(ArchiveError::store(
                self.describe_operation("reading", name),
            ))?,
        };
        if found.size != description.stored_bytes() {
            return Err(ArchiveError::Corrupt {
                name: name.clone(),
                expected: description.info.to_string(),
                found: format!("{} bytes", found.size),
            });
        }
        Ok(())
    }

    /// The error for missing data: the object was deleted concurrently, or is corrupt.
    pub(crate) async fn missing_data(
        &self,
        name: &ObjectName,
        description: &ObjectSidecarRecord,
    ) -> ArchiveError {
        match self.description(name).await {
            Err(error) => error,
            Ok(Some(there)) if there == *description => ArchiveError::Corrupt {
                name: name.clone(),
                expected: description.info.to_string(),
                found: String::from("no bytes at all"),
            },
            Ok(Some(there)) if there.replaces.as_ref() == Some(&description.data) => {
                ArchiveError::Unreachable {
                    doing: self.describe_operation("reading", name),
                    detail: String::from("it has just been encrypted; try again"),
                }
            }
            Ok(_) => ArchiveError::NotFound { name: name.clone() },
        }
    }

    fn parts(&self, name: ObjectName, description: ObjectSidecarRecord) -> PartStream {
        let archive = self.clone();
        let size_bytes = description.info.size_bytes;
        stream::iter((0..size_bytes).step_by(PART_BYTES))
            .map(move |start| {
                let end = size_bytes.min(start + PART_BYTES as u64);
                let archive = archive.clone();
                let name = name.clone();
                let description = description.clone();
                async move { archive.read_range(&name, &description, start..end).await }
            })
            .buffered(PARTS_IN_FLIGHT_MAX)
            .boxed()
    }
}

type PartStream = BoxStream<'static, Result<Bytes, ArchiveError>>;

/// Streams an object's parts in order. Reports the end only if the data matches the object's metadata.
pub(crate) struct VerifiedPartStream {
    name: ObjectName,
    description: ObjectSidecarRecord,
    parts: PartStream,
    summing: StreamChecksum,
}

impl VerifiedPartStream {
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>, ArchiveError> {
        let part = self.parts.try_next().await?;
        match &part {
            Some(part) => self.summing.add(part).await?,
            None => check(&self.name, &self.description.info, &self.summing.info())?,
        }
        Ok(part)
    }
}

fn check(
    name: &ObjectName,
    expected: &ObjectFingerprint,
    found: &ObjectFingerprint,
) -> Result<(), ArchiveError> {
    if expected == found {
        return Ok(());
    }
    Err(ArchiveError::Corrupt {
        name: name.clone(),
        expected: expected.to_string(),
        found: found.to_string(),
    })
}

fn new_neighbour(target: &Path) -> std::io::Result<NamedTempFile> {
    let folder = target.parent().filter(|p| !p.as_os_str().is_empty());
    tempfile::Builder::new()
        .prefix(".quorate-fetch-")
        .tempfile_in(folder.unwrap_or(Path::new(".")))
}
