//! Uploads: a file is stored in parts under a unique id, and then the name is claimed.

use std::io::{Cursor, Read};
use std::path::Path;

use bytes::Bytes;
use object_store::path::Path as Key;
use object_store::{ObjectStoreExt, PutPayload, WriteMultipart};
use tokio::fs::File;

use quorate_cipher::{Cipher, ScratchFile};

use crate::download::VerifiedPartStream;
use crate::encryption::{encrypt_part, stored_bytes};
use crate::folder_durability::blocking;
use crate::object_metadata::ObjectSidecarRecord;
use crate::size_retry_limits::{OBJECT_BYTES_MAX, PART_BYTES, PARTS_IN_FLIGHT_MAX};
use crate::stream_checksum::StreamChecksum;
use crate::{Archive, ArchiveError, ObjectFingerprint, ObjectName};

impl Archive {
    /// Stores a copy of a file under a name that is free, and returns once it is durable.
    ///
    /// The object appears atomically, and is the bytes that were read: a concurrent change to the file gives a mixture. After
    /// [`ArchiveError::Unreachable`] and after an error of the disk, the object may be there: ask [`Archive::head`]. Dropping the
    /// future leaves bytes without a name, at most.
    ///
    /// # Errors
    /// [`ArchiveError::AlreadyThere`] when the name is taken, also when another writer took it first;
    /// [`ArchiveError::TooLarge`]; [`ArchiveError::NoSpace`]; or why the archive or the file could not be used.
    pub async fn store_file(
        &self,
        name: &ObjectName,
        file: &Path,
    ) -> Result<ObjectFingerprint, ArchiveError> {
        self.check_writable("storing", name)?;
        let doing = format!("reading {}", file.display());
        let open = File::open(file)
            .await
            .map_err(ArchiveError::io(doing.clone()))?;
        let size_bytes = open
            .metadata()
            .await
            .map_err(ArchiveError::io(doing.clone()))?
            .len();
        check_size(&file.display().to_string(), size_bytes)?;
        self.store_from(
            name,
            UploadInput::Stream(Box::new(open.into_std().await)),
            doing,
        )
        .await
    }

    /// As [`Archive::store_file`], of a temporary file.
    ///
    /// # Errors
    /// As [`Archive::store_file`].
    pub async fn store_scratch(
        &self,
        name: &ObjectName,
        file: &ScratchFile,
    ) -> Result<ObjectFingerprint, ArchiveError> {
        self.check_writable("storing", name)?;
        self.store_from(
            name,
            UploadInput::Stream(Box::new(file.reader())),
            self.describe_operation("reading", name),
        )
        .await
    }

    /// As [`Archive::store_file`], of bytes that are in memory.
    ///
    /// # Errors
    /// As [`Archive::store_file`].
    pub async fn store_bytes(
        &self,
        name: &ObjectName,
        bytes: Bytes,
    ) -> Result<ObjectFingerprint, ArchiveError> {
        self.check_writable("storing", name)?;
        self.store_from(
            name,
            UploadInput::Stream(Box::new(Cursor::new(bytes))),
            self.describe_operation("reading", name),
        )
        .await
    }

    pub(crate) async fn store_from(
        &self,
        name: &ObjectName,
        input: UploadInput,
        doing: String,
    ) -> Result<ObjectFingerprint, ArchiveError> {
        self.check_landmark("storing", name).await?;
        // Check cheaply that the name is free, before gigabytes are uploaded. The later conditional write of the metadata file is
        // authoritative.
        if self.description(name).await?.is_some() {
            return Err(ArchiveError::AlreadyThere { name: name.clone() });
        }
        let mut source = UploadPartReader::new(input, doing, self.key_for(name)?);
        let data = self.new_data_id()?;
        let key = self.data_key(name, &data);
        let info = self.upload(name, &key, &mut source).await?;
        self.claim(
            name,
            &ObjectSidecarRecord {
                data,
                info,
                key: source.cipher.map(|cipher| cipher.key_id()),
                replaces: None,
            },
        )
        .await?;
        Ok(info)
    }

