//! Coalesces records into pages in the background, and scrubs pages for corruption.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate_base::BoxedFuture;

use crate::host::hosted_segment::HostedSegment;
use crate::host::segment_host::SegmentHost;
use crate::protocol::{
    ChangesToPersist, Lsn, PageId, SegmentId, SegmentPageSourceDecision, VolumeId,
};
use crate::store::{LsnsToRetain, SegmentStoreError};

/// Interval between polls for records to coalesce.
const POLL_EVERY: Duration = Duration::from_secs(1);
/// Bytes of a segment's records that trigger coalescing.
const COALESCE_BYTES: u64 = 16 << 20;
/// The number of background loop ticks after which a segment's records are coalesced into pages, however few they are.
const POLLS_UNTIL_ALL: u64 = 60;
/// The offset between the coalescing schedules of a protection group's copies, in ticks of the background loop.
const TURNS_APART: u64 = 10;
/// Pages scrubbed for corruption in each poll.
const SCRUBBED_PAGES: usize = 64;
/// Minimum time budget for reclaiming space in each poll.
const RECLAIM_FOR: Duration = Duration::from_millis(250);
/// Pages per poll that a segment merges from a clone layer that is no longer shared: some MiB a second.
const FOLDED_PAGES: usize = 1_024;

/// A segment's offset in the coalescing schedule, in polls. It staggers nodes that were started together.
fn schedule_offset(segment: &SegmentId) -> u64 {
    (u64::from(segment.copy) * TURNS_APART + u64::from(segment.group.0)) % POLLS_UNTIL_ALL
}

