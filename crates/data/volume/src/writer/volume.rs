//! A volume that is open for writing.
//!
//! ```text
//!  write ──► change against the cached page ──► LSN ──► log of the page's group ──► one sender for each node
//!  sync  ──► rings a write quorum, waits until VDL has passed ◄── how far copies reach ◄──┘
//! ```
//!
//! Invariants
//! - Records enter the groups' logs in the order of their LSNs, under one lock.
//! - When one segment says that another writer has a higher epoch, nothing is acknowledged any more.

use std::collections::BTreeMap;
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use bytes::Bytes;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::AbortHandle;

use quorate_region::transport::RpcClient;

use crate::hedged_reads::HedgedPageReader;
use crate::page_device::{
    ConsistencyPointFlag, PageDevice, PageIoError, PageWrite, PageWriteContent,
};
use crate::protocol::{GroupIndex, GroupMembership, Lsn, PageId, WriterStateMachine};
use crate::read_ahead::ReadAhead;
use crate::segment_layout::VolumeSegmentLayout;
use crate::writer::outgoing_records::WriterSendState;
use crate::writer::send;

/// Maximum delay before pending log records are sent to all nodes.
const FLUSH_EVERY: Duration = Duration::from_millis(50);
/// A write quorum counts as late after this multiple of its usual latency, and at least `LATE_MIN`. The records then go to all
/// nodes.
const LATE_FACTOR: u32 = 3;
const LATE_MIN: Duration = Duration::from_millis(2);
/// How long a write waits for the volume to grow.
const GROW_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a sync waits before it logs which segments have not acknowledged its records.
const WARN_AFTER: Duration = Duration::from_secs(5);
/// The percentage of the last protection group that may be used before another group is requested.
const GROW_AT_PERCENT: u64 = 75;

/// The state that a writer's volume handle shares with its background tasks.
pub(super) struct SharedWriterState {
    inner: Mutex<WriterSendState>,
    /// Notified when the durable LSN advances, buffer space is freed, protection groups are added, or the volume fails.
    changed: Condvar,
    pub(super) caller: Arc<RpcClient>,
    pub(super) reading: HedgedPageReader,
    pub(super) ahead: ReadAhead,
    /// The number of protection groups that the volume needs. The volume's owner watches it, and adds groups.
    wanted_groups: watch::Sender<u32>,
    ended: watch::Sender<bool>,
    /// Payload bytes delivered to nodes, counted once for each copy.
    pub(super) sent_bytes: std::sync::atomic::AtomicU64,
}

/// A volume, open for writing. Dropping it ends all sending: what was not synced may be lost.
pub struct WritableVolume {
    pub(super) shared: Arc<SharedWriterState>,
    pub(super) runtime: Handle,
    flusher: AbortHandle,
}

impl SharedWriterState {
    pub(super) fn lock(&self) -> MutexGuard<'_, WriterSendState> {
        self.inner.lock().expect("no holder panics")
    }

    /// Wakes the threads that wait for the durable LSN (VDL) to advance, or for buffer space.
    pub(super) fn wake_waiters(&self) {
        self.changed.notify_all();
    }

    /// Fails the volume for good: no write is acknowledged from here on.
    pub(super) fn end(&self, why: PageIoError) {
        let mut inner = self.lock();
        if inner.ended.is_none() {
            tracing::warn!(error = %why, "the volume cannot be written any more");
            inner.ended = Some(why);
            self.ended.send_replace(true);
        }
        drop(inner);
        self.wake_waiters();
    }
}

impl WritableVolume {
    pub(super) fn start(
        core: WriterStateMachine,
        caller: Arc<RpcClient>,
        reading: HedgedPageReader,
        cached_pages_max: usize,
    ) -> WritableVolume {
        let layout = reading.layout();
        let groups = layout.groups.len();
        let inner = WriterSendState::new(core, &layout, cached_pages_max);
        let shared = Arc::new(SharedWriterState {
            inner: Mutex::new(inner),
            changed: Condvar::new(),
            caller,
            reading,
            ahead: ReadAhead::default(),
            wanted_groups: watch::Sender::new(u32::try_from(groups).unwrap_or(u32::MAX)),
            ended: watch::Sender::new(false),
            sent_bytes: std::sync::atomic::AtomicU64::new(0),
        });
        send::arrange(&shared);
        let flushed = shared.clone();
        let flusher = tokio::spawn(async move {
            loop {
                tokio::time::sleep(FLUSH_EVERY).await;
                flushed.lock().flush_between_syncs(FLUSH_EVERY / 5);
            }
        });
        WritableVolume {
            shared,
            runtime: Handle::current(),
            flusher: flusher.abort_handle(),
        }
    }

