//! A read-only view of a volume at one LSN, on which readers run.
//!
//! Segments keep page versions at the view's LSN for as long as the view renews that request. It needs no writer, and a writer's
//! end does not touch it: everything at or below a durable LSN (VDL) stays for ever.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use tokio::runtime::Handle;
use tokio::task::AbortHandle;
use tokio::time::Instant;

use quorate_base::NodeId;
use quorate_region::transport::RpcClient;

use crate::durable_lsn_query::ReadViewLsnPoller;
use crate::hedged_reads::{HedgedPageReader, PAGES_MAX, PageReadLsns};
use crate::image::PageIdRanges;
use crate::page_cache::WriterPageCache;
use crate::page_device::{ConsistencyPointFlag, PageDevice, PageIoError, PageWrite};
use crate::protocol::{AnnouncedDurablePoint, GroupIndex, Lsn, PageId};
use crate::read_ahead::ReadAhead;
use crate::segment_layout::VolumeSegmentLayout;
use crate::segment_rpc::{PageIdListingResponse, PinRetentionScope};

/// Backoff between attempts to find a durable LSN at which to read the volume.
const TRY_AGAIN: Duration = Duration::from_millis(100);
/// Interval at which a read view renews the retention of its page versions.
pub(crate) const RENEW_EVERY: Duration = Duration::from_secs(10);
/// Maximum attempts to find a durable LSN at which to read the volume.
const TRIES_MAX: usize = 50;
/// Each listing of a protection group's pages keeps a core of some node busy.
const GROUPS_LISTED_AT_ONCE: usize = 4;

/// A read-only snapshot of a volume at one LSN.
pub struct VolumeReadView {
    reading: Arc<HedgedPageReader>,
    runtime: Handle,
    at: Lsn,
    tails: BTreeMap<GroupIndex, Lsn>,
    finder: Arc<ReadViewLsnPoller>,
    renewing: AbortHandle,
    /// The read-ahead cache for page-by-page reads; none if pages are read in bulk.
    memory: Option<ReadAheadCache>,
    /// Whether dropping the read view releases its retained page versions at once, instead of letting the hold expire.
    releases: bool,
}

/// A volume snapshot's read-ahead cache. It never goes stale, because the snapshot's LSN is fixed.
struct ReadAheadCache {
    cache: Mutex<WriterPageCache>,
    ahead: ReadAhead,
}

impl VolumeReadView {
    /// Opens a snapshot (view) at the newest LSN that the segments know to be durable. `id` must be unique among the volume's
    /// views.
    ///
    /// # Errors
    /// When some protection group's segments do not answer.
    pub async fn open(
        caller: Arc<RpcClient>,
        layout: VolumeSegmentLayout,
        own: NodeId,
        id: u64,
    ) -> Result<VolumeReadView, PageIoError> {
        let finder = ReadViewLsnPoller::new(caller, layout, id);
        let mut found = None;
        for _ in 0..TRIES_MAX {
            found = finder.find().await;
            if found.is_some() {
                break;
            }
            tokio::time::sleep(TRY_AGAIN).await;
        }
        let (at, tails) = found.ok_or_else(|| {
            let why = "the segments of a protection group do not report their complete LSN";
            PageIoError::Unavailable(String::from(why))
        })?;
        Ok(VolumeReadView::start(finder, own, at, tails))
    }

    /// Opens a view that includes every write acknowledged before the call. It waits until the segments learn that those writes are
    /// durable. Only a writer tells them, so without one the volume may have to be opened for writing first.
    ///
    /// # Errors
    /// When a read quorum of each group does not report the acknowledged writes as durable within `within`.
    pub async fn open_acknowledged(
        caller: Arc<RpcClient>,
        layout: VolumeSegmentLayout,
        own: NodeId,
        id: u64,
        within: Duration,
    ) -> Result<VolumeReadView, PageIoError> {
        let finder = ReadViewLsnPoller::new(caller, layout, id);
        let deadline = Instant::now() + within;
        let mut bound: Option<Lsn> = None;
        loop {
            // Keep the lowest upper bound on acknowledged LSNs: each bound covers all writes acknowledged before this function was
            // called.
            bound = match (bound, finder.acknowledged_upper_bound().await) {
                (Some(bound), Some(newer)) => Some(bound.min(newer)),
                (bound, newer) => bound.or(newer),
            };
            if let Some(bound) = bound
                && let Some((at, tails)) = finder.find().await
                && at >= bound
            {
                return Ok(VolumeReadView::start(finder, own, at, tails));
            }
            if Instant::now() > deadline {
                let why = "the segments' complete LSN is behind the acknowledged log";
                return Err(PageIoError::Unavailable(String::from(why)));
            }
            tokio::time::sleep(TRY_AGAIN).await;
        }
    }

