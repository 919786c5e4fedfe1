//! The log's queue and its writer.
//!
//! Appends put their frames into a buffer, in the order of the calls. The writer thread takes the whole buffer as one batch,
//! writes it, syncs once, and notifies the waiters; what arrives meanwhile is the next batch. A commit on a dedicated fast-path
//! connection (lane) does the same on its own thread if the writer is idle, and so saves two wake-ups.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::atomic::AtomicUsize;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;

use super::codec::{BATCH_HEADER_BYTES, SegmentLogFrameKind, finish_batch, push_frame};
use super::durable_end::DurableEndFileWriter;
use super::log_entry::AppendedLogEnd;
use super::log_files::{LogFiles, offset};
use super::options::SegmentStoreOptions;
use super::record_cache::RecordCache;
use super::sync_progress::LogSyncProgress;

/// A log file is preallocated by this many zeros at once, so that an fsync needs no file system metadata update.
const ZEROS_BYTES: usize = 1 << 20;
/// The buffer for preallocating log files in small pieces. The kernel caches a large write in one large folio, and would walk all
/// of it for each commit.
static ZEROS: [u8; 32 << 10] = [0; _];
/// Batches of this size or more extend the file without preallocation. Writing zeros first would double the I/O, to save a
/// relatively cheap metadata update.
const LARGE_BATCH_BYTES: usize = ZEROS_BYTES / 8;

/// The frames queued for the next write.
pub(super) struct PendingLogWrites {
    /// The next log batch: space for its header, followed by the queued frames. Empty if nothing is queued.
    buffer: Vec<u8>,
    /// The log position at which the write buffer's first byte will be written.
    base: u64,
    /// The store-local number that the next segment created on this node gets.
    pub(super) next_number: u32,
    stopping: bool,
    /// The number of [`AppendBatchGuard`] guards, which delay the writer thread so that appends share one fsync.
    pub(super) gatherings: usize,
}

impl PendingLogWrites {
    /// The log's end position, including queued frames.
    pub(super) fn end(&self) -> AppendedLogEnd {
        AppendedLogEnd(self.base + self.buffer.len() as u64)
    }

    pub(super) fn waiting_bytes(&self) -> usize {
        self.buffer.len()
    }

    /// Queues a log frame, and returns its position and length.
    pub(super) fn push(
        &mut self,
        number: u32,
        kind: SegmentLogFrameKind,
        payload: impl FnOnce(&mut Vec<u8>),
    ) -> (u64, u32) {
        if self.buffer.is_empty() {
            self.buffer.resize(BATCH_HEADER_BYTES, 0);
        }
        let position = self.end().0;
        (
            position,
            push_frame(&mut self.buffer, number, kind, payload),
        )
    }
}

/// The append-only log that all segments of a node share.
pub(super) struct StoreLog {
    queue: Mutex<PendingLogWrites>,
    wakeup: Condvar,
    /// The log file's writer. Lock it before `queue`.
    writer: Mutex<LogFileWriter>,
    pub(super) progress: LogSyncProgress,
    synced: SyncSender<()>,
    pub(super) files: LogFiles,
    pub(super) cache: RecordCache,
    pub(super) options: SegmentStoreOptions,
    /// The number of callers that are blocked on the store's background work, such as coalescing. That work is not throttled while
    /// there are any.
    pub(super) hurried: AtomicUsize,
}

/// The log's writer thread. Dropping this writes the queued frames, and joins the thread.
pub(super) struct LogWriterThread {
    pub(super) log: Arc<StoreLog>,
    thread: Option<JoinHandle<()>>,
    _end: DurableEndFileWriter,
}

/// The log file, and the position in it, at which the segment store resumes appending after startup.
pub(super) struct LogAppendResumePoint {
    pub(super) file: Arc<File>,
    pub(super) start: u64,
    pub(super) end: u64,
    pub(super) next_number: u32,
}

impl LogWriterThread {
    pub(super) fn start(
        folder: &Path,
        files: LogFiles,
        tail: LogAppendResumePoint,
        options: SegmentStoreOptions,
    ) -> io::Result<LogWriterThread> {
        let (synced, syncs) = sync_channel(1);
        let log = Arc::new(StoreLog {
            queue: Mutex::new(PendingLogWrites {
                buffer: Vec::new(),
                base: tail.end,
                next_number: tail.next_number,
                stopping: false,
                gatherings: 0,
            }),
            wakeup: Condvar::new(),
            writer: Mutex::new(LogFileWriter {
                batch: Vec::new(),
                zeroed_to: offset(tail.start, tail.end),
                file: tail.file,
                start: tail.start,
            }),
            progress: LogSyncProgress::new(tail.end),
            synced,
            files,
            cache: RecordCache::new(options.record_cache_bytes_max),
            options,
            hurried: AtomicUsize::new(0),
        });
        let end = DurableEndFileWriter::start(folder, &log, syncs)?;
        let written = Arc::clone(&log);
        let thread = std::thread::Builder::new()
            .name(String::from("segment-log"))
            .spawn(move || written.run())?;
        Ok(LogWriterThread {
            log,
            thread: Some(thread),
            _end: end,
        })
    }
}