    /// Applies a new segment layout, with added groups or replaced segments. Older memberships are ignored.
    pub fn set_layout(&self, layout: VolumeSegmentLayout) {
        {
            let mut inner = self.shared.lock();
            inner.compresses = layout.compresses();
            inner.core.set_sizes(layout.sizes());
            for (index, group) in &layout.groups {
                if inner.core.has_group(*index) {
                    inner
                        .core
                        .change_membership(*index, group.membership.clone());
                } else {
                    inner.core.add_group(*index, group.membership.clone());
                }
            }
        }
        self.shared.reading.set_layout(layout);
        send::arrange(&self.shared);
        self.shared.wake_waiters();
    }

    /// Watches the number of protection groups that the volume needs. The layout's owner adds them, and calls `set_layout`.
    #[must_use]
    pub fn wanted_groups(&self) -> watch::Receiver<u32> {
        self.shared.wanted_groups.subscribe()
    }

    /// Waits until the volume becomes permanently unwritable, and returns the reason.
    pub async fn ended(&self) -> PageIoError {
        let mut ended = self.shared.ended.subscribe();
        // This wait cannot fail, because `self` owns the channel's sender.
        let _ = ended.wait_for(|ended| *ended).await;
        let why = self.shared.lock().ended.clone();
        why.unwrap_or(PageIoError::Fenced)
    }

    /// Waits until there is buffer space for these writes, and the protection groups of all their pages exist.
    fn wait_for_space<'a>(
        &'a self,
        mut inner: MutexGuard<'a, WriterSendState>,
        writes: &[PageWrite],
    ) -> Result<MutexGuard<'a, WriterSendState>, PageIoError> {
        let begun = Instant::now();
        loop {
            if let Some(why) = &inner.ended {
                return Err(why.clone());
            }
            let groups = writes.iter().map(|w| inner.core.group_of(w.page));
            let missing = groups.max().filter(|group| !inner.core.has_group(*group));
            if missing.is_none() && inner.has_space_for(writes.len()) {
                return Ok(inner);
            }
            if let Some(group) = missing {
                self.want_groups(group.0.saturating_add(1));
                if begun.elapsed() > GROW_TIMEOUT {
                    return Err(PageIoError::NoSpace(format!(
                        "protection group {group} was not created in time"
                    )));
                }
            }
            inner.flush();
            let waited = self.shared.changed.wait_timeout(inner, FLUSH_EVERY);
            inner = waited.expect("no holder panics").0;
        }
    }

    fn want_groups(&self, count: u32) {
        self.shared.wanted_groups.send_if_modified(|wanted| {
            let more = count > *wanted;
            *wanted = count.max(*wanted);
            more
        });
    }

    /// Asks for another protection group when the last one fills up.
    fn request_next_group(&self, page: PageId) {
        let wanted = *self.shared.wanted_groups.borrow();
        let last = self
            .shared
            .reading
            .sizes()
            .pages_of(GroupIndex(wanted.saturating_sub(1)));
        if page.0 >= last.start + (last.end - last.start) * GROW_AT_PERCENT / 100 {
            self.want_groups(wanted.saturating_add(1));
        }
    }

    /// Fetches the uncached pages that these writes change only in part.
    fn fetch_missing(&self, writes: &[PageWrite]) -> Result<(), PageIoError> {
        for write in self.partial(writes) {
            if self.shared.lock().cache.get(write.page).is_none() {
                self.read(write.page)?;
            }
        }
        Ok(())
    }

    /// The writes that change only part of a page, and so need its previous content.
    fn partial<'a>(&self, writes: &'a [PageWrite]) -> impl Iterator<Item = &'a PageWrite> {
        let page_bytes = self.page_bytes();
        let firsts = writes
            .chunk_by(|one, next| one.page == next.page)
            .map(|of_page| &of_page[0]);
        firsts.filter(move |write| matches!(&write.content, PageWriteContent::Bytes { data, .. } if data.len() < page_bytes))
    }
}

