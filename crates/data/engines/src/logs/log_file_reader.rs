//! One log, opened to be read.

use std::fs::{File, Metadata};
use std::io;
use std::os::unix::fs::MetadataExt;

use super::hour_index::LogHourIndex;
use super::portion::{self, LogPortion};
use super::trim::first;
use crate::error::EngineError;

/// A byte range of an engine's log that the RDS API lists as a separate log file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RdsLogFileRange {
    /// The start of the hour that this part of the log covers, in Unix milliseconds; none if the log is not split by hour.
    pub hour_ms: Option<u64>,
    /// The offset in the log at which this part begins.
    pub from: u64,
    /// The offset in the log at which this part ends.
    pub to: u64,
    /// When this part of the log was last written, in Unix milliseconds.
    pub written_ms: u64,
}

/// An open log, with its extent as of the time of opening.
#[derive(Debug)]
pub struct LogFileReadHandle {
    file: File,
    found: Metadata,
    stretches: Vec<RdsLogFileRange>,
}

impl LogFileReadHandle {
    pub(super) fn new(file: File, hours: Option<LogHourIndex>) -> io::Result<LogFileReadHandle> {
        let found = file.metadata()?;
        let size = found.size();
        let written_ms = written_ms(&found);
        let mut stretches = match hours {
            Some(hours) => hours.stretches(size, written_ms),
            None => vec![RdsLogFileRange {
                hour_ms: None,
                from: 0,
                to: size,
                written_ms,
            }],
        };
        let first = first(&file)?;
        for stretch in &mut stretches {
            if stretch.from < first {
                // Trimming may have cut a line in two, so start at the next complete line.
                stretch.from = portion::next_line(&file, first, stretch.to)?;
            }
        }
        stretches.retain(|stretch| stretch.from < stretch.to);
        Ok(LogFileReadHandle {
            file,
            found,
            stretches,
        })
    }

    /// The log's byte ranges that the API lists as files, oldest first. None is empty.
    #[must_use]
    pub fn stretches(&self) -> &[RdsLogFileRange] {
        &self.stretches
    }

    /// Identifies the log file on its host. Offsets are valid only within the same file.
    #[must_use]
    pub fn identity(&self) -> u64 {
        self.found.ino()
    }

    /// Reads at most `lines_max` lines of one part of the log, from offset `at`. An offset outside the part means its beginning.
    ///
    /// # Errors
    /// [`EngineError::Io`].
    pub fn read(
        &self,
        part: &RdsLogFileRange,
        at: u64,
        lines_max: Option<usize>,
    ) -> Result<LogPortion, EngineError> {
        let is_within = (part.from..=part.to).contains(&at);
        let at = if is_within { at } else { part.from };
        let portion = portion::from(&self.file, at, part.to, lines_max);
        portion.map_err(EngineError::io("read a log"))
    }

    /// Reads at most `lines_max` lines from the end of one part of the log.
    ///
    /// # Errors
    /// [`EngineError::Io`].
    pub fn read_last(
        &self,
        part: &RdsLogFileRange,
        lines_max: usize,
    ) -> Result<LogPortion, EngineError> {
        let portion = portion::last(&self.file, part.from, part.to, lines_max);
        portion.map_err(EngineError::io("read a log"))
    }
}

/// When a file was last written, in milliseconds since the Unix epoch.
pub(super) fn written_ms(found: &Metadata) -> u64 {
    let ms = found.mtime() * 1_000 + found.mtime_nsec() / 1_000_000;
    u64::try_from(ms).unwrap_or_default()
}