    /// Opens a read view of all acknowledged writes without a writer, from a read quorum (three segments) of each group. It may
    /// include records that a later recovery truncates, so its reader must start over once a writer exists.
    ///
    /// # Errors
    /// When three segments of each group do not answer within `within`.
    pub async fn open_surviving(
        caller: Arc<RpcClient>,
        layout: VolumeSegmentLayout,
        own: NodeId,
        id: u64,
        within: Duration,
    ) -> Result<VolumeReadView, PageIoError> {
        let finder = ReadViewLsnPoller::new(caller, layout, id);
        let deadline = Instant::now() + within;
        loop {
            if let Some(found) = finder.survey().await {
                finder.hold(Some(found.vdl), &BTreeSet::new()).await;
                return Ok(VolumeReadView::start(finder, own, found.vdl, found.tails));
            }
            if Instant::now() > deadline {
                let why = "fewer than three segments of a protection group answer";
                return Err(PageIoError::Unavailable(String::from(why)));
            }
            tokio::time::sleep(TRY_AGAIN).await;
        }
    }

    fn start(
        finder: ReadViewLsnPoller,
        own: NodeId,
        at: Lsn,
        tails: BTreeMap<GroupIndex, Lsn>,
    ) -> VolumeReadView {
        let reading = HedgedPageReader::new(finder.caller.clone(), finder.layout.clone(), own);
        let finder = Arc::new(finder);
        let renewed = finder.clone();
        let renewing = tokio::spawn(async move {
            loop {
                tokio::time::sleep(RENEW_EVERY).await;
                renewed.hold(Some(at), &BTreeSet::new()).await;
            }
        });
        VolumeReadView {
            reading: Arc::new(reading),
            runtime: Handle::current(),
            at,
            tails,
            finder,
            renewing: renewing.abort_handle(),
            memory: None,
            releases: false,
        }
    }

    /// Enables read-ahead for this volume snapshot, with a page cache of `cache_bytes`.
    #[must_use]
    pub fn reading_ahead(mut self, cache_bytes: usize) -> VolumeReadView {
        self.memory = Some(ReadAheadCache {
            cache: Mutex::new(WriterPageCache::new(
                cache_bytes / self.reading.page_bytes(),
            )),
            ahead: ReadAhead::default(),
        });
        self
    }

    /// Makes the segments release this snapshot's retained page versions as soon as it is dropped.
    #[must_use]
    pub fn released_on_drop(mut self) -> VolumeReadView {
        self.releases = true;
        self
    }

    /// The number of pages in a protection group of the initial size. Later groups may be larger.
    #[must_use]
    pub fn pages_per_group(&self) -> u64 {
        self.reading.sizes().pages
    }

    /// The indexes of the protection groups that this volume snapshot covers.
    #[must_use]
    pub fn groups(&self) -> Vec<GroupIndex> {
        self.tails.keys().copied().collect()
    }

    /// Has segments keep the records above the view's LSN uncoalesced, so that the segments can be cloned at that LSN; waits for
    /// all that answer.
    pub async fn keep_records(&self) {
        let places = self.finder.layout.groups.values();
        let places = places.flat_map(|group| group.places.values().cloned());
        self.finder
            .hold_and_keep(Some(self.at), PinRetentionScope::Records, &places.collect())
            .await;
    }

    /// For each protection group, the snapshot's durable LSN (VDL) and the group's last record at or below it.
    #[must_use]
    pub fn complete(&self) -> BTreeMap<GroupIndex, AnnouncedDurablePoint> {
        let complete = |(group, tail): (&GroupIndex, &Lsn)| {
            let vdl = self.at;
            let tail = *tail;
            (*group, AnnouncedDurablePoint { vdl, tail })
        };
        self.tails.iter().map(complete).collect()
    }

    /// Lists the next batch of a protection group's possibly non-zero pages, starting at `from`. Blocks.
    ///
    /// # Errors
    /// When no segment of the group answers.
    pub fn list(
        &self,
        group: GroupIndex,
        from: PageId,
    ) -> Result<PageIdListingResponse, PageIoError> {
        let Some(need) = self.tails.get(&group).copied() else {
            return Ok(PageIdListingResponse {
                runs: Vec::new(),
                next: None,
            });
        };
        let point = PageReadLsns { at: self.at, need };
        self.runtime.block_on(self.reading.list(group, from, point))
    }

