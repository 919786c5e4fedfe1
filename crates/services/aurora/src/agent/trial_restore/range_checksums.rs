//! The range of pages that one trial restore compares, with their checksums.
//!
//! Invariant: every page of the range that has no checksum is all zeros.

use std::collections::BTreeMap;
use std::ops::Range;

use xxhash_rust::xxh3::xxh3_64;

use quorate_volume::protocol::PageId;

/// The end of a range that reaches to the end of the volume.
pub(super) const END: PageId = PageId(u64::MAX);

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct PageRangeChecksums {
    pub(super) range: Range<PageId>,
    pub(super) sums: BTreeMap<PageId, u64>,
}

pub(super) fn checksum(page: &[u8]) -> u64 {
    xxh3_64(page)
}

/// The first page of the range that a trial restore compares. The volume has `pages`, of which `pages_left` lie at `next` or after
/// it.
pub(super) fn decide_first_page(
    next: PageId,
    pages: u64,
    pages_left: u64,
    pages_max: usize,
) -> PageId {
    if pages <= pages_max as u64 || pages_left == 0 {
        PageId(0)
    } else {
        next
    }
}

impl PageRangeChecksums {
    /// An empty set of checksums, for the range from this page to the end of the volume.
    pub(super) fn starting_at(first: PageId) -> PageRangeChecksums {
        PageRangeChecksums {
            range: first..END,
            sums: BTreeMap::new(),
        }
    }

    /// Ends the range of compared pages before the page `end`.
    pub(super) fn end_at(&mut self, end: PageId) {
        self.range.end = self.range.end.min(end);
        self.sums.split_off(&self.range.end);
    }

    /// Truncates the range of checksummed pages to `pages_max` pages. Returns whether it had more.
    pub(super) fn limit(&mut self, pages_max: usize) -> bool {
        if self.sums.len() <= pages_max {
            return false;
        }
        let end = self.sums.keys().nth(pages_max).copied();
        self.end_at(end.expect("there are more pages than that"));
        true
    }

    /// Whether the range is the whole volume.
    pub(super) fn is_complete(&self) -> bool {
        self.range == (PageId(0)..END)
    }

    /// The first page of the next trial restore's range.
    pub(super) fn next_page(&self) -> PageId {
        match self.range.end {
            END => PageId(0),
            end => end,
        }
    }

    /// The pages whose checksums differ between two sets for the same range, ascending.
    pub(super) fn differences(&self, other: &PageRangeChecksums) -> Vec<PageId> {
        assert_eq!(self.range, other.range, "shares of one range are compared");
        let changed = self.sums.iter();
        let changed = changed.filter(|(page, sum)| other.sums.get(page) != Some(sum));
        let surplus = other.sums.keys();
        let surplus = surplus.filter(|page| !self.sums.contains_key(page));
        let mut pages: Vec<PageId> = changed.map(|(page, _)| *page).collect();
        pages.extend(surplus);
        pages.sort_unstable();
        pages
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn share(first: u64, sums: &[(u64, u64)]) -> PageRangeChecksums {
        let sums = sums.iter().filter(|(page, _)| *page >= first);
        PageRangeChecksums {
            sums: sums.map(|(page, sum)| (PageId(*page), *sum)).collect(),
            ..PageRangeChecksums::starting_at(PageId(first))
        }
    }

    #[test]
    fn changed_missing_and_surplus_pages_differ() {
        let source = share(0, &[(1, 10), (3, 30), (4, 40)]);
        assert_eq!(source.differences(&source), []);
        let rebuilt = share(0, &[(1, 10), (2, 20), (3, 31)]);
        assert_eq!(source.differences(&rebuilt), [2, 3, 4].map(PageId));
    }

    #[test]
    fn shares_follow_each_other_without_a_gap_and_then_begin_again() {
        let volume = [(1, 1), (2, 2), (70, 3), (71, 4), (900, 5)];
        let mut next = PageId(0);
        let ranges = [(); 4].map(|()| {
            let mut share = share(next.0, &volume);
            share.limit(2);
            assert!(!share.is_complete() && share.sums.len() <= 2);
            next = share.next_page();
            (share.range.start.0, share.range.end.0)
        });
        assert_eq!(ranges, [(0, 70), (70, 900), (900, END.0), (0, 70)]);
        let mut small = share(0, &volume);
        assert!(!small.limit(5) && small.is_complete());
    }

    #[test]
    fn a_volume_that_has_shrunk_is_compared_from_its_first_page() {
        let first = |pages, left| decide_first_page(PageId(70), pages, left, 10).0;
        assert_eq!(first(11, 3), 70);
        assert_eq!(first(10, 3), 0, "it fits into one trial");
        assert_eq!(first(11, 0), 0, "it ends before the next share");
    }
}
