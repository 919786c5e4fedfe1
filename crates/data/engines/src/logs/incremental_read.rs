//! Reads a log from where the last read ended, and counts the text that was trimmed meanwhile.

use serde::{Deserialize, Serialize};

use super::{EngineLogKind, LogFileReadHandle, LogFolder};
use crate::EngineError;

const LINES_MAX: usize = 10_000;

/// The next chunk of an engine's log, read for export.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct LogExportChunk {
    /// The log text, in whole lines unless one exceeds a mebibyte.
    pub text: String,
    /// The cursor for the next read: the log file's identity, and the offset after the text.
    pub end: (u64, u64),
    /// Bytes before `text` that were trimmed before they were read. For a log that is not a file, the count is of entries.
    pub dropped: u64,
}

impl EngineLogKind {
    /// Splits this log's text into entries. A multi-line statement stays in one entry.
    pub fn entries(self, text: &str) -> Vec<String> {
        let mut entries: Vec<String> = Vec::new();
        for line in text.lines() {
            let goes_on = |last: &&mut String| match self {
                EngineLogKind::Postgres => line.starts_with('\t'),
                EngineLogKind::SlowQuery if line.starts_with("# User@Host:") => {
                    last.starts_with("# Time:") && !last.contains('\n')
                }
                EngineLogKind::SlowQuery => !line.starts_with("# Time:"),
                _ => false,
            };
            match entries.last_mut().filter(goes_on) {
                Some(last) => last.extend(["\n", line]),
                None => entries.push(line.to_owned()),
            }
        }
        entries
    }
}

impl LogFolder {
    /// Reads the log from the `end` position of an earlier excerpt.
    ///
    /// # Errors
    /// [`EngineError::Io`].
    pub async fn excerpt(
        self,
        log: EngineLogKind,
        after: (u64, u64),
    ) -> Result<LogExportChunk, EngineError> {
        let read = move || {
            self.open(log)?.map_or(
                Ok(LogExportChunk {
                    end: after,
                    ..LogExportChunk::default()
                }),
                |log| log.excerpt(after),
            )
        };
        tokio::task::spawn_blocking(read)
            .await
            .expect("reading a log does not panic")
    }
}

impl LogFileReadHandle {
    fn excerpt(&self, after: (u64, u64)) -> Result<LogExportChunk, EngineError> {
        let size = self.stretches().last().map_or(0, |part| part.to);
        let known = Some(after.1).filter(|at| after.0 == self.identity() && *at <= size);
        let at = known.unwrap_or(0);
        let Some(part) = self.stretches().iter().find(|part| part.to > at) else {
            return Ok(LogExportChunk {
                end: after,
                ..LogExportChunk::default()
            });
        };
        let mut portion = self.read(part, at, Some(LINES_MAX))?;
        if portion.end == size && !portion.text.ends_with('\n') {
            // The engine is still writing the last line, so return only complete lines.
            let whole = portion.text.matches('\n').count();
            if whole == 0 {
                return Ok(LogExportChunk {
                    end: after,
                    ..LogExportChunk::default()
                });
            }
            portion = self.read(part, at, Some(whole))?;
        }
        Ok(LogExportChunk {
            text: portion.text,
            end: (self.identity(), portion.end),
            dropped: known.map_or(0, |at| part.from.saturating_sub(at)),
        })
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Seek, SeekFrom, Write};

    use super::*;

    #[test]
    fn every_byte_is_read_once_or_counted_as_dropped() {
        let mut file = tempfile::tempfile().unwrap();
        let other = file.try_clone().unwrap();
        let read = |after| {
            LogFileReadHandle::new(other.try_clone().unwrap(), None)
                .unwrap()
                .excerpt(after)
                .unwrap()
        };
        file.write_all(b"one\ntw").unwrap();
        let first = read((0, 0));
        assert_eq!(first.text, "one\n");
        assert_eq!(read(first.end).end, first.end);
        // The reads have moved the file offset, which cloned handles share.
        file.seek(SeekFrom::End(0)).unwrap();
        file.write_all(("o".repeat(99) + "\n").repeat(2_000).as_bytes())
            .unwrap();
        super::super::trim::cut(&file, 128 << 10).unwrap();
        let rest = read(first.end);
        assert!(rest.dropped > 100_000);
        assert_eq!(rest.dropped + rest.text.len() as u64, 200_002);
    }
}
