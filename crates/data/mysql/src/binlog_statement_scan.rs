//! Reads the statements in a running server's own binlog, each one once.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use quorate_engines::{EngineError, blocking};

use crate::binlog::{BinlogReader, log_files};
use crate::flavour::Flavour;
use crate::running_server::RunningMysql;

/// The position up to which a server's own binlog has been scanned.
#[derive(Debug, Clone)]
pub(crate) struct BinlogScanPosition {
    file: String,
    position: u64,
}

impl BinlogScanPosition {
    /// The initial scan position for a server that has just started and opened a new binlog file.
    fn nothing(data: &Path) -> io::Result<BinlogScanPosition> {
        Ok(BinlogScanPosition {
            file: log_files(data)?.pop().unwrap_or_default(),
            position: 0,
        })
    }

    /// Scans to the end of the binlog, and visits each statement. Blocks.
    fn scan_to_end(&mut self, data: &Path, mut note: impl FnMut(&[u8])) -> io::Result<()> {
        let files = log_files(data)?;
        let from = files.iter().position(|file| *file == self.file);
        for file in files.into_iter().skip(from.unwrap_or(0)) {
            let start = if file == self.file { self.position } else { 0 };
            let mut log = BinlogReader::open(&data.join(&file))?;
            log.go_to(start)?;
            log.each_statement(u64::MAX, 0, |statement| note(statement.text))?;
            (self.file, self.position) = (file, log.position());
        }
        Ok(())
    }
}

/// Scans the statements logged since the last call with `find`, and passes the findings to `conclude`. After an error the same
/// statements are scanned again.
pub(crate) async fn scan_through<Found: Ord + 'static, Answer: Send + 'static>(
    server: &RunningMysql,
    find: fn(Flavour, &[u8]) -> Option<Found>,
    conclude: impl FnOnce(BTreeSet<Found>) -> io::Result<Answer> + Send + 'static,
) -> Result<Answer, EngineError> {
    let flavour = server.flavour();
    let data = server.paths().data();
    let mut held = server.scanned_through().lock().await;
    let before = held.clone();
    let polled = blocking(move || {
        let mut at = before.map_or_else(|| BinlogScanPosition::nothing(&data), Ok)?;
        let mut found = BTreeSet::new();
        at.scan_to_end(&data, |statement| found.extend(find(flavour, statement)))?;
        Ok((at, conclude(found)?))
    });
    let (at, answer) = polled
        .await
        .map_err(EngineError::io("look through the binary log"))?;
    *held = Some(at);
    Ok(answer)
}
