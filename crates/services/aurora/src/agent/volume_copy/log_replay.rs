//! Applies archived log to rebuilt pages, up to a point in time or an LSN.
//!
//! Invariant: the files are contiguous from the base on. A missing, damaged or misplaced file fails the restore, so an older
//! state is never mistaken for the requested one.

use quorate_base::UnixMillis;
use quorate_cipher::ScratchFile;
use quorate_rds::clusters::model::{ClusterRestoreSource, VolumeLogFileSeries};
use quorate_volume::protocol::{Lsn, VolumeId};
use quorate_volume::redo_backup::{ArchivedRedoEntry, RedoFileReader};

use crate::agent::volume_copy::error::VolumeCopyError;
use crate::agent::volume_copy::page_rebuild::RebuiltPageSink;

/// The point at which a restore stops applying archived log.
#[derive(Debug, Clone, Copy)]
enum LogReplayTarget {
    /// The restore stops at the archived log's last timestamp entry at or before this time.
    Time(UnixMillis),
    /// The restore stops at the consistency point with this LSN, which may lie between two of the log's timestamp entries.
    Lsn(Lsn),
}

/// The log that a restore needs.
pub(in crate::agent) struct RestoreLogRange<'a> {
    volume: VolumeId,
    to: LogReplayTarget,
    runs: &'a [VolumeLogFileSeries],
    pub(super) groups: u32,
}

impl<'a> RestoreLogRange<'a> {
    pub(super) fn of(source: &'a ClusterRestoreSource) -> Option<RestoreLogRange<'a>> {
        let ClusterRestoreSource::Time {
            resource_id,
            to,
            runs,
            groups,
            ..
        } = source
        else {
            return None;
        };
        Some(RestoreLogRange {
            volume: VolumeId(resource_id.clone()),
            to: LogReplayTarget::Time(*to),
            runs,
            groups: *groups,
        })
    }

    /// The archived log up to an LSN, for a destination without protection groups, such as a trial restore's scratch file.
    pub(in crate::agent) fn up_to(
        volume: VolumeId,
        to: Lsn,
        runs: &'a [VolumeLogFileSeries],
    ) -> RestoreLogRange<'a> {
        RestoreLogRange {
            volume,
            to: LogReplayTarget::Lsn(to),
            runs,
            groups: 0,
        }
    }

    /// An upper bound on the number of archived log files to apply.
    pub(super) fn files(&self) -> u64 {
        self.runs.iter().map(|run| run.files).sum()
    }

    /// The archive names of the log files that the restore applies, in order. Each comes with its sequence number in its folder.
    pub(super) fn names(&self) -> impl Iterator<Item = (String, u64)> {
        let of_run =
            |run: &'a VolumeLogFileSeries| (0..run.files).map(|number| (run.file(number), number));
        self.runs.iter().flat_map(of_run)
    }
}

/// The progress of applying archived log in a restore.
pub(super) struct RestoreReplayProgress {
    volume: VolumeId,
    page_bytes: u32,
    to: LogReplayTarget,
    /// The base snapshot's LSN.
    base: Lsn,
    /// The LSN up to which log files were read.
    read: Option<Lsn>,
    /// The LSN at which the archived log is expected to end.
    end: Lsn,
    /// Whether a timestamp past the restore target was seen.
    is_over: bool,
}

impl RestoreReplayProgress {
    pub(super) fn new(
        log: &RestoreLogRange<'_>,
        base: Lsn,
        page_bytes: u32,
    ) -> RestoreReplayProgress {
        RestoreReplayProgress {
            volume: log.volume.clone(),
            page_bytes,
            to: log.to,
            base,
            read: log.runs.first().map(|run| run.after),
            end: log.runs.last().map_or(base, |run| run.end),
            is_over: false,
        }
    }

    /// Whether applying the archived log has reached the restore's target.
    pub(super) fn is_over(&self) -> bool {
        self.is_over
    }

    /// Applies the archived log file with this sequence number, up to the restore target. Does blocking I/O.
    pub(super) fn apply<T: RebuiltPageSink>(
        mut self,
        mut target: T,
        file: &ScratchFile,
        number: u64,
    ) -> Result<(T, RestoreReplayProgress), VolumeCopyError> {
        let wanted = self.inspect(file, number)?;
        let mut log = RedoFileReader::new(file.reader())?;
        while let Some(entry) = log.next_entry()? {
            let ArchivedRedoEntry::Record(record) = entry else {
                continue;
            };
            let lsn = record.header.lsn;
            if lsn > self.base && Some(lsn) <= wanted {
                target.apply(record)?;
            }
        }
        Ok((target, self))
    }

    /// Validates a whole archived log file, and returns the LSN up to which the restore must apply it, if any.
    fn inspect(&mut self, file: &ScratchFile, number: u64) -> Result<Option<Lsn>, VolumeCopyError> {
        let mut log = RedoFileReader::new(file.reader())?;
        let header = log.header();
        let wrong = |what: &str| {
            Err(VolumeCopyError::Log(format!(
                "a file has {what} than the one that is wanted"
            )))
        };
        if header.volume != self.volume || header.number != number {
            return wrong("another place");
        }
        if header.page_bytes != self.page_bytes {
            return wrong("other pages");
        }
        if self.read != Some(header.after) {
            return wrong("another beginning");
        }
        let mut wanted = None;
        while let Some(entry) = log.next_entry()? {
            let ArchivedRedoEntry::TimeMark(time_mark) = entry else {
                continue;
            };
            self.read = Some(time_mark.lsn);
            match self.to {
                LogReplayTarget::Time(to) if time_mark.at > to => self.is_over = true,
                LogReplayTarget::Lsn(to) if time_mark.lsn >= to => {
                    (wanted, self.is_over) = (Some(to), true)
                }
                _ if !self.is_over => wanted = Some(time_mark.lsn),
                _ => {}
            }
        }
        Ok(wanted)
    }