impl SegmentHost {
    /// Runs the endless background loop that applies log records to pages, and scrubs pages for corruption.
    pub fn run_upkeep(self: Arc<Self>) -> BoxedFuture<'static, ()> {
        Box::pin(async move {
            let mut polls = 0_u64;
            let mut scrubbed: Option<(usize, PageId)> = None;
            let mut folded = BTreeMap::new();
            loop {
                tokio::time::sleep(POLL_EVERY).await;
                polls += 1;
                let begun = Instant::now();
                for cell in self.cells() {
                    let usage = self.store.usage(&cell.id);
                    let waiting = usage.map_or(0, |usage| usage.waiting_bytes);
                    let is_turn =
                        (polls + schedule_offset(&cell.id)).is_multiple_of(POLLS_UNTIL_ALL);
                    let is_due = waiting >= COALESCE_BYTES || is_turn;
                    let relies = matches!(
                        self.pages_duty(&cell.id),
                        SegmentPageSourceDecision::RelyOn(_)
                    );
                    if is_due || relies {
                        self.coalesce(&cell).await;
                    }
                }
                // Reclaim space for as long as coalescing took: under heavy load, obsolete pages pile up as fast as records are
                // coalesced.
                self.reclaim(RECLAIM_FOR.max(begun.elapsed())).await;
                scrubbed = self.scrub(scrubbed).await;
                folded = self.fold(folded).await;
            }
        })
    }

    /// Applies all eligible log records to their pages immediately.
    pub async fn coalesce_now(&self) {
        let _hurry = self.store.suspend_throttling();
        for cell in self.cells() {
            self.coalesce(&cell).await;
        }
    }

    /// Reclaims the disk space of old log files, dropped segments and obsolete page versions.
    async fn reclaim(&self, time: Duration) {
        let store = self.store.clone();
        let reclaimed = tokio::task::spawn_blocking(move || {
            let begun = Instant::now();
            while store.reclaim()? && begun.elapsed() < time {}
            store.truncate_log()
        });
        if let Err(e) = reclaimed.await.expect("reclaiming does not panic") {
            tracing::error!(error = %e, "the space of segments cannot be reclaimed");
        }
    }

    pub(super) async fn coalesce(&self, cell: &Arc<HostedSegment>) {
        if cell.lock().pulling && cell.rebasing.try_lock().is_err() {
            // Skip a segment that is being rebuilt. Waiting for its lock could hold up the other segments for minutes.
            return;
        }
        let _rebasing = cell.rebasing.lock().await;
        match self.pages_duty(&cell.id) {
            SegmentPageSourceDecision::Coalesce => self.coalesce_own(cell).await,
            SegmentPageSourceDecision::RelyOn(page_holder) => {
                if let Err(e) = self.rely_on(cell, page_holder).await {
                    tracing::error!(segment = %cell.id, error = %e, "records that are in pages could not be dropped");
                }
            }
            SegmentPageSourceDecision::Fetch | SegmentPageSourceDecision::Wait => {}
        }
    }

    async fn coalesce_own(&self, cell: &Arc<HostedSegment>) {
        let (up_to, points, handed) = {
            let mut state = cell.lock();
            if state.is_pinned() {
                return;
            }
            let vdl = state.core.complete().vdl;
            let records_from = self.holds.records_from(&cell.id.volume);
            let up_to = state.core.coalescible(records_from.unwrap_or(vdl).min(vdl));
            let points = self.holds.points(&cell.id.volume);
            // Old page versions must be dropped when their read views end, even if no new records arrive.
            let is_held = |point: &Lsn| points.contains(point);
            if up_to <= state.core.base() && state.kept_for.iter().all(is_held) {
                return;
            }
            state.kept_for = points
                .iter()
                .copied()
                .filter(|point| *point < up_to)
                .collect();
            // Persist the state first: after a crash, the pages' base LSN must not be above the stored VDL.
            let stored = ChangesToPersist {
                state: true,
                ..ChangesToPersist::default()
            };
            if let Err(e) = cell.persist_changes(&mut state, &self.store, &stored, &[]) {
                return tracing::error!(segment = %cell.id, error = %e, "records could not be coalesced into pages");
            }
            (up_to, points, state.handed)
        };
        if let Err(e) = self.store.synced(handed).await {
            return tracing::error!(segment = %cell.id, error = %e, "records could not be coalesced into pages");
        }
        let store = self.store.clone();
        let segment = cell.id.clone();
        let keep = LsnsToRetain {
            from: up_to,
            points,
        };
        let done = tokio::task::spawn_blocking(move || store.coalesce(&segment, up_to, &keep));
        match done.await.expect("coalescing does not panic") {
            Ok(base) => cell.lock().core.rebase(base),
            Err(SegmentStoreError::BadPage { page, version, .. }) => {
                if let Err(e) = self.repair_page(cell, page, version).await {
                    tracing::error!(segment = %cell.id, error = %e, "a page cannot be repaired");
                }
            }
            Err(e) => {
                tracing::error!(segment = %cell.id, error = %e, "records could not be coalesced into pages")
            }
        }
    }

    /// Merges some pages from clone layers that are no longer shared into their segments. Returns where to resume in each
    /// segment.
    async fn fold(&self, from: BTreeMap<SegmentId, PageId>) -> BTreeMap<SegmentId, PageId> {
        let mut next = BTreeMap::new();
        let foldable = self.store.foldable();
        for cell in self
            .cells()
            .into_iter()
            .filter(|cell| foldable.contains(&cell.id))
        {
            let page = from.get(&cell.id).copied().unwrap_or_default();
            let store = self.store.clone();
            let segment = cell.id.clone();
            let folding =
                tokio::task::spawn_blocking(move || store.fold(&segment, page, FOLDED_PAGES));
            match folding.await.expect("folding does not panic") {
                Ok(Some(page)) => drop(next.insert(cell.id.clone(), page)),
                Ok(None) => {}
                Err(SegmentStoreError::BadPage { page, version, .. }) => {
                    if let Err(e) = self.repair_page(&cell, page, version).await {
                        tracing::error!(segment = %cell.id, error = %e, "a page cannot be repaired");
                    }
                }
                Err(e) => {
                    tracing::error!(segment = %cell.id, error = %e, "shared pages cannot be reclaimed");
                }
            }
        }
        next
    }

    /// Scrubs some pages, and repairs corrupt ones. Returns where to resume.
    async fn scrub(&self, from: Option<(usize, PageId)>) -> Option<(usize, PageId)> {
        let cells = self.cells();
        let (index, page) = from.unwrap_or((0, PageId(0)));
        let cell = cells.get(index)?;
        let scrubbed = self.scrub_part(cell, page).await;
        let next = scrubbed.inspect_err(
            |error| tracing::error!(segment = %cell.id, %error, "pages cannot be checked"),
        );
        Some(
            next.ok()
                .and_then(|(_, next)| next)
                .map_or((index + 1, PageId(0)), |next| (index, next)),
        )
    }

    /// Scrubs all of a volume's pages on this node now. Returns the number of corrupt ones, which it has tried to repair.
    ///
    /// # Errors
    /// When the store has stopped, or a segment is dropped meanwhile.
    pub async fn scrub_volume(&self, volume: &VolumeId) -> Result<usize, SegmentStoreError> {
        let mut found = 0;
        for cell in self.cells().iter().filter(|cell| cell.id.volume == *volume) {
            let mut next = Some(PageId(0));
            while let Some(page) = next {
                let bad;
                (bad, next) = self.scrub_part(cell, page).await?;
                found += bad;
            }
        }
        Ok(found)
    }

    async fn scrub_part(
        &self,
        cell: &Arc<HostedSegment>,
        from: PageId,
    ) -> Result<(usize, Option<PageId>), SegmentStoreError> {
        let (store, segment) = (self.store.clone(), cell.id.clone());
        let polled =
            tokio::task::spawn_blocking(move || store.scrub(&segment, from, SCRUBBED_PAGES));
        let (bad, next) = polled.await.expect("scrubbing does not panic")?;
        for &(page, version) in &bad {
            if let Err(e) = self.repair_page(cell, page, version).await {
                tracing::error!(segment = %cell.id, error = %e, "a page cannot be repaired");
            }
        }
        Ok((bad.len(), next))
    }
}
