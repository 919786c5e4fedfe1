//! Files of log on their way to the archive, on this node's disk.

use std::collections::VecDeque;
use std::io::BufWriter;
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_base::UnixMillis;
use quorate_cipher::ScratchFile;
use quorate_volume::protocol::Lsn;
use quorate_volume::redo_backup::{
    ArchivedRedoEntry, ArchivedRedoFileHeader, ArchivedRedoFileWriter, LsnTimestamp,
};
use tokio::time::Instant;

use crate::agent::volume_copy::VolumeCopyError;

/// Once a local file of volume log that awaits archiving has this many bytes, it is closed at the log's next timestamp entry.
const FILE_BYTES: u64 = 16 << 20;
/// The most files per folder. Archived log is deleted a folder at a time.
const FOLDER_FILES_MAX: u64 = 512;
/// The most bytes of spooled log that may await upload to the archive.
const WAITING_BYTES_MAX: u64 = 1 << 30;

/// A closed local file of a volume's log that awaits upload to the archive.
pub(super) struct ClosedSpoolFile {
    pub(super) file: ScratchFile,
    pub(super) folder: u32,
    pub(super) number: u64,
    pub(super) after: Lsn,
    pub(super) end: LsnTimestamp,
    bytes: u64,
}

struct OpenSpoolFile {
    writer: ArchivedRedoFileWriter<BufWriter<ScratchFile>>,
    number: u64,
    after: Lsn,
    since: Instant,
}

/// The local queue of log files that await upload to the archive, in log order.
pub(super) struct LogUploadSpool {
    place: PathBuf,
    /// The header of the next log file that the spool begins.
    header: ArchivedRedoFileHeader,
    /// The number, from 0, of the archive folder that the next log file goes into.
    folder: u32,
    open: Option<OpenSpoolFile>,
    pub(super) waiting: VecDeque<ClosedSpoolFile>,
    /// The last timestamp written into the spooled log. Timestamps never decrease while one archiver runs.
    last: UnixMillis,
}

impl LogUploadSpool {
    /// Creates a spool whose files continue from the header's LSN and file number.
    pub(super) fn new(place: &Path, header: ArchivedRedoFileHeader) -> LogUploadSpool {
        LogUploadSpool {
            place: place.to_owned(),
            header,
            folder: 0,
            open: None,
            waiting: VecDeque::new(),
            last: UnixMillis(0),
        }
    }

    /// Sets whether future log files are compressed.
    pub(super) fn set_compresses(&mut self, compresses: bool) {
        self.header.compresses = compresses;
    }

    /// Whether all log entries given to the spool have been uploaded to the archive.
    pub(super) fn is_empty(&self) -> bool {
        self.open.is_none() && self.waiting.is_empty()
    }

    /// Appends a few megabytes of log entries to the open file, without fsync. Blocks.
    pub(super) fn put(&mut self, entries: Vec<ArchivedRedoEntry>) -> Result<(), VolumeCopyError> {
        for mut entry in entries {
            let open = match &mut self.open {
                Some(open) => open,
                None => {
                    let file = BufWriter::with_capacity(1 << 16, ScratchFile::new_in(&self.place)?);
                    self.open.insert(OpenSpoolFile {
                        writer: ArchivedRedoFileWriter::new(file, &self.header)?,
                        number: self.header.number,
                        after: self.header.after,
                        since: Instant::now(),
                    })
                }
            };
            if let ArchivedRedoEntry::TimeMark(time_mark) = &mut entry {
                self.last = self.last.max(time_mark.at);
                time_mark.at = self.last;
            }
            open.writer.put(&entry)?;
            if open.writer.bytes() >= FILE_BYTES {
                self.end_file()?;
            }
        }
        Ok(())
    }

    /// Closes the spool's open log file, if it was begun at least `than` ago. Blocks.
    pub(super) fn end_when_older(&mut self, than: Duration) -> Result<(), VolumeCopyError> {
        match &self.open {
            Some(open) if open.since.elapsed() >= than => self.end_file(),
            _ => Ok(()),
        }
    }