    /// Fails if the archived log ended before the restore's target, and before the LSN at which it was expected to end.
    pub(super) fn check(&self) -> Result<(), VolumeCopyError> {
        let read = self.read.unwrap_or(self.end);
        if self.is_over || read == self.end {
            return Ok(());
        }
        Err(VolumeCopyError::Log(format!(
            "it ends at LSN {read}, not at {}",
            self.end
        )))
    }
}

#[cfg(test)]
mod tests {
    use quorate_volume::protocol::{PageChange, PageId, RedoRecord, RedoRecordHeader, VolumeEpoch};
    use quorate_volume::redo_backup::{
        ArchivedRedoFileHeader, ArchivedRedoFileWriter, LsnTimestamp,
    };

    use super::*;

    const VOLUME: &str = "cluster-TEST";

    fn source(to: u64, ends: &[u64]) -> ClusterRestoreSource {
        let run = |(number, end): (usize, &u64)| VolumeLogFileSeries {
            folder: format!("run{number}"),
            after: Lsn(if number == 0 { 10 } else { ends[number - 1] }),
            end: Lsn(*end),
            files: 1,
        };
        ClusterRestoreSource::Time {
            id: "c".into(),
            resource_id: VOLUME.into(),
            to: UnixMillis(to),
            base: "b".into(),
            image: quorate_rds::clusters::model::SnapshotArchiveLayout {
                folder: String::new(),
                manifest: String::new(),
                page_bytes: 8_192,
                pages_per_group: 64,
                size_bytes: 0,
                lsn: Some(Lsn(12)),
                complete_at: None,
            },
            runs: ends.iter().enumerate().map(run).collect(),
            groups: 1,
        }
    }

    /// A test log file with one record and one timestamp for each LSN. The timestamp is ten times the LSN.
    fn file(volume: &str, after: u64, end: u64) -> ScratchFile {
        let header = ArchivedRedoFileHeader {
            compresses: true,
            volume: VolumeId(volume.into()),
            page_bytes: 8_192,
            pages_per_group: 64,
            number: 0,
            after: Lsn(after),
        };
        let file = ScratchFile::new_in(&std::env::temp_dir()).unwrap();
        let mut writer = ArchivedRedoFileWriter::new(file, &header).unwrap();
        for lsn in after + 1..=end {
            let header = RedoRecordHeader {
                lsn: Lsn(lsn),
                previous: Lsn(lsn - 1),
                epoch: VolumeEpoch(1),
                consistency_point: true,
            };
            let record = RedoRecord {
                header,
                page: PageId(0),
                change: PageChange::Mark,
            };
            writer.put(&ArchivedRedoEntry::Record(record)).unwrap();
            let time_mark = LsnTimestamp {
                lsn: Lsn(lsn),
                at: UnixMillis(lsn * 10),
            };
            writer.put(&ArchivedRedoEntry::TimeMark(time_mark)).unwrap();
        }
        writer.finish().unwrap()
    }

    fn applying(to: u64, ends: &[u64]) -> RestoreReplayProgress {
        let source = source(to, ends);
        RestoreReplayProgress::new(&RestoreLogRange::of(&source).unwrap(), Lsn(12), 8_192)
    }

    #[test]
    fn log_is_wanted_up_to_the_last_point_in_time_that_is_not_later() {
        let mut log = applying(184, &[15, 20]);
        let wanted = log.inspect(&file(VOLUME, 10, 15), 0).unwrap();
        assert_eq!((wanted, log.is_over()), (Some(Lsn(15)), false));
        assert!(log.check().is_err(), "the second file was not read");
        let wanted = log.inspect(&file(VOLUME, 15, 20), 0).unwrap();
        assert_eq!((wanted, log.is_over()), (Some(Lsn(18)), true));
        log.check().unwrap();
        let mut idle = applying(999, &[15]);
        idle.inspect(&file(VOLUME, 10, 15), 0).unwrap();
        idle.check().unwrap();
        let mut early = applying(5, &[15]);
        let wanted = early.inspect(&file(VOLUME, 10, 15), 0).unwrap();
        assert_eq!((wanted, early.is_over()), (None, true));
    }

    #[test]
    fn log_is_wanted_up_to_an_lsn_whatever_the_clocks_said() {
        let source = source(0, &[15, 20]);
        let runs = RestoreLogRange::of(&source).unwrap().runs;
        let log = RestoreLogRange::up_to(VolumeId(VOLUME.into()), Lsn(17), runs);
        let mut log = RestoreReplayProgress::new(&log, Lsn(12), 8_192);
        let wanted = log.inspect(&file(VOLUME, 10, 15), 0).unwrap();
        assert_eq!((wanted, log.is_over()), (Some(Lsn(15)), false));
        let wanted = log.inspect(&file(VOLUME, 15, 20), 0).unwrap();
        assert_eq!((wanted, log.is_over()), (Some(Lsn(17)), true));
    }

    #[test]
    fn a_file_of_another_place_is_refused() {
        for (volume, after, number) in [(VOLUME, 11, 0), ("cluster-OTHER", 10, 0), (VOLUME, 10, 1)]
        {
            let mut log = applying(184, &[15]);
            let found = log.inspect(&file(volume, after, 15), number);
            let error = found.unwrap_err().to_string();
            assert!(error.contains("than the one that is wanted"), "{error}");
        }
    }
}
