//! The LSNs at which a segment's pages must stay readable.

use crate::protocol::Lsn;

/// The LSNs at which a segment's pages must stay readable, because readers may still request them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LsnsToRetain {
    /// Readers may request any LSN from this one on.
    pub from: Lsn,
    /// Individual LSNs below `from` that readers may still request.
    pub points: Vec<Lsn>,
}

/// The LSNs at which a volume segment's pages can still be read.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct ReadableLsns {
    /// The segment can be read at any LSN from this one on.
    pub(super) oldest: Lsn,
    /// Individual LSNs below `oldest` that stay readable, ascending.
    pub(super) points: Vec<Lsn>,
}

impl ReadableLsns {
    /// Whether reads at this LSN are still supported.
    pub(super) fn is_read(&self, at: Lsn) -> bool {
        at >= self.oldest || self.points.binary_search(&at).is_ok()
    }

    /// Whether any reader can still see a page version that was superseded at the LSN `by`.
    pub(super) fn needs(&self, version: Lsn, by: Lsn) -> bool {
        let from = self.points.partition_point(|point| *point < version);
        by > self.oldest || self.points.get(from).is_some_and(|point| *point < by)
    }

    /// The LSN below which superseded page versions need no new garbage collection scan, because the readable LSNs there are the
    /// same as `before`. It is 0 if no individual LSN is pinned: an all-zero page then gets no index row, so no older version may
    /// remain.
    pub(super) fn unchanged_below(&self, before: &ReadableLsns) -> Lsn {
        if self.points.is_empty() {
            return Lsn(0);
        }
        let ended = before
            .points
            .iter()
            .filter(|point| !self.points.contains(point));
        ended.copied().fold(before.oldest, Lsn::min)
    }

    /// The lowest LSN at which the segment can still be read.
    pub(super) fn lowest(&self) -> Lsn {
        self.points.first().copied().unwrap_or(self.oldest)
    }

    /// Raises the oldest readable LSN to `from`. Those of `points` that were readable before stay readable.
    pub(super) fn advance(&mut self, from: Lsn, points: &[Lsn]) {
        let oldest = self.oldest.max(from);
        let below = points.iter().copied().filter(|point| *point < oldest);
        let mut kept: Vec<Lsn> = below.filter(|point| self.is_read(*point)).collect();
        kept.sort_unstable();
        kept.dedup();
        self.oldest = oldest;
        self.points = kept;
    }

    /// Makes `oldest` the lowest readable LSN, without exceptions.
    pub(super) fn begin_at(&mut self, oldest: Lsn) {
        self.oldest = oldest;
        self.points.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kept(oldest: u64, points: &[u64]) -> ReadableLsns {
        ReadableLsns {
            oldest: Lsn(oldest),
            points: points.iter().copied().map(Lsn).collect(),
        }
    }

    #[test]
    fn a_version_is_needed_by_who_reads_between_it_and_the_next_one() {
        let kept = kept(50, &[10, 30]);
        let needs = |version, by| kept.needs(Lsn(version), Lsn(by));
        assert!(needs(10, 11) && needs(9, 11) && needs(30, 40));
        assert!(!needs(8, 10) && !needs(11, 30) && !needs(31, 50));
        assert!(needs(31, 51), "50 sees it");
        assert!(kept.is_read(Lsn(10)) && !kept.is_read(Lsn(11)) && kept.is_read(Lsn(51)));
    }

    #[test]
    fn the_versions_of_a_lasting_view_are_not_looked_at_again() {
        let before = kept(50, &[10, 30]);
        assert_eq!(kept(70, &[10, 30, 60]).unchanged_below(&before), Lsn(50));
        assert_eq!(kept(70, &[10, 60]).unchanged_below(&before), Lsn(30));
        assert_eq!(kept(70, &[]).unchanged_below(&before), Lsn(0));
    }

    #[test]
    fn a_point_that_was_let_go_does_not_come_back() {
        let mut now = kept(0, &[]);
        let points = |points: &[u64]| points.iter().copied().map(Lsn).collect::<Vec<_>>();
        now.advance(Lsn(50), &points(&[30, 10, 10, 60]));
        assert_eq!(now, kept(50, &[10, 30]));
        now.advance(Lsn(70), &points(&[60, 30, 20]));
        assert_eq!(now, kept(70, &[30, 60]), "20 was not kept, 60 was");
        now.advance(Lsn(50), &points(&[30, 60]));
        assert_eq!(now, kept(70, &[30, 60]), "reads never begin earlier");
        assert_eq!(now.lowest(), Lsn(30));
        now.begin_at(Lsn(80));
        assert_eq!(now, kept(80, &[]));
    }
}
