//! Hedged page reads: one segment is asked, and another if it is slow or fails.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, RwLock};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use tokio::runtime::Handle;
use tokio::time::Instant;

use quorate_base::NodeId;
use quorate_region::transport::RpcClient;

use crate::page_device::PageIoError;
use crate::protocol::{GroupIndex, Lsn, PageId, ProtectionGroupPageCounts, SegmentId};
use crate::read_lanes::{self, LaneReadOutcome, ReadLanes};
use crate::segment_layout::{SegmentNodeAddress, VolumeSegmentLayout};
use crate::segment_rpc::{PageReadRequest, PageReadResponse, READ};

/// How long a segment may take before a second one is asked as well.
const HEDGE_AFTER: Duration = Duration::from_millis(30);
/// Extra delay for each requested page before a read is hedged. A recovery reads large chunks on busy CPUs, and each hedge would
/// double that work.
const HEDGE_PER_PAGE: Duration = Duration::from_millis(1);
/// The timeout for one segment's reply to a page read.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// The backoff after a page read has failed on every segment, before all are tried again.
const TRY_AGAIN: Duration = Duration::from_millis(100);
/// The overall timeout for a read, including retries.
const GIVE_UP_AFTER: Duration = Duration::from_secs(60);
/// Maximum pages in one read RPC.
pub(crate) const PAGES_MAX: usize = 256;

/// The LSNs at which to read a protection group's pages.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PageReadLsns {
    /// The LSN as of which pages are read.
    pub(crate) at: Lsn,
    /// The LSN of the protection group's last record at or below `at`. Pages are requested as of this LSN, from any segment that
    /// has reached it. `at` is not used, because a segment that missed the last recovery may hold truncated records between the two
    /// LSNs.
    pub(crate) need: Lsn,
}

/// The client that reads an Aurora volume's pages from its segments.
pub(crate) struct HedgedPageReader {
    pub(crate) caller: Arc<RpcClient>,
    layout: RwLock<VolumeSegmentLayout>,
    own: NodeId,
    /// Copies that failed to answer a read, each with the time until which reads prefer other copies.
    avoided: Mutex<BTreeMap<(GroupIndex, u32), Instant>>,
    lanes: ReadLanes,
}

impl HedgedPageReader {
    /// `own` is the node that reads: segments on it, then in its zone, are asked first.
    pub(crate) fn new(
        caller: Arc<RpcClient>,
        layout: VolumeSegmentLayout,
        own: NodeId,
    ) -> HedgedPageReader {
        HedgedPageReader {
            caller,
            layout: RwLock::new(layout),
            own,
            avoided: Mutex::default(),
            lanes: ReadLanes::default(),
        }
    }

    pub(crate) fn set_layout(&self, layout: VolumeSegmentLayout) {
        *self.layout.write().expect("no holder panics") = layout;
    }

    pub(crate) fn layout(&self) -> VolumeSegmentLayout {
        self.layout.read().expect("no holder panics").clone()
    }

    pub(crate) fn page_bytes(&self) -> usize {
        self.layout.read().expect("no holder panics").page_bytes as usize
    }

    pub(crate) fn sizes(&self) -> ProtectionGroupPageCounts {
        self.layout.read().expect("no holder panics").sizes()
    }

    /// Reads whole pages of one protection group. `can` selects the copies that may be read. `point` supplies the LSN, anew for
    /// each attempt. Blocks.
    pub(crate) fn pages(
        &self,
        runtime: &Handle,
        group: GroupIndex,
        pages: &[PageId],
        mut point: impl FnMut() -> Result<PageReadLsns, PageIoError>,
        can: impl Fn(u32) -> bool,
    ) -> Result<(Vec<Bytes>, Lsn), PageIoError> {
        if pages.len() * self.page_bytes() <= read_lanes::BYTES_MAX {
            let point = point()?;
            if let Some((segment, place)) = self.in_order(group, &can).into_iter().next() {
                let request = PageReadRequest {
                    segment,
                    pages: pages.to_vec(),
                    at: point.need,
                };
                match self
                    .lanes
                    .read((&self.caller, runtime), &place, &request, HEDGE_AFTER)
                {
                    LaneReadOutcome::Pages(read) => return Ok((self.whole(read)?, point.at)),
                    LaneReadOutcome::SegmentFailed => self.avoid(group, request.segment.copy),
                    LaneReadOutcome::NoLane => {}
                }
            }
        }
        runtime.block_on(self.hedged_pages(group, pages, point, can))
    }