impl PageDevice for WritableVolume {
    fn page_bytes(&self) -> usize {
        self.shared.reading.page_bytes()
    }

    fn pages_max(&self) -> u64 {
        VOLUME_BYTES_MAX / self.page_bytes() as u64
    }

    fn read(&self, page: PageId) -> Result<Bytes, PageIoError> {
        let read = self.read_pages(&[page])?.pop();
        Ok(read.expect("as many pages as were asked for"))
    }

    fn prefetch(&self, pages: &[PageId]) -> Result<(), PageIoError> {
        self.read_many(pages).map(drop)
    }

    fn read_many(&self, pages: &[PageId]) -> Result<Vec<Bytes>, PageIoError> {
        self.read_pages(pages)
    }

    fn write(
        &self,
        writes: Vec<PageWrite>,
        point: ConsistencyPointFlag,
    ) -> Result<Lsn, PageIoError> {
        let beyond = writes.iter().find(|w| w.page.0 >= self.pages_max());
        if let Some(write) = beyond {
            return Err(PageIoError::BeyondEnd(write.page));
        }
        let mut inner = loop {
            self.fetch_missing(&writes)?;
            let mut inner = self.wait_for_space(self.shared.lock(), &writes)?;
            let mut partial = self.partial(&writes);
            if partial.all(|write| inner.cache.get(write.page).is_some()) {
                break inner;
            }
        };
        if let Some(page) = writes.iter().map(|write| write.page).max() {
            self.request_next_group(page);
        }
        Ok(inner.write(writes, point))
    }

    fn sync(&self, lsn: Lsn) -> Result<(), PageIoError> {
        let mut inner = self.shared.lock();
        if inner.core.vdl() < lsn {
            inner.awaited = inner.awaited.max(lsn);
            let (trips, usual) = inner.flush_to_quorums();
            let deadline = Instant::now() + LATE_MIN.max(usual * LATE_FACTOR);
            drop(inner);
            self.shared.send_fast_appends(trips, deadline);
            inner = self.shared.lock();
            let late = deadline.saturating_duration_since(Instant::now());
            let waits =
                |inner: &mut WriterSendState| inner.core.vdl() < lsn && inner.ended.is_none();
            inner = self
                .shared
                .changed
                .wait_timeout_while(inner, late, waits)
                .expect("no holder panics")
                .0;
        }
        if inner.core.vdl() < lsn {
            inner.flush();
        }
        loop {
            if inner.core.vdl() >= lsn {
                return Ok(());
            }
            if let Some(why) = &inner.ended {
                return Err(why.clone());
            }
            let waited = self.shared.changed.wait_timeout(inner, WARN_AFTER);
            let (woken, timeout) = waited.expect("no holder panics");
            if timeout.timed_out() {
                warn_of_missing_copies(&woken.core, lsn);
            }
            inner = woken;
        }
    }
}

/// Logs which copies have not yet acknowledged the records that a sync waits for.
fn warn_of_missing_copies(core: &WriterStateMachine, lsn: Lsn) {
    for group in core.groups() {
        let copies = core.membership(group).map(GroupMembership::copies);
        let reached: Vec<String> = copies
            .into_iter()
            .flatten()
            .map(|copy| format!("{copy} at {}", core.reach_of(group, copy)))
            .collect();
        tracing::warn!(
            %lsn, vdl = %core.vdl(), vcl = %core.vcl(), last = %core.last(), %group, complete = %core.quorum_has(group),
            copies = reached.join(", "), "a sync waits for a write quorum"
        );
    }
}

/// Largest volume, as Aurora's: 128 TiB.
pub(crate) const VOLUME_BYTES_MAX: u64 = 128 << 40;

impl Drop for WritableVolume {
    fn drop(&mut self) {
        self.flusher.abort();
        for sender in self
            .shared
            .lock()
            .senders
            .values()
            .flat_map(BTreeMap::values)
        {
            sender.task.abort();
        }
    }
}
