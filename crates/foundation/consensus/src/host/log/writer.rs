//! The single thread that writes and syncs the log that a node's Raft groups share.

use std::io;
use std::path::Path;

use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;

use openraft::storage::LogFlushed;
use tokio::sync::{Notify, oneshot, watch};

use quorate_cipher::Cipher;

use super::codec::{MetadataRowKind, encode, entry_key, meta_key};
use super::disk::{LogKeyspace, LogWriteBatch, SharedLogDisk, SimulatedLogDisk};
use crate::host::faults::InjectedFaults;
use crate::host::openraft_type_config::{GroupId, OpenraftLogEntry, Types};
use crate::host::poison::PoisonFlag;

/// Changes that go into one batch at most.
const BATCH_CHANGES_MAX: usize = 4_096;

/// One queued write to the shared log. Each group's writes reach the disk in queue order.
pub(crate) enum QueuedLogWrite {
    /// Appends Raft log entries, with the callback to notify once they are durable. A leader has no callback, and waits in
    /// [`SharedLog::synced`] instead.
    Append(u64, Vec<OpenraftLogEntry>, Option<LogFlushed<Types>>),
    /// A metadata row of the group.
    Meta(MetadataRowKind, Vec<u8>),
    /// Deletes the entries in an inclusive range of indexes.
    Remove(u64, u64),
    /// Deletes all of a Raft group's rows from the shared log.
    Forget,
    /// Writes nothing, and notifies the sender once all earlier writes are durable.
    Barrier(oneshot::Sender<()>),
}

enum LogWriterMessage {
    Write(GroupId, QueuedLogWrite),
    Stop,
}

/// The log that a node's Raft groups share: its storage, and the queue to its writer thread.
pub(crate) struct SharedLog {
    pub(crate) disk: SharedLogDisk,
    pub(super) faults: Arc<InjectedFaults>,
    queue: Sender<LogWriterMessage>,
    /// Wakes the writer of a simulated disk, which is a task.
    wakeup: Option<Arc<Notify>>,
    /// The number of the last append that is durable; appends are numbered in the order of the queue.
    durable: watch::Sender<u64>,
    numbers: Mutex<u64>,
    poison: Arc<PoisonFlag>,
    thread: Mutex<Option<JoinHandle<()>>>,
}

impl SharedLog {
    /// Opens the database in `folder`, or makes it there.
    pub(crate) fn open(
        folder: &Path,
        cipher: &Cipher,
        poison: Arc<PoisonFlag>,
        faults: Arc<InjectedFaults>,
    ) -> fjall::Result<SharedLog> {
        let disk = SharedLogDisk::open(folder, cipher)?;
        let (mut log, mut writer, waiting) = SharedLog::with(disk, poison, faults);
        let thread = std::thread::Builder::new()
            .name(String::from("group-log"))
            .spawn(move || writer.run(&waiting))
            .map_err(fjall::Error::Io)?;
        log.thread = Mutex::new(Some(thread));
        Ok(log)
    }

    /// The log on a simulated disk: its writer is a task of this runtime.
    pub(crate) fn simulated(
        disk: Arc<dyn SimulatedLogDisk>,
        poison: Arc<PoisonFlag>,
        faults: Arc<InjectedFaults>,
    ) -> SharedLog {
        let wakeup = Arc::new(Notify::new());
        let (mut log, writer, waiting) =
            SharedLog::with(SharedLogDisk::Simulated(disk.clone()), poison, faults);
        log.wakeup = Some(wakeup.clone());
        tokio::spawn(writer.run_simulated(disk, waiting, wakeup));
        log
    }

    fn with(
        disk: SharedLogDisk,
        poison: Arc<PoisonFlag>,
        faults: Arc<InjectedFaults>,
    ) -> (SharedLog, SharedLogWriter, Receiver<LogWriterMessage>) {
        let (queue, waiting) = channel();
        let durable = watch::Sender::new(0);
        let writer = SharedLogWriter {
            disk: disk.clone(),
            poison: poison.clone(),
            faults: faults.clone(),
            durable: durable.clone(),
        };
        let log = SharedLog {
            disk,
            faults,
            queue,
            wakeup: None,
            durable,
            numbers: Mutex::new(0),
            poison,
            thread: Mutex::new(None),
        };
        (log, writer, waiting)
    }

