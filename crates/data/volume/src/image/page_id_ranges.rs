//! Sets of page ids, stored as contiguous ranges (runs).

use serde::{Deserialize, Serialize};

use crate::protocol::PageId;

/// A set of page ids as ascending, disjoint ranges: each range's first page and length.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PageIdRanges(pub(crate) Vec<(PageId, u64)>);

impl PageIdRanges {
    /// The number of pages.
    #[must_use]
    pub fn pages(&self) -> u64 {
        self.0.iter().map(|(_, count)| count).sum()
    }

    /// The page ranges of this set that are not in `other`.
    pub(super) fn without(&self, other: &PageIdRanges) -> Vec<(PageId, u64)> {
        let mut left = Vec::new();
        for (first, count) in &self.0 {
            let mut at = first.0;
            let end = first.0 + count;
            let skipped = other
                .0
                .partition_point(|(first, count)| first.0 + count <= at);
            for (first, count) in other.0[skipped..]
                .iter()
                .take_while(|(first, _)| first.0 < end)
            {
                if at < first.0 {
                    left.push((PageId(at), first.0 - at));
                }
                at = first.0 + count;
            }
            if at < end {
                left.push((PageId(at), end - at));
            }
        }
        left
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn runs(bits: u64) -> PageIdRanges {
        let pages: Vec<u64> = (0..7).filter(|page| bits >> page & 1 == 1).collect();
        let runs = pages.chunk_by(|page, next| page + 1 == *next);
        PageIdRanges(runs.map(|run| (PageId(run[0]), run.len() as u64)).collect())
    }

    #[test]
    fn the_difference_of_any_two_sets_of_seven_pages_is_right() {
        for one in 0..128 {
            for other in 0..128 {
                assert_eq!(runs(one).without(&runs(other)), runs(one & !other).0);
            }
        }
    }
}
