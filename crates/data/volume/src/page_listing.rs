//! Queries a protection group's segments for the ids of its pages.

use std::time::Duration;

use tokio::time::Instant;

use crate::hedged_reads::{HedgedPageReader, PageReadLsns};
use crate::page_device::PageIoError;
use crate::protocol::{GroupIndex, Lsn, PageId};
use crate::segment_rpc::{
    ChangedPagesResponse, LIST, LIST_CHANGES, PageIdListingResponse, PageListRequest,
    PageListResponse,
};

/// Longest wait for one segment's answer.
const CALL_TIMEOUT: Duration = Duration::from_secs(10);
/// Pause before all segments are tried once more.
const TRY_AGAIN: Duration = Duration::from_millis(100);
/// The overall timeout for retries.
const GIVE_UP_AFTER: Duration = Duration::from_secs(60);

impl HedgedPageReader {
    /// Lists the next batch of a protection group's possibly non-zero pages, starting at `from`.
    pub(crate) async fn list(
        &self,
        group: GroupIndex,
        from: PageId,
        point: PageReadLsns,
    ) -> Result<PageIdListingResponse, PageIoError> {
        let begun = Instant::now();
        let mut why = String::from("no segment answers with the list of pages");
        while begun.elapsed() < GIVE_UP_AFTER {
            for (segment, place) in self.in_order(group, &|_| true) {
                let copy = segment.copy;
                let question = PageListRequest {
                    segment,
                    from,
                    at: point.need,
                };
                let call =
                    self.caller
                        .call(&place.node, place.address, LIST, &question, CALL_TIMEOUT);
                why = match call.await {
                    Ok(PageListResponse::Ok(listed)) => return Ok(listed),
                    Ok(PageListResponse::Err(e)) => format!("segment {}: {e}", question.segment),
                    Err(e) => e.to_string(),
                };
                self.avoid(group, copy);
            }
            tokio::time::sleep(TRY_AGAIN).await;
        }
        Err(PageIoError::Unavailable(why))
    }

    /// Lists the next batch of a protection group's pages like `list`, and also the page ranges that may have changed after the LSN
    /// `since`. Each segment is tried only once, because the caller can do without this result.
    pub(crate) async fn list_changes(
        &self,
        group: GroupIndex,
        from: PageId,
        since: Lsn,
        at: Lsn,
    ) -> Result<(PageIdListingResponse, Vec<(PageId, u64)>), PageIoError> {
        let mut why = String::from("the group has no segments");
        for (segment, place) in self.in_order(group, &|_| true) {
            let question = (PageListRequest { segment, from, at }, since);
            let call = self.caller.call(
                &place.node,
                place.address,
                LIST_CHANGES,
                &question,
                CALL_TIMEOUT,
            );
            why = match call.await {
                Ok(ChangedPagesResponse::Ok(listed)) => return Ok(listed),
                Ok(ChangedPagesResponse::Err(e)) => e.to_string(),
                Err(e) => e.to_string(),
            };
        }
        Err(PageIoError::Unavailable(why))
    }
}
