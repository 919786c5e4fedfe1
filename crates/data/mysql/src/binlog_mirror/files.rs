//! Lists and reads the log files on a primary, and stores them on its standby.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::PathBuf;

use mysql_async::Row;
use quorate_engines::{EngineError, blocking};
use serde::{Deserialize, Serialize};

use crate::binlog::{mark_as_closed, number_of};
use crate::paths::MysqlPaths;
use crate::replication::text;
use crate::running_server::RunningMysql;

const DOING: &str = "mirror the binary log";
/// Maximum binlog bytes in one message to the standby.
const RANGE_BYTES_MAX: u64 = 4 << 20;

/// A binlog file's name, and its size up to the end of a transaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BinlogFileExtent {
    pub(super) name: String,
    pub(super) bytes: u64,
}

/// A byte range of a binlog file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MirroredBinlogRange {
    pub(super) name: String,
    pub(super) at: u64,
    /// The length of the binlog range.
    pub bytes: u64,
}

impl RunningMysql {
    /// The files of the server's log, oldest first.
    ///
    /// # Errors
    /// [`EngineError::Mysql`], [`EngineError::Timeout`], [`EngineError::Unexpected`].
    pub async fn log_sizes(&self) -> Result<Vec<BinlogFileExtent>, EngineError> {
        let size = |row: &Row| {
            let row = std::slice::from_ref(row);
            Some(BinlogFileExtent {
                name: text(row, "Log_name")?,
                bytes: text(row, "File_size")?.parse().ok()?,
            })
        };
        let rows = self.ask_log(DOING, "SHOW BINARY LOGS").await?;
        let sizes: Option<_> = rows.iter().map(size).collect();
        sizes.ok_or_else(|| EngineError::Unexpected {
            doing: DOING.to_owned(),
            answer: String::from("a file of the log has no name or no size"),
        })
    }

    /// Reads a part of the server's log.
    ///
    /// # Errors
    /// [`EngineError::Io`], also when the server has removed the file.
    pub async fn read_log(&self, range: MirroredBinlogRange) -> Result<Vec<u8>, EngineError> {
        let data = self.paths().data();
        let read = blocking(move || {
            number_of(&range.name)?;
            let length = usize::try_from(range.bytes.min(RANGE_BYTES_MAX));
            let mut bytes = vec![0; length.map_err(io::Error::other)?];
            File::open(data.join(&range.name))?.read_exact_at(&mut bytes, range.at)?;
            Ok(bytes)
        });
        read.await.map_err(EngineError::io(DOING))
    }
}

/// A standby's copy of its primary's binlog files.
#[derive(Debug)]
pub struct BinlogMirror {
    pub(super) folder: PathBuf,
    /// The bytes mirrored so far of each binlog file.
    held: BTreeMap<String, u64>,
    /// The primary's binlog file sizes as of the last time that the standby had copied them completely.
    pub(super) whole: Vec<BinlogFileExtent>,
}

impl BinlogMirror {
    /// Creates an empty binlog mirror. Its folder must not exist yet.
    #[must_use]
    pub fn new(paths: &MysqlPaths) -> BinlogMirror {
        BinlogMirror::in_folder(paths.log_mirror())
    }

    pub(super) fn in_folder(folder: PathBuf) -> BinlogMirror {
        BinlogMirror {
            folder,
            held: BTreeMap::new(),
            whole: Vec::new(),
        }
    }

    /// Deletes mirrored binlog files that the primary has purged. Returns the byte ranges still to fetch, in order.
    ///
    /// # Errors
    /// [`EngineError::Io`].
    pub async fn lacking(
        &mut self,
        primary: &[BinlogFileExtent],
    ) -> Result<Vec<MirroredBinlogRange>, EngineError> {
        let sizes: BTreeMap<_, _> = primary
            .iter()
            .map(|file| (&file.name, file.bytes))
            .collect();
        let mut gone = Vec::new();
        for (name, held) in &self.held {
            let size = sizes.get(name);
            if size.is_some_and(|size| size < held) {
                // The primary's file has shrunk: after a crash it truncates what it had not synced. So the mirror is no longer
                // known to be complete.
                self.whole.clear();
            }
            gone.extend(size.is_none_or(|size| size < held).then(|| name.clone()));
        }
        self.held.retain(|name, _| !gone.contains(name));
        self.whole.retain(|file| !gone.contains(&file.name));
        let folder = self.folder.clone();
        let removed = blocking(move || {
            fs::create_dir_all(&folder)?;
            gone.iter()
                .try_for_each(|name| fs::remove_file(folder.join(name)))
        });
        removed.await.map_err(EngineError::io(DOING))?;
        Ok(primary
            .iter()
            .flat_map(|file| self.lacking_of(file))
            .collect())
    }

    fn lacking_of(&self, file: &BinlogFileExtent) -> Vec<MirroredBinlogRange> {
        let mut at = self.held.get(&file.name).copied().unwrap_or(0);
        let mut ranges = Vec::new();
        while at < file.bytes {
            let name = file.name.clone();
            let bytes = RANGE_BYTES_MAX.min(file.bytes - at);
            ranges.push(MirroredBinlogRange { name, at, bytes });
            at += bytes;
        }
        ranges
    }

    /// Stores the next missing binlog range. It is fsynced at once, so that a promotion need not do that.
    ///
    /// # Errors
    /// [`EngineError::Io`].
    pub async fn add(
        &mut self,
        range: MirroredBinlogRange,
        mut bytes: Vec<u8>,
    ) -> Result<(), EngineError> {
        let folder = self.folder.clone();
        let name = range.name.clone();
        let at = range.at;
        let end = at + bytes.len() as u64;
        let written = blocking(move || {
            number_of(&name)?;
            if at == 0 {
                // Clear the in-use flag, or a server that starts on this file would run crash recovery from it.
                mark_as_closed(&mut bytes);
            }
            let mut options = OpenOptions::new();
            options.write(true).create(true).truncate(false).mode(0o600);
            let file = options.open(folder.join(name))?;
            file.write_all_at(&bytes, at)?;
            file.sync_data()
        });
        written.await.map_err(EngineError::io(DOING))?;
        self.held.insert(range.name, end);
        Ok(())
    }

    /// Records that the standby's copy of the primary's binlog is complete up to these file sizes.
    pub fn note_complete(&mut self, primary: Vec<BinlogFileExtent>) {
        self.whole = primary;
    }
}
