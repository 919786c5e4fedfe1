//! Opens the file system, and commits each atomic unit of page writes to the log.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::thread::JoinHandle;
use std::time::{Instant, SystemTime};

use quorate_volume::{ConsistencyPointFlag, PageDevice, PageIoError};

use crate::error::FsError;
use crate::inode::{ROOT, to_nanos};
use crate::load_metadata;
use crate::metadata::FsMetadata;
use crate::write_batch::AtomicWriteBatch;

type IoFailureCallback = Arc<dyn Fn(&PageIoError) + Send + Sync>;

/// Files, folders and links in the pages of a volume. Calls block; they come from many threads.
pub struct FileSystem {
    pub(crate) shared: Arc<FileSystemInner>,
    timer: Option<JoinHandle<()>>,
}

/// The file system's space and inode usage.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FsUsageStats {
    /// The volume's page size in bytes.
    pub page_bytes: u64,
    /// Pages that the volume may have.
    pub pages_max: u64,
    /// Pages in use, those of metadata among them.
    pub pages_used: u64,
    /// The number of inodes: files, folders and links.
    pub inodes: u64,
}

pub(crate) struct FileSystemInner {
    pub(crate) pages: Arc<dyn PageDevice>,
    state: Mutex<FsMetadata>,
    pub(crate) read_only: bool,
    /// Notified when no `write()` that the kernel split into pieces is still partly received.
    pub(crate) holds_ended: Condvar,
    /// Wakes the timer thread when a partly received write gives it a deadline to watch.
    timer: Condvar,
    timer_idle: AtomicBool,
    holds_open: AtomicBool,
    closing: AtomicBool,
    on_failure: Mutex<Option<IoFailureCallback>>,
}

impl FileSystem {
    /// Makes an empty file system; what the volume held is lost.
    ///
    /// # Errors
    /// When the pages cannot be written.
    pub fn format(pages: &Arc<dyn PageDevice>) -> Result<(), FsError> {
        load_metadata::format(pages.as_ref(), to_nanos(SystemTime::now()))
    }

    /// Opens the file system for reading and writing. Files that had no name any more are freed.
    ///
    /// # Errors
    /// When the pages cannot be read, hold no file system, or a damaged one.
    pub fn open(pages: Arc<dyn PageDevice>) -> Result<FileSystem, FsError> {
        let state = found(load_metadata::load(pages.as_ref())?)?;
        FileSystem::start(pages, state, false)
    }

    /// Opens the file system, having made one when the volume was never written.
    ///
    /// # Errors
    /// As [`FileSystem::open`] and [`FileSystem::format`].
    pub fn open_or_format(pages: Arc<dyn PageDevice>) -> Result<FileSystem, FsError> {
        if let Some(state) = load_metadata::load(pages.as_ref())? {
            return FileSystem::start(pages, state, false);
        }
        FileSystem::format(&pages)?;
        FileSystem::open(pages)
    }

    /// Opens the file system for reading.
    ///
    /// # Errors
    /// As [`FileSystem::open`].
    pub fn open_read_only(pages: Arc<dyn PageDevice>) -> Result<FileSystem, FsError> {
        let state = found(load_metadata::load(pages.as_ref())?)?;
        FileSystem::start(pages, state, true)
    }

    fn start(
        pages: Arc<dyn PageDevice>,
        state: FsMetadata,
        read_only: bool,
    ) -> Result<FileSystem, FsError> {
        let shared = Arc::new(FileSystemInner {
            pages,
            state: Mutex::new(state),
            read_only,
            holds_ended: Condvar::new(),
            timer: Condvar::new(),
            timer_idle: AtomicBool::new(false),
            holds_open: AtomicBool::new(false),
            closing: AtomicBool::new(false),
            on_failure: Mutex::new(None),
        });
        shared.reap_orphans();
        let ends_holds = shared.clone();
        let timer = std::thread::Builder::new()
            .name("volume-fs-holds".to_owned())
            .spawn(move || ends_holds.end_overdue_holds())
            .map_err(|error| PageIoError::Unavailable(format!("no thread: {error}")))?;
        Ok(FileSystem {
            shared,
            timer: Some(timer),
        })
    }

    /// Registers a callback that runs once, on its own thread, when the volume becomes permanently unwritable.
    pub fn on_failure(&self, act: impl Fn(&PageIoError) + Send + Sync + 'static) {
        let mut slot = self.shared.on_failure.lock().expect("nobody panics here");
        *slot = Some(Arc::new(act));
    }

    /// The error that made the file system permanently unwritable, if any.
    #[must_use]
    pub fn failure(&self) -> Option<PageIoError> {
        self.shared.lock().failed.clone()
    }

