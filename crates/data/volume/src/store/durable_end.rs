//! The file `durable-end`: a position up to which the log was synced. Without it, a log that has lost its end would pass for torn.
//!
//! ```text
//! "QLOGEND1" · position 8 · crc 4
//! ```
//! A thread of its own writes it, so that no commit waits for it. It is behind by a second at most.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::thread::JoinHandle;
use std::time::Duration;

use super::log::StoreLog;

pub(super) const FILE: &str = "durable-end";
const MAGIC: &[u8; 8] = b"QLOGEND1";
const RECORD_EVERY: Duration = Duration::from_secs(1);

fn encode(end: u64) -> Vec<u8> {
    let mut bytes = [*MAGIC, end.to_le_bytes()].concat();
    bytes.extend(crc32fast::hash(&bytes).to_le_bytes());
    bytes
}

/// The recorded position. A file that is missing or damaged proves nothing.
pub(super) fn read_durable_end(store: &Path) -> u64 {
    let bytes = fs::read(store.join(FILE)).unwrap_or_default();
    let end = bytes.get(MAGIC.len()..).and_then(<[u8]>::first_chunk);
    end.map(|end| u64::from_le_bytes(*end))
        .filter(|end| encode(*end) == bytes)
        .unwrap_or(0)
}

fn write(file: &File, end: u64) -> io::Result<()> {
    file.write_all_at(&encode(end), 0)?;
    file.sync_data()
}

/// The thread that keeps the file current. Dropping this records the last position, and joins the thread.
pub(super) struct DurableEndFileWriter {
    log: Arc<StoreLog>,
    running: Option<(mpsc::Sender<()>, JoinHandle<()>)>,
}

impl DurableEndFileWriter {
    /// `synced` has a message after the log has grown.
    pub(super) fn start(
        store: &Path,
        log: &Arc<StoreLog>,
        synced: Receiver<()>,
    ) -> io::Result<DurableEndFileWriter> {
        let file = File::options()
            .write(true)
            .create(true)
            .truncate(false)
            .open(store.join(FILE))?;
        write(&file, log.progress.durable())?;
        let ((stop, stopped), recorded) = (mpsc::channel(), Arc::clone(log));
        let record = move || {
            if let Err(error) = write(&file, recorded.progress.durable()) {
                tracing::warn!(%error, "the segment log's end is not recorded");
            }
        };
        let thread = std::thread::Builder::new()
            .name(String::from("segment-end"))
            .spawn(move || {
                while synced.recv().is_ok()
                    && stopped.recv_timeout(RECORD_EVERY) == Err(RecvTimeoutError::Timeout)
                {
                    record();
                }
                record();
            })?;
        Ok(DurableEndFileWriter {
            log: Arc::clone(log),
            running: Some((stop, thread)),
        })
    }
}

impl Drop for DurableEndFileWriter {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.running.take() {
            drop(stop);
            self.log.announce_sync();
            if thread.join().is_err() {
                tracing::error!("the recorder of the segment log's end panicked");
            }
        }
    }
}
