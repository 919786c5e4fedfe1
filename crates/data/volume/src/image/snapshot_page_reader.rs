//! Lists and reads all pages of a volume snapshot (view).

use std::sync::Arc;

use bytes::Bytes;

use crate::image::PageIdRanges;
use crate::page_device::{PageDevice, PageIoError};
use crate::protocol::{Lsn, PageId};
use crate::read_view::VolumeReadView;

/// Pages that are read at once.
const PAGES_AT_ONCE: u64 = 256;

/// Reads the pages of a volume snapshot (view) sequentially. All calls block.
pub struct SnapshotPageReader {
    view: Arc<VolumeReadView>,
    /// The page ranges that remain to be read, in reverse order.
    runs: Vec<(PageId, u64)>,
    pages: u64,
    pages_read: u64,
    listed: PageIdRanges,
    /// Whether this copy is incremental. It then includes all-zero pages, which must overwrite an earlier copy's.
    is_incremental: bool,
}

impl SnapshotPageReader {
    /// Starts a full copy of a volume snapshot, by listing its pages.
    ///
    /// # Errors
    /// When the segments of some protection group do not answer.
    pub fn new(view: Arc<VolumeReadView>) -> Result<SnapshotPageReader, PageIoError> {
        let mut runs = Vec::new();
        for group in view.groups() {
            let mut from = PageId(0);
            loop {
                let listed = view.list(group, from)?;
                runs.extend(listed.runs);
                match listed.next {
                    Some(next) => from = next,
                    None => break,
                }
            }
        }
        Ok(SnapshotPageReader::of_runs(
            view,
            runs.clone(),
            PageIdRanges(runs),
            false,
        ))
    }

    /// Starts an incremental copy: only the pages that may differ from an earlier copy, taken at `since` with the pages `listed`.
    ///
    /// # Errors
    /// When no segment of some protection group can list its changed pages.
    pub fn changed(
        view: Arc<VolumeReadView>,
        since: Lsn,
        listed: &PageIdRanges,
    ) -> Result<SnapshotPageReader, PageIoError> {
        let (all, PageIdRanges(mut runs)) = view.list_changes(since)?;
        runs.extend(listed.without(&all));
        runs.sort_unstable();
        Ok(SnapshotPageReader::of_runs(view, runs, all, true))
    }

    fn of_runs(
        view: Arc<VolumeReadView>,
        mut runs: Vec<(PageId, u64)>,
        listed: PageIdRanges,
        is_incremental: bool,
    ) -> SnapshotPageReader {
        let pages = runs.iter().map(|(_, count)| count).sum();
        runs.reverse();
        SnapshotPageReader {
            view,
            runs,
            pages,
            pages_read: 0,
            listed,
            is_incremental,
        }
    }

    /// The ranges of all pages that may be non-zero in the volume snapshot that is being copied.
    #[must_use]
    pub fn listed(&self) -> &PageIdRanges {
        &self.listed
    }

    /// The number of pages listed when the copy began. Some may turn out to be all zeros.
    #[must_use]
    pub fn pages(&self) -> u64 {
        self.pages
    }

    /// The number of pages read so far.
    #[must_use]
    pub fn pages_read(&self) -> u64 {
        self.pages_read
    }

    /// How many of the unread pages lie at `page` or after it.
    #[must_use]
    pub fn pages_from(&self, page: PageId) -> u64 {
        let runs = self.runs.iter().filter_map(|run| run_from(*run, page));
        runs.map(|(_, count)| count).sum()
    }

    /// Makes this copy of a volume skip the unread pages before `page`.
    pub fn skip_to(&mut self, page: PageId) {
        let runs = self.runs.iter().filter_map(|run| run_from(*run, page));
        self.runs = runs.collect();
    }

    /// Reads the next batch of pages, ascending and at full length; none at the end. A full copy omits all-zero pages.
    ///
    /// # Errors
    /// When they cannot be read.
    pub fn next_pages(&mut self) -> Result<Option<Vec<(PageId, Bytes)>>, PageIoError> {
        let mut wanted = Vec::new();
        while let Some((first, count)) = self.runs.pop() {
            let free = PAGES_AT_ONCE - wanted.len() as u64;
            let taken = count.min(free);
            wanted.extend((first.0..first.0 + taken).map(PageId));
            if taken < count {
                self.runs.push((PageId(first.0 + taken), count - taken));
            }
            if taken == free {
                break;
            }
        }
        if wanted.is_empty() {
            return Ok(None);
        }
        let read = self.view.read_many(&wanted)?;
        self.pages_read += wanted.len() as u64;
        let pages = wanted.into_iter().zip(read);
        let pages =
            pages.filter(|(_, bytes)| self.is_incremental || bytes.iter().any(|byte| *byte != 0));
        Ok(Some(pages.collect()))
    }
}

/// The part of a contiguous page range from `page` on.
fn run_from((first, count): (PageId, u64), page: PageId) -> Option<(PageId, u64)> {
    let start = first.max(page);
    let end = first.0 + count;
    (start.0 < end).then(|| (start, end - start.0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_is_cut_at_a_page() {
        let from = |page| run_from((PageId(10), 3), PageId(page)).map(|(first, n)| (first.0, n));
        let cut = [Some((10, 3)), Some((10, 3)), Some((12, 1)), None];
        assert_eq!([0, 10, 12, 13].map(from), cut);
    }
}
