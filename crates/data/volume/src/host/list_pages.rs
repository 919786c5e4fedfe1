//! The handler that lists a segment's pages.

use std::sync::Arc;

use crate::host::hosted_segment::disk;
use crate::host::segment_host::SegmentHost;
use crate::protocol::{Lsn, PageId};
use crate::segment_rpc::{
    ChangedPagesResponse, PageIdListingResponse, PageListRequest, PageListResponse, SegmentRpcError,
};

/// Maximum pages listed in one response. They are encoded as ranges.
const PAGES_MAX: usize = 64 << 10;

impl SegmentHost {
    pub(super) async fn list(
        self: Arc<Self>,
        from: PageListRequest,
    ) -> Result<PageListResponse, String> {
        Ok(self.listed(from, None).await.map(|(listed, _)| listed))
    }

    pub(super) async fn list_changes(
        self: Arc<Self>,
        from: PageListRequest,
        since: Lsn,
    ) -> Result<ChangedPagesResponse, String> {
        Ok(self.listed(from, Some(since)).await)
    }

    async fn listed(&self, from: PageListRequest, since: Option<Lsn>) -> ChangedPagesResponse {
        let cell = self.page_holder(&from.segment)?;
        {
            let mut state = cell.lock();
            let core = state.healthy_core()?;
            if !core.reaches(from.at) {
                return Err(SegmentRpcError::Behind(core.scl()));
            }
        }
        let store = self.store.clone();
        let listing = tokio::task::spawn_blocking(move || {
            let listing = store.list_pages(&cell.id, from.from, from.at, PAGES_MAX)?;
            let changed = since.map(|since| runs_of(listing.changed_after(since)));
            let all = PageIdListingResponse {
                runs: runs_of(listing.pages()),
                next: listing.next,
            };
            Ok((all, changed.unwrap_or_default()))
        });
        let listed = listing.await.expect("listing pages does not panic");
        listed.map_err(|e| disk(&e))
    }
}

/// Groups ascending pages into contiguous runs.
fn runs_of(pages: impl IntoIterator<Item = PageId>) -> Vec<(PageId, u64)> {
    let mut runs: Vec<(PageId, u64)> = Vec::new();
    for page in pages {
        match runs.last_mut() {
            Some((first, count)) if first.0 + *count == page.0 => *count += 1,
            _ => runs.push((page, 1)),
        }
    }
    runs
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_that_follow_each_other_are_one_run() {
        let pages = [3, 4, 5, 9, 11, 12].map(PageId);
        let runs = [(PageId(3), 3), (PageId(9), 1), (PageId(11), 2)];
        assert_eq!(runs_of(pages), runs);
        assert_eq!(runs_of([]), []);
    }
}