    async fn hedged_pages(
        &self,
        group: GroupIndex,
        pages: &[PageId],
        mut point: impl FnMut() -> Result<PageReadLsns, PageIoError>,
        can: impl Fn(u32) -> bool,
    ) -> Result<(Vec<Bytes>, Lsn), PageIoError> {
        let begun = Instant::now();
        loop {
            let point = point()?;
            let copies = self.in_order(group, &can);
            match self.ask_in_turn(group, &copies, pages, point).await {
                Ok(read) => return Ok((self.whole(read)?, point.at)),
                Err(why) if begun.elapsed() > GIVE_UP_AFTER => {
                    return Err(PageIoError::Unavailable(why));
                }
                Err(why) => {
                    tracing::debug!(%group, why, "pages cannot be read yet");
                    tokio::time::sleep(TRY_AGAIN).await;
                }
            }
        }
    }

    fn whole(&self, pages: Vec<Bytes>) -> Result<Vec<Bytes>, PageIoError> {
        let size = self.page_bytes();
        let whole = |page: Bytes| {
            if page.len() == size {
                return Ok(page);
            }
            if page.len() > size {
                return Err(PageIoError::Unavailable(String::from(
                    "a segment returned a page of the wrong size",
                )));
            }
            let mut bytes = BytesMut::from(&page[..]);
            bytes.resize(size, 0);
            Ok(bytes.freeze())
        };
        pages.into_iter().map(whole).collect()
    }

    /// The copies that may serve a read, in order of preference: nearest first, and recently failed ones last.
    pub(crate) fn in_order(
        &self,
        group: GroupIndex,
        can: &impl Fn(u32) -> bool,
    ) -> Vec<(SegmentId, SegmentNodeAddress)> {
        let layout = self.layout.read().expect("no holder panics");
        let avoided = self.avoided.lock().expect("no holder panics");
        let Some(places) = layout.groups.get(&group).map(|group| &group.places) else {
            return Vec::new();
        };
        let now = Instant::now();
        let mut copies: Vec<_> = places.iter().filter(|(copy, _)| can(**copy)).collect();
        copies.sort_by_key(|(copy, place)| {
            let failed = avoided
                .get(&(group, **copy))
                .is_some_and(|until| *until > now);
            let far = place.node != self.own;
            let other_zone = place.node.zone() != self.own.zone();
            (failed, far, other_zone)
        });
        let segment = |copy: u32| SegmentId {
            volume: layout.volume.clone(),
            group,
            copy,
        };
        copies
            .into_iter()
            .map(|(copy, place)| (segment(*copy), place.clone()))
            .collect()
    }

    async fn ask_in_turn(
        &self,
        group: GroupIndex,
        copies: &[(SegmentId, SegmentNodeAddress)],
        pages: &[PageId],
        point: PageReadLsns,
    ) -> Result<Vec<Bytes>, String> {
        let mut why = String::from("no segment has everything that was written");
        let patience = HEDGE_AFTER + HEDGE_PER_PAGE * pages.len().min(PAGES_MAX) as u32;
        let mut rest = copies.iter();
        let mut calls = tokio::task::JoinSet::new();
        let mut next = rest.next();
        loop {
            if let Some((segment, place)) = next.take() {
                calls.spawn(self.ask(segment, place, pages, point));
            }
            if calls.is_empty() {
                return Err(why);
            }
            let answer = tokio::time::timeout(patience, calls.join_next());
            match answer.await {
                Ok(Some(Ok((_, Ok(read))))) => return Ok(read),
                Ok(Some(Ok((copy, Err(e))))) => {
                    self.avoid(group, copy);
                    why = e;
                    next = rest.next();
                }
                Ok(Some(Err(_)) | None) => next = rest.next(),
                Err(_) => next = rest.next(),
            }
        }
    }

    fn ask(
        &self,
        segment: &SegmentId,
        place: &SegmentNodeAddress,
        pages: &[PageId],
        point: PageReadLsns,
    ) -> impl Future<Output = (u32, Result<Vec<Bytes>, String>)> + Send + 'static {
        let caller = self.caller.clone();
        let place = place.clone();
        let copy = segment.copy;
        let question = PageReadRequest {
            segment: segment.clone(),
            pages: pages.to_vec(),
            at: point.need,
        };
        async move {
            let call = caller.call(&place.node, place.address, READ, &question, CALL_TIMEOUT);
            let answer: Result<Vec<Bytes>, String> = match call.await {
                Ok(PageReadResponse::Ok(read)) if read.len() == question.pages.len() => Ok(read),
                Ok(PageReadResponse::Ok(_)) => {
                    Err(String::from("a segment returned the wrong pages"))
                }
                Ok(PageReadResponse::Err(e)) => Err(format!("segment {}: {e}", question.segment)),
                Err(e) => Err(e.to_string()),
            };
            (copy, answer)
        }
    }

    pub(crate) fn avoid(&self, group: GroupIndex, copy: u32) {
        let mut avoided = self.avoided.lock().expect("no holder panics");
        avoided.insert((group, copy), Instant::now() + Duration::from_secs(1));
    }
}