    /// Closes the open file, if its last entry is a timestamp.
    fn end_file(&mut self) -> Result<(), VolumeCopyError> {
        let is_complete = |open: &mut OpenSpoolFile| open.writer.end().is_some();
        let Some(open) = self.open.take_if(is_complete) else {
            return Ok(());
        };
        let end = open.writer.end();
        let bytes = open.writer.bytes();
        let end = end.expect("it was checked just before");
        let file = open.writer.finish()?.into_inner();
        self.waiting.push_back(ClosedSpoolFile {
            file: file.map_err(|e| VolumeCopyError::Io(e.into_error()))?,
            folder: self.folder,
            number: open.number,
            after: open.after,
            end,
            bytes,
        });
        self.header.after = end.lsn;
        self.header.number += 1;
        if self.header.number == FOLDER_FILES_MAX {
            self.header.number = 0;
            self.folder += 1;
        }
        Ok(())
    }

    /// Fails if the upload backlog exceeds its limit.
    pub(super) fn check_bound(&self) -> Result<(), VolumeCopyError> {
        let open = self.open.as_ref().map_or(0, |open| open.writer.bytes());
        let waiting: u64 = self.waiting.iter().map(|file| file.bytes).sum();
        if open + waiting > WAITING_BYTES_MAX {
            return Err(VolumeCopyError::Behind((open + waiting) >> 20));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use quorate_volume::protocol::VolumeId;

    use super::*;

    fn spool(place: &Path) -> LogUploadSpool {
        let header = ArchivedRedoFileHeader {
            compresses: true,
            volume: VolumeId("cluster-TEST".into()),
            page_bytes: 8_192,
            pages_per_group: 64,
            number: 3,
            after: Lsn(10),
        };
        LogUploadSpool::new(place, header)
    }

    fn time_mark(at: u64) -> ArchivedRedoEntry {
        ArchivedRedoEntry::TimeMark(LsnTimestamp {
            lsn: Lsn(10),
            at: UnixMillis(at),
        })
    }

    #[test]
    fn files_end_at_points_in_time_are_numbered_and_clocks_do_not_go_back() {
        let place = tempfile::tempdir().unwrap();
        let mut spool = spool(place.path());
        spool.put(vec![time_mark(5)]).unwrap();
        assert!(!spool.is_empty() && spool.waiting.is_empty());
        spool.end_when_older(Duration::from_secs(3_600)).unwrap();
        assert!(spool.waiting.is_empty(), "it is not old");
        spool.end_when_older(Duration::ZERO).unwrap();
        spool.put(vec![time_mark(4)]).unwrap();
        spool.end_when_older(Duration::ZERO).unwrap();
        let files = spool
            .waiting
            .iter()
            .map(|file| (file.number, file.end.at.0));
        assert_eq!(files.collect::<Vec<_>>(), [(3, 5), (4, 5)]);
        spool.check_bound().unwrap();
    }

    #[test]
    fn a_folder_has_so_many_files_and_the_next_one_begins_anew() {
        let place = tempfile::tempdir().unwrap();
        let mut spool = spool(place.path());
        spool.header.number = FOLDER_FILES_MAX - 1;
        for _ in 0..2 {
            spool.put(vec![time_mark(5)]).unwrap();
            spool.end_when_older(Duration::ZERO).unwrap();
        }
        let files = spool.waiting.iter().map(|file| (file.folder, file.number));
        let wanted = [(0, FOLDER_FILES_MAX - 1), (1, 0)];
        assert_eq!(files.collect::<Vec<_>>(), wanted);
    }

    #[test]
    fn more_than_the_bound_is_refused() {
        let place = tempfile::tempdir().unwrap();
        let mut spool = spool(place.path());
        spool.put(vec![time_mark(5)]).unwrap();
        spool.end_when_older(Duration::ZERO).unwrap();
        spool.waiting[0].bytes = WAITING_BYTES_MAX + 1;
        let refused = spool.check_bound().unwrap_err();
        assert!(refused.to_string().contains("1024 MiB"), "{refused}");
    }
}
