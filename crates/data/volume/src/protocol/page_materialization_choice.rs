//! Which of a group's segments on one node keeps pages. Pure.
//!
//! Two sets of pages on one disk protect against little, and double the work. So one segment of a node, the **page holder**, has
//! pages, and the others have only their log (SIGMOD 2018, section 4.2). All of them count in quorums.
//!
//! Invariant: a segment drops a record, or its pages, only when the node's page-holding segment has coalesced at least as far.

use super::Lsn;

/// A healthy segment of one protection group on this node, and so a candidate for keeping the pages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PageStorageCandidate {
    /// The segment's copy number in its protection group.
    pub copy: u32,
    /// The LSN up to which the segment's records are coalesced into pages.
    pub base: Lsn,
    /// Whether the segment has its pages, is copying them, or keeps only its log.
    pub pages: SegmentPageCompleteness,
}

/// Whether a segment has pages. Earlier variants are preferred when choosing the one segment of a node that keeps pages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum SegmentPageCompleteness {
    /// The segment has all pages, up to its base LSN.
    Whole,
    /// The segment is copying pages from a peer.
    Filling,
    /// The segment keeps only its log, and no pages.
    Absent,
}

/// A segment's next action on its pages: build them, fetch them, or leave them to another segment on its node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SegmentPageSourceDecision {
    /// The segment applies its log records to its own pages.
    Coalesce,
    /// The segment keeps no pages. It drops the records that this other segment on its node has already applied to pages.
    RelyOn(PageStorageCandidate),
    /// The segment must copy its pages from a peer, because no segment on this node has any.
    Fetch,
    /// Wait: another segment on this node is copying the pages from a peer.
    Wait,
}

/// Decides whether the segment `own`, one of `siblings`, keeps pages on this node. It never relies on a sibling that may leave
/// the group: `stays` says whether a copy is in every membership set.
#[must_use]
pub fn decide_pages(
    own: PageStorageCandidate,
    siblings: &[PageStorageCandidate],
    stays: impl Fn(u32) -> bool,
) -> SegmentPageSourceDecision {
    let best = siblings
        .iter()
        .min_by_key(|sibling| (sibling.pages, sibling.copy));
    let page_holder = best.filter(|best| best.copy != own.copy);
    match (own.pages, page_holder) {
        (SegmentPageCompleteness::Whole, Some(page_holder))
            if stays(page_holder.copy) && page_holder.base >= own.base =>
        {
            SegmentPageSourceDecision::RelyOn(*page_holder)
        }
        (SegmentPageCompleteness::Whole, _) => SegmentPageSourceDecision::Coalesce,
        (SegmentPageCompleteness::Absent, None) => SegmentPageSourceDecision::Fetch,
        (SegmentPageCompleteness::Absent, Some(page_holder))
            if page_holder.pages == SegmentPageCompleteness::Whole =>
        {
            SegmentPageSourceDecision::RelyOn(*page_holder)
        }
        (SegmentPageCompleteness::Absent | SegmentPageCompleteness::Filling, _) => {
            SegmentPageSourceDecision::Wait
        }
    }
}

#[cfg(test)]
mod tests {
    use super::SegmentPageCompleteness::{Absent, Filling, Whole};
    use super::*;

    /// Every combination of states of three segments on one node.
    fn nodes() -> impl Iterator<Item = Vec<PageStorageCandidate>> {
        (0..6_usize.pow(3)).map(|number| {
            let sibling = |copy| {
                let digit = number / 6_usize.pow(copy) % 6;
                PageStorageCandidate {
                    copy,
                    base: Lsn(digit as u64 / 3),
                    pages: [Whole, Filling, Absent][digit % 3],
                }
            };
            (0..3).map(sibling).collect()
        })
    }

    #[test]
    fn a_node_never_gives_up_its_newest_pages() {
        for all in nodes() {
            let whole = || all.iter().filter(|own| own.pages == Whole);
            let kept = whole().filter(|own| {
                decide_pages(**own, &all, |_| true) == SegmentPageSourceDecision::Coalesce
            });
            assert_eq!(
                kept.map(|own| own.base).max(),
                whole().map(|own| own.base).max()
            );
            assert!(
                whole().all(|own| decide_pages(*own, &all, |_| false)
                    == SegmentPageSourceDecision::Coalesce)
            );
        }
    }

    #[test]
    fn one_segment_fetches_pages_when_the_node_has_none() {
        for all in nodes() {
            let fetching = all.iter().filter(|own| {
                decide_pages(**own, &all, |_| true) == SegmentPageSourceDecision::Fetch
            });
            assert_eq!(
                fetching.count(),
                usize::from(all.iter().all(|own| own.pages == Absent))
            );
        }
    }
}