    /// Queues one Raft group's write to the shared log.
    pub(crate) fn write(&self, group: GroupId, write: QueuedLogWrite) -> io::Result<()> {
        self.poison.check()?;
        self.queue
            .send(LogWriterMessage::Write(group, write))
            .map_err(|_| io::Error::other("the log's writer ended"))?;
        if let Some(wakeup) = &self.wakeup {
            wakeup.notify_one();
        }
        Ok(())
    }

    /// Queues an append. Its number is drawn and queued under one lock, so that numbers in the queue ascend.
    pub(crate) fn append(
        &self,
        group: GroupId,
        entries: Vec<OpenraftLogEntry>,
        done: Option<LogFlushed<Types>>,
        numbered: impl FnOnce(u64),
    ) -> io::Result<()> {
        let mut number = self.numbers.lock().expect("no holder panics");
        *number += 1;
        numbered(*number);
        self.write(group, QueuedLogWrite::Append(*number, entries, done))
    }

    /// Waits until all writes that this caller has queued to the shared Raft log are durable.
    pub(crate) async fn barrier(&self, group: GroupId) -> io::Result<()> {
        let (done, waiting) = oneshot::channel();
        self.write(group, QueuedLogWrite::Barrier(done))?;
        waiting
            .await
            .map_err(|_| io::Error::other("the log could not be synced"))
    }

    pub(crate) fn poison(&self) -> &PoisonFlag {
        &self.poison
    }

    /// The number of the last append that is durable.
    pub(crate) fn durable(&self) -> u64 {
        *self.durable.borrow()
    }

    /// Waits until the append with this number is durable.
    pub(crate) async fn synced(&self, number: u64) -> io::Result<()> {
        let mut durable = self.durable.subscribe();
        tokio::select! {
            biased;
            reached = durable.wait_for(|durable| *durable >= number) => reached.map(drop).map_err(io::Error::other),
            why = self.poison.wait() => Err(io::Error::other(why)),
        }
    }

    /// Writes everything queued, and stops the log's writer thread. Blocks.
    pub(crate) fn stop(&self) {
        let _ = self.queue.send(LogWriterMessage::Stop);
        let thread = self.thread.lock().expect("no holder panics").take();
        if let Some(thread) = thread
            && thread.join().is_err()
        {
            tracing::error!("the log's writer panicked");
        }
    }
}

struct SharedLogWriter {
    disk: SharedLogDisk,
    poison: Arc<PoisonFlag>,
    faults: Arc<InjectedFaults>,
    durable: watch::Sender<u64>,
}

/// The notifications to send once a batch is durable.
#[derive(Default)]
struct PendingSyncNotifications {
    appends: Vec<LogFlushed<Types>>,
    barriers: Vec<oneshot::Sender<()>>,
    number: u64,
}

impl PendingSyncNotifications {
    fn are_awaited(&self) -> bool {
        self.number > 0 || !self.barriers.is_empty()
    }
}

impl SharedLogWriter {
    fn run(&mut self, waiting: &Receiver<LogWriterMessage>) {
        while let Ok(first) = waiting.recv() {
            let (batch, answers, stop) = self.gather(first, waiting);
            self.carry_out(batch, answers);
            if stop {
                return;
            }
        }
    }