    /// Lists all possibly non-zero pages, and those among them that may have changed after `since`. Blocks.
    pub(crate) fn list_changes(
        &self,
        since: Lsn,
    ) -> Result<(PageIdRanges, PageIdRanges), PageIoError> {
        let of_group = async |(group, tail): (&GroupIndex, &Lsn)| {
            let (mut all, mut changed) = (Vec::new(), Vec::new());
            let mut next = Some(PageId(0));
            while let Some(from) = next {
                let (listed, runs) = self
                    .reading
                    .list_changes(*group, from, since, *tail)
                    .await?;
                all.extend(listed.runs);
                changed.extend(runs);
                next = listed.next;
            }
            Ok::<_, PageIoError>((all, changed))
        };
        let groups = stream::iter(&self.tails).map(of_group);
        let (all, changed): (Vec<_>, Vec<_>) = self
            .runtime
            .block_on(groups.buffered(GROUPS_LISTED_AT_ONCE).try_collect())?;
        Ok((PageIdRanges(all.concat()), PageIdRanges(changed.concat())))
    }

    /// The LSN as of which this snapshot reads the volume.
    #[must_use]
    pub fn at(&self) -> Lsn {
        self.at
    }

    /// Updates the placement of the volume's segments, after some were replaced.
    pub fn set_layout(&self, layout: VolumeSegmentLayout) {
        self.reading.set_layout(layout);
    }

    fn fetch(&self, group: GroupIndex, pages: &[PageId]) -> Result<Vec<Bytes>, PageIoError> {
        let Some(need) = self.tails.get(&group).copied() else {
            let zeros = Bytes::from(vec![0; self.page_bytes()]);
            return Ok(vec![zeros; pages.len()]);
        };
        let point = || Ok(PageReadLsns { at: self.at, need });
        Ok(self
            .reading
            .pages(&self.runtime, group, pages, point, |_| true)?
            .0)
    }

    /// Reads pages as of the snapshot's LSN.
    fn read_pages(&self, pages: &[PageId]) -> Result<Vec<Bytes>, PageIoError> {
        let Some(ReadAheadCache { cache, ahead }) = &self.memory else {
            return self.read_from_segments(pages);
        };
        let cache = || cache.lock().expect("no holder panics");
        let memory = |with_cache: &mut dyn FnMut(&mut WriterPageCache)| with_cache(&mut cache());
        let polled = ahead.poll(pages, self.reading.sizes(), memory);
        let mut found = polled.found;
        let mut wanted: Vec<PageId> = polled.missing.iter().map(|i| pages[*i]).collect();
        wanted.extend(&polled.others);
        let mut read = self.read_from_segments(&wanted)?;
        let read_ahead = read.split_off(polled.missing.len());
        for (index, bytes) in polled.missing.into_iter().zip(read) {
            found[index] = Some(bytes);
        }
        {
            let mut cache = cache();
            for (page, bytes) in polled.others.iter().zip(read_ahead) {
                cache.fetched_ahead(*page, bytes, self.at);
            }
            cache.trim(self.at);
        }
        let found = found
            .into_iter()
            .map(|page| page.expect("cached or fetched"));
        Ok(found.collect())
    }

    fn read_from_segments(&self, pages: &[PageId]) -> Result<Vec<Bytes>, PageIoError> {
        let mut groups: BTreeMap<GroupIndex, Vec<usize>> = BTreeMap::new();
        let sizes = self.reading.sizes();
        for (index, page) in pages.iter().enumerate() {
            groups.entry(sizes.group_of(*page)).or_default().push(index);
        }
        let mut found = vec![Bytes::new(); pages.len()];
        for (group, indices) in groups {
            for indices in indices.chunks(PAGES_MAX) {
                let wanted: Vec<PageId> = indices.iter().map(|i| pages[*i]).collect();
                for (index, bytes) in indices.iter().zip(self.fetch(group, &wanted)?) {
                    found[*index] = bytes;
                }
            }
        }
        Ok(found)
    }
}

impl Drop for VolumeReadView {
    fn drop(&mut self) {
        self.renewing.abort();
        if self.releases {
            let finder = self.finder.clone();
            self.runtime
                .spawn(async move { finder.hold(None, &BTreeSet::new()).await });
        }
    }
}

impl PageDevice for VolumeReadView {
    fn page_bytes(&self) -> usize {
        self.reading.page_bytes()
    }

    fn pages_max(&self) -> u64 {
        crate::writer::VOLUME_BYTES_MAX / self.page_bytes() as u64
    }

    fn read(&self, page: PageId) -> Result<Bytes, PageIoError> {
        let read = self.read_pages(&[page])?.pop();
        Ok(read.expect("as many pages as were asked for"))
    }

    fn read_many(&self, pages: &[PageId]) -> Result<Vec<Bytes>, PageIoError> {
        self.read_pages(pages)
    }

    fn write(&self, _: Vec<PageWrite>, _: ConsistencyPointFlag) -> Result<Lsn, PageIoError> {
        Err(PageIoError::ReadOnly)
    }

    fn sync(&self, _: Lsn) -> Result<(), PageIoError> {
        Ok(())
    }
}
