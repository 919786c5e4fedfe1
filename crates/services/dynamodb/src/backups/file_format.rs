//! The backup file format: a sequence of item changes. A base backup stores each item as the change that creates it.
//!
//! ```text
//!   zstd of   "quorate-table-changes 1\n"   frame (where the log ends with this file)   frames (changes)
//!   frame:    length (u32, little end first)   postcard
//! ```
//!
//! The archive's checksum covers all of a file.

use std::io::{self, BufRead, BufReader, Read, Write};

use serde::Serialize;
use serde::de::DeserializeOwned;

use quorate_archive::ObjectName;
use quorate_cipher::{ScratchFile, ScratchReader};
use quorate_dynamo_store::ItemChange;
use quorate_neighbours::NeighbourRegion;

use crate::backups::error::BackupJobError;
use crate::backups::job_context::BackupJobContext;
use crate::model::ArchivedLogEnd;

const MAGIC: &[u8] = b"quorate-table-changes 1\n";
const ZSTD_LEVEL: i32 = 1;

pub(super) struct BackupFileWriter(zstd::Encoder<'static, ScratchFile>);

impl BackupFileWriter {
    pub(super) fn begin(
        site: &BackupJobContext,
        end: &ArchivedLogEnd,
    ) -> io::Result<BackupFileWriter> {
        let file = ScratchFile::new_in(&site.scratch)?;
        let mut writer = BackupFileWriter(zstd::Encoder::new(file, ZSTD_LEVEL)?);
        writer.0.write_all(MAGIC)?;
        writer.frame(end)?;
        Ok(writer)
    }

    pub(super) fn add(&mut self, changes: &[ItemChange]) -> io::Result<()> {
        self.frame(&changes)
    }

    fn frame(&mut self, value: &impl Serialize) -> io::Result<()> {
        let bytes = postcard::to_vec(value).map_err(io::Error::other)?;
        let length = u32::try_from(bytes.len()).map_err(io::Error::other)?;
        self.0.write_all(&length.to_le_bytes())?;
        self.0.write_all(&bytes)
    }

    pub(super) async fn store(
        self,
        site: &BackupJobContext,
        name: &ObjectName,
    ) -> Result<(), BackupJobError> {
        let file = self.0.finish()?;
        site.archive()?.store_scratch(name, &file).await?;
        Ok(())
    }
}

pub(super) struct BackupFileReader {
    pub(super) end: ArchivedLogEnd,
    from: BufReader<zstd::Decoder<'static, ScratchReader>>,
}

impl BackupFileReader {
    /// Fetches a backup file from this region's archive, or from a linked region's.
    pub(super) async fn fetch(
        site: &BackupJobContext,
        far: Option<&NeighbourRegion>,
        name: &ObjectName,
    ) -> Result<BackupFileReader, BackupJobError> {
        let file = match far {
            Some(far) => far.fetch_scratch(name, &site.scratch).await?,
            None => {
                site.archive()?
                    .fetch_scratch(name, &site.scratch, None)
                    .await?
            }
        };
        let mut from = BufReader::new(zstd::Decoder::with_buffer(file.reader())?);
        let mut magic = [0; MAGIC.len()];
        from.read_exact(&mut magic)?;
        if magic != MAGIC {
            return Err(io::Error::other(format!("{name} has an unknown version")).into());
        }
        Ok(BackupFileReader {
            end: frame(&mut from)?,
            from,
        })
    }

    /// Reads the next batch of item changes from a backup file; none at the file's end.
    pub(super) async fn next(&mut self) -> io::Result<Option<Vec<ItemChange>>> {
        // A job can be cancelled only at an await point.
        tokio::task::yield_now().await;
        if self.from.fill_buf()?.is_empty() {
            return Ok(None);
        }
        frame(&mut self.from).map(Some)
    }
}

fn frame<T: DeserializeOwned>(from: &mut impl Read) -> io::Result<T> {
    let mut length = [0; 4];
    let mut bytes = Vec::new();
    from.read_exact(&mut length)?;
    from.take(u32::from_le_bytes(length).into())
        .read_to_end(&mut bytes)?;
    postcard::from_bytes(&bytes).map_err(io::Error::other)
}