    /// The log writer's loop for a simulated disk. Writes are readable at once, but may be lost until the simulated sync has
    /// finished.
    async fn run_simulated(
        self,
        disk: Arc<dyn SimulatedLogDisk>,
        waiting: Receiver<LogWriterMessage>,
        wakeup: Arc<Notify>,
    ) {
        loop {
            wakeup.notified().await;
            while let Ok(first) = waiting.try_recv() {
                let (batch, answers, stop) = self.gather(first, &waiting);
                if self.poison.check().is_ok() {
                    if let Err(why) = self.disk.commit(batch, false) {
                        self.poison.set(&why);
                    }
                    if answers.are_awaited() {
                        tokio::time::sleep(disk.sync_time()).await;
                    }
                }
                self.carry_out(self.disk.batch(), answers);
                if stop {
                    return;
                }
            }
        }
    }

    /// Collects the queued writes into one batch. True if the writer was told to stop.
    fn gather(
        &self,
        first: LogWriterMessage,
        waiting: &Receiver<LogWriterMessage>,
    ) -> (LogWriteBatch, PendingSyncNotifications, bool) {
        let mut batch = self.disk.batch();
        let mut answers = PendingSyncNotifications::default();
        let mut stop = self.take(first, &mut batch, &mut answers);
        while !stop && batch.len() < BATCH_CHANGES_MAX {
            match waiting.try_recv() {
                Ok(message) => stop = self.take(message, &mut batch, &mut answers),
                Err(_) => break,
            }
        }
        (batch, answers, stop)
    }

    /// Adds a queued write to the batch. True if the message tells the writer to stop.
    fn take(
        &self,
        message: LogWriterMessage,
        batch: &mut LogWriteBatch,
        answers: &mut PendingSyncNotifications,
    ) -> bool {
        let LogWriterMessage::Write(group, write) = message else {
            return true;
        };
        match write {
            QueuedLogWrite::Append(number, entries, done) => {
                for entry in entries {
                    let key = entry_key(group, entry.log_id.index);
                    self.disk
                        .insert(batch, LogKeyspace::Entries, &key, encode(&entry));
                }
                answers.appends.extend(done);
                answers.number = number;
            }
            QueuedLogWrite::Meta(kind, value) => {
                let key = meta_key(group, kind);
                self.disk.insert(batch, LogKeyspace::Meta, &key, value);
            }
            QueuedLogWrite::Remove(from, to) => {
                for index in from..=to {
                    let key = entry_key(group, index);
                    self.disk.remove(batch, LogKeyspace::Entries, &key);
                }
            }
            QueuedLogWrite::Forget => self.forget(group, batch),
            QueuedLogWrite::Barrier(done) => answers.barriers.push(done),
        }
        false
    }

    /// Adds deletions of all of a group's stored rows to the batch. It cannot see rows written in the same batch, so callers must
    /// issue a barrier first.
    fn forget(&self, group: GroupId, batch: &mut LogWriteBatch) {
        for space in [LogKeyspace::Entries, LogKeyspace::Meta] {
            match self.disk.keys_of(group, space) {
                Ok(keys) => {
                    for key in keys {
                        self.disk.remove(batch, space, &key);
                    }
                }
                Err(e) => self.poison.set(&format!("the log cannot be read: {e}")),
            }
        }
    }

    fn carry_out(&self, batch: LogWriteBatch, answers: PendingSyncNotifications) {
        if let Err(why) = self.commit(batch, &answers) {
            self.poison
                .set(&format!("the log cannot be written: {why}"));
            for append in answers.appends {
                append.log_io_completed(Err(io::Error::other(why.clone())));
            }
            // The batch has failed. Returning drops the channels of the callers that wait for it to be durable, which wakes them.
            return;
        }
        if answers.number > 0 {
            self.durable.send_replace(answers.number);
        }
        for append in answers.appends {
            append.log_io_completed(Ok(()));
        }
        for barrier in answers.barriers {
            // The waiter may have given up.
            let _ = barrier.send(());
        }
    }

    fn commit(
        &self,
        batch: LogWriteBatch,
        answers: &PendingSyncNotifications,
    ) -> Result<(), String> {
        self.poison.check().map_err(|e| e.to_string())?;
        let awaited = answers.are_awaited();
        if awaited {
            self.faults.before_sync().map_err(|e| e.to_string())?;
        }
        self.disk.commit(batch, awaited)
    }
}