    /// Whether the file system was opened read-only.
    #[must_use]
    pub fn is_read_only(&self) -> bool {
        self.shared.read_only
    }

    /// The current space and inode usage.
    #[must_use]
    pub fn statistics(&self) -> FsUsageStats {
        let state = self.shared.lock();
        FsUsageStats {
            page_bytes: state.page_bytes,
            pages_max: self.shared.pages.pages_max(),
            pages_used: state.used(),
            inodes: state.inodes.len() as u64,
        }
    }

    /// Whether the kernel has delivered only the first pieces of some `write()`.
    pub(crate) fn has_open_holds(&self) -> bool {
        self.shared.holds_open.load(Ordering::Acquire)
    }

    /// Records that a thread has started another operation, so its partly received `write()` is complete.
    pub fn thread_moved_on(&self, thread: u32) {
        if thread != 0 && self.has_open_holds() {
            let mut state = self.shared.lock();
            state.holds.end_of_thread(thread);
            self.shared.mark_if_owed(&mut state);
        }
    }
}

impl Drop for FileSystem {
    fn drop(&mut self) {
        {
            let _state = self.shared.lock();
            self.shared.closing.store(true, Ordering::Release);
        }
        self.shared.timer.notify_all();
        if let Some(timer) = self.timer.take() {
            // A panic of the timer has been reported by the panic hook.
            let _ = timer.join();
        }
    }
}

fn found(state: Option<FsMetadata>) -> Result<FsMetadata, FsError> {
    state.ok_or_else(|| FsError::Corrupt("the volume was never formatted".to_owned()))
}

/// Lists the orphaned inodes: those that have no name and are not open.
fn orphaned_inodes(state: &FsMetadata) -> Vec<u64> {
    let gone = |ino: &u64| {
        let inode = &state.inodes[ino];
        inode.links == 0 && inode.lookups == 0 && *ino != ROOT
    };
    state.inodes.keys().copied().filter(gone).collect()
}