    pub(crate) async fn upload(
        &self,
        name: &ObjectName,
        key: &Key,
        source: &mut UploadPartReader,
    ) -> Result<ObjectFingerprint, ArchiveError> {
        let first = source.next_part().await?;
        let part_bytes = stored_bytes(PART_BYTES as u64, source.cipher.is_some()) as usize;
        if first.len() < part_bytes {
            self.put_single_part(name, key, first).await?;
            return Ok(source.info());
        }
        let mut upload = self.begin_upload(name, key, part_bytes).await?;
        let mut part = first;
        while !part.is_empty() {
            if let Err(error) = upload.wait_for_capacity(PARTS_IN_FLIGHT_MAX).await {
                self.abort(name, upload).await;
                return Err(self.failed_write("storing", name, error));
            }
            upload.put(part);
            part = match source.next_part().await {
                Ok(part) => part,
                Err(error) => {
                    self.abort(name, upload).await;
                    return Err(error);
                }
            };
        }
        self.finish_upload(name, upload).await?;
        Ok(source.info())
    }

    async fn put_single_part(
        &self,
        name: &ObjectName,
        key: &Key,
        bytes: Bytes,
    ) -> Result<(), ArchiveError> {
        match self.store().put(key, PutPayload::from(bytes)).await {
            Ok(_) => Ok(()),
            Err(error) => Err(self.failed_write("storing", name, error)),
        }
    }

    pub(crate) async fn begin_upload(
        &self,
        name: &ObjectName,
        key: &Key,
        part_bytes: usize,
    ) -> Result<WriteMultipart, ArchiveError> {
        match self.store().put_multipart(key).await {
            Ok(upload) => Ok(WriteMultipart::new_with_chunk_size(upload, part_bytes)),
            Err(error) => Err(self.failed_write("storing", name, error)),
        }
    }

    pub(crate) async fn finish_upload(
        &self,
        name: &ObjectName,
        upload: WriteMultipart,
    ) -> Result<(), ArchiveError> {
        match upload.finish().await {
            Ok(_) => Ok(()),
            Err(error) => Err(self.failed_write("storing", name, error)),
        }
    }

    /// Aborts a multipart upload. A failure is only logged: the bucket's lifecycle rules remove the leftover parts.
    pub(crate) async fn abort(&self, name: &ObjectName, upload: WriteMultipart) {
        if let Err(error) = upload.abort().await {
            tracing::warn!(%name, %error, "parts of an aborted upload are left in the archive");
        }
    }
}

/// The source of an upload's bytes: a stream, or another archive object.
pub(crate) enum UploadInput {
    Stream(Box<dyn Read + Send>),
    Object(Box<VerifiedPartStream>),
}

/// An input that is read in parts, with the checksum of the bytes read so far.
pub(crate) struct UploadPartReader {
    input: UploadInput,
    doing: String,
    cipher: Option<Cipher>,
    summing: StreamChecksum,
}

impl UploadPartReader {
    pub(crate) fn new(
        input: UploadInput,
        doing: String,
        key: Option<quorate_cipher::EncryptionKey>,
    ) -> UploadPartReader {
        UploadPartReader {
            input,
            doing,
            cipher: key.map(Cipher::new),
            summing: StreamChecksum::default(),
        }
    }

    /// Reads the next [`PART_BYTES`] of an upload, in their stored form. Returns fewer at the end, and none after it.
    async fn next_part(&mut self) -> Result<Bytes, ArchiveError> {
        let part = match &mut self.input {
            UploadInput::Object(parts) => parts.next().await?.unwrap_or_default(),
            UploadInput::Stream(stream) => {
                let mut lent =
                    std::mem::replace(stream, Box::new(std::io::empty())).take(PART_BYTES as u64);
                let mut part = Vec::with_capacity(PART_BYTES);
                (*stream, part) = blocking(self.doing.clone(), move || {
                    lent.read_to_end(&mut part)
                        .map(|_| (lent.into_inner(), part))
                })
                .await?;
                part.into()
            }
        };
        let at = self.summing.size_bytes();
        self.summing.add(&part).await?;
        check_size(&self.doing, self.summing.size_bytes())?;
        match self.cipher.clone() {
            Some(cipher) => {
                blocking(self.doing.clone(), move || {
                    Ok(encrypt_part(&cipher, at, &part))
                })
                .await
            }
            None => Ok(part),
        }
    }

    fn info(&self) -> ObjectFingerprint {
        self.summing.info()
    }
}

fn check_size(what: &str, size_bytes: u64) -> Result<(), ArchiveError> {
    if size_bytes <= OBJECT_BYTES_MAX {
        return Ok(());
    }
    Err(ArchiveError::TooLarge {
        what: what.to_owned(),
        max: OBJECT_BYTES_MAX,
    })
}