impl Drop for LogWriterThread {
    fn drop(&mut self) {
        self.log.queue().stopping = true;
        self.log.wakeup.notify_all();
        if let Some(thread) = self.thread.take()
            && thread.join().is_err()
        {
            tracing::error!("the segment log's writer panicked");
        }
    }
}

impl StoreLog {
    pub(super) fn queue(&self) -> MutexGuard<'_, PendingLogWrites> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Wakes the log's writer thread.
    pub(super) fn wake_writer(&self) {
        self.wakeup.notify_one();
    }

    /// Wakes the recorder of the log's end.
    pub(super) fn announce_sync(&self) {
        // A full channel has that message already.
        let _ = self.synced.try_send(());
    }

    pub(super) fn gather(&self) -> AppendBatchGuard<'_> {
        self.queue().gatherings += 1;
        AppendBatchGuard(self)
    }

    fn run(&self) {
        while self.wait_for_batch() {
            self.writer
                .lock()
                .expect("no holder panics")
                .write_waiting(self);
        }
    }

    /// Blocks until there is a batch to write. False once the store is closed.
    fn wait_for_batch(&self) -> bool {
        let is_idle = |queue: &mut PendingLogWrites| queue.buffer.is_empty() && !queue.stopping;
        let queue = self.wakeup.wait_while(self.queue(), is_idle);
        !queue
            .unwrap_or_else(PoisonError::into_inner)
            .buffer
            .is_empty()
    }
}

/// A guard that batches appends to the node's log: they do not wake the writer thread until it is dropped. Without it, a commit to
/// two segments on this node could be split over two batches, and wait for two fsyncs.
pub(crate) struct AppendBatchGuard<'a>(&'a StoreLog);

impl AppendBatchGuard<'_> {
    /// Writes and syncs the queued log frames on the calling thread, unless another thread is writing. Blocks.
    pub(crate) fn write_here(&self) {
        if let Ok(mut writer) = self.0.writer.try_lock() {
            writer.write_waiting(self.0);
        }
    }
}

impl Drop for AppendBatchGuard<'_> {
    fn drop(&mut self) {
        let mut queue = self.0.queue();
        queue.gatherings -= 1;
        let has_batch = !queue.buffer.is_empty();
        drop(queue);
        if has_batch {
            self.0.wake_writer();
        }
    }
}

struct LogFileWriter {
    batch: Vec<u8>,
    file: Arc<File>,
    start: u64,
    /// The log file's length, including the preallocated zeros after the written data.
    zeroed_to: u64,
}

impl LogFileWriter {
    /// Writes and syncs all queued log frames as one batch.
    fn write_waiting(&mut self, log: &StoreLog) {
        self.batch.clear();
        let mut queue = log.queue();
        std::mem::swap(&mut queue.buffer, &mut self.batch);
        let position = queue.base;
        let next_number = queue.next_number;
        let end = position + self.batch.len() as u64;
        queue.base = end;
        drop(queue);
        if self.batch.is_empty() || log.progress.check().is_err() {
            return;
        }
        finish_batch(&mut self.batch, position);
        if let Err(error) = self.write(log, position, next_number) {
            return log
                .progress
                .fail(&format!("the log cannot be written: {error}"));
        }
        log.progress.set_durable(end);
        log.announce_sync();
        log.cache.shrink(end);
    }

    fn write(&mut self, log: &StoreLog, position: u64, next_number: u32) -> io::Result<()> {
        let batch = &self.batch;
        log.options.faults.before_write()?;
        if position - self.start >= log.options.log_file_bytes {
            self.file = log.files.create(position, next_number, &[])?;
            self.start = position;
            self.zeroed_to = offset(position, position);
        }
        let at = offset(self.start, position);
        self.file.write_all_at(batch, at)?;
        let end = at + batch.len() as u64;
        if end > self.zeroed_to && batch.len() >= LARGE_BATCH_BYTES {
            self.zeroed_to = end;
        } else if end > self.zeroed_to {
            let max = usize::try_from(log.options.log_file_bytes).unwrap_or(ZEROS_BYTES);
            self.zeroed_to = end + ZEROS_BYTES.min(max) as u64;
            for at in (end..self.zeroed_to).step_by(ZEROS.len()) {
                let left = (self.zeroed_to - at).min(ZEROS.len() as u64);
                self.file.write_all_at(&ZEROS[..left as usize], at)?;
            }
        }
        log.options.faults.before_sync()?;
        self.file.sync_data()
    }
}