impl FileSystemInner {
    pub(crate) fn lock(&self) -> MutexGuard<'_, FsMetadata> {
        self.state.lock().expect("no operation panics half done")
    }

    /// Locks the file system's state for an operation that writes.
    pub(crate) fn lock_to_write(&self) -> Result<MutexGuard<'_, FsMetadata>, FsError> {
        if self.read_only {
            return Err(FsError::ReadOnly);
        }
        let state = self.lock();
        match &state.failed {
            Some(error) => Err(FsError::Pages(error.clone())),
            None => Ok(state),
        }
    }

    /// Runs a file system operation that writes. If it fails after changing the in-memory state, that state is reloaded from the
    /// volume.
    pub(crate) fn change<T>(
        &self,
        act: impl FnOnce(&mut FsMetadata, &mut AtomicWriteBatch, i64) -> Result<T, FsError>,
    ) -> Result<T, FsError> {
        let mut state = self.lock_to_write()?;
        let done = self.apply(&mut state, act);
        let reap = !state.dying.is_empty();
        drop(state);
        if reap {
            self.reap();
        }
        done
    }

    pub(crate) fn apply<T>(
        &self,
        state: &mut FsMetadata,
        act: impl FnOnce(&mut FsMetadata, &mut AtomicWriteBatch, i64) -> Result<T, FsError>,
    ) -> Result<T, FsError> {
        let mut unit = AtomicWriteBatch::default();
        match act(state, &mut unit, to_nanos(SystemTime::now())) {
            Ok(done) => {
                self.commit(state, unit)?;
                Ok(done)
            }
            Err(error) => {
                if !unit.is_empty() {
                    self.reload(state);
                }
                self.mark_if_owed(state);
                Err(error)
            }
        }
    }

    /// Appends one operation's page writes to the volume's log, atomically.
    pub(crate) fn commit(
        &self,
        state: &mut FsMetadata,
        unit: AtomicWriteBatch,
    ) -> Result<(), FsError> {
        let open = !state.holds.none_open();
        // A notification is a system call, even when nobody waits.
        if self.holds_open.swap(open, Ordering::AcqRel) && !open {
            self.holds_ended.notify_all();
        }
        if open && self.timer_idle.swap(false, Ordering::AcqRel) {
            self.timer.notify_all();
        }
        if unit.is_empty() && (open || !state.point_owed) {
            return Ok(());
        }
        let point = if open {
            ConsistencyPointFlag::Inside
        } else {
            ConsistencyPointFlag::Consistent
        };
        let (writes, touched) = unit.finish();
        match self.pages.write(writes, point) {
            Ok(lsn) => {
                state.logged(&touched, lsn);
                state.point_owed = open;
                Ok(())
            }
            Err(error) => Err(self.refused(state, error)),
        }
    }

    /// Writes a postponed consistency point to the volume's log, once no `write()` that the kernel split is still partly received.
    /// A failure is recorded in the state.
    pub(crate) fn mark_if_owed(&self, state: &mut FsMetadata) {
        if state.failed.is_none() {
            let _ = self.commit(state, AtomicWriteBatch::default());
        }
    }

    fn refused(&self, state: &mut FsMetadata, error: PageIoError) -> FsError {
        match error {
            PageIoError::NoSpace(_) | PageIoError::BeyondEnd(_) | PageIoError::ReadOnly => {
                self.reload(state);
            }
            PageIoError::Fenced | PageIoError::Unavailable(_) => self.fail(state, &error),
        }
        error.into()
    }

    /// Marks the file system as failed, so that it rejects all further writes.
    pub(crate) fn fail(&self, state: &mut FsMetadata, error: &PageIoError) {
        if state.failed.is_none() {
            state.failed = Some(error.clone());
            self.holds_ended.notify_all();
            let slot = self.on_failure.lock().expect("nobody panics here");
            if let Some(act) = slot.clone() {
                let error = error.clone();
                std::thread::spawn(move || act(&error));
            }
        }
    }

    /// Reloads the file system's state from the volume, after a failed operation changed it in memory without reaching the log.
    fn reload(&self, state: &mut FsMetadata) {
        let loaded = load_metadata::load(self.pages.as_ref());
        let mut fresh = match loaded {
            Ok(Some(fresh)) => fresh,
            Ok(None) => {
                let gone = PageIoError::Unavailable("the superblock is gone".to_owned());
                return self.fail(state, &gone);
            }
            Err(error) => {
                let error = PageIoError::Unavailable(error.to_string());
                return self.fail(state, &error);
            }
        };
        fresh.take_over(state);
        fresh.dying = orphaned_inodes(&fresh);
        *state = fresh;
    }

    /// Looks for inodes that nobody can reach, and frees them.
    pub(crate) fn reap_orphans(&self) {
        let mut state = self.lock();
        state.dying = orphaned_inodes(&state);
        drop(state);
        self.reap();
    }

    /// Frees orphaned inodes in bounded batches. A failure is recorded in the state, and the next mount resumes the work.
    pub(crate) fn reap(&self) {
        loop {
            let Ok(mut state) = self.lock_to_write() else {
                return;
            };
            let Some(ino) = state.dying.last().copied() else {
                return;
            };
            let freed = self.apply(&mut state, |state, unit, _| state.free_some(unit, ino));
            match freed {
                Ok(true) => state.dying.retain(|dying| *dying != ino),
                Ok(false) => {}
                Err(_) => return,
            }
        }
    }

    fn end_overdue_holds(&self) {
        let mut state = self.lock();
        while !self.closing.load(Ordering::Acquire) {
            let now = Instant::now();
            let Some(ends) = state.holds.next_end() else {
                self.timer_idle.store(true, Ordering::Release);
                state = self
                    .timer
                    .wait(state)
                    .expect("no operation panics half done");
                continue;
            };
            if ends > now {
                let waited = self.timer.wait_timeout(state, ends - now);
                state = waited.expect("no operation panics half done").0;
                continue;
            }
            state.holds.end_overdue(now);
            self.mark_if_owed(&mut state);
        }
    }
}

impl FsMetadata {
    /// Carries the memory-only fields over from the file system's state before a reload.
    pub(crate) fn take_over(&mut self, old: &mut FsMetadata) {
        self.next_ino = old.next_ino.max(self.next_ino);
        self.next_cookie = self.next_cookie.max(old.next_cookie);
        self.holds = std::mem::take(&mut old.holds);
        self.point_owed = old.point_owed;
        self.last = old.last;
        self.failed = old.failed.take();
        for (ino, before) in &old.inodes {
            let Some(inode) = self.inodes.get_mut(ino) else {
                continue;
            };
            inode.lookups = before.lookups;
            inode.last = before.last;
            inode.pages_lost = before.pages_lost + 1;
            let (Some(folder), Some(known)) = (&mut inode.folder, &before.folder) else {
                continue;
            };
            folder.order.clear();
            for (name, entry) in &mut folder.entries {
                entry.cookie = match known.entries.get(name) {
                    Some(known) => known.cookie,
                    None => {
                        self.next_cookie += 1;
                        self.next_cookie
                    }
                };
                folder.order.insert(entry.cookie, name.clone());
            }
        }
        self.next_cookie += 1;
    }
}
