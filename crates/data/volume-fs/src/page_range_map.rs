//! A map between two numberings of pages, stored as contiguous ranges. Its size grows with the number of extents, not of pages.

use std::collections::BTreeMap;

use crate::page_allocator::PageRun;

#[derive(Debug, Clone, Default)]
pub(crate) struct PageRangeMap(BTreeMap<u64, PageRun>);

impl PageRangeMap {
    pub(crate) fn get(&self, page: u64) -> Option<u64> {
        let (first, to) = self.0.range(..=page).next_back()?;
        (page - first < to.len).then(|| to.start + (page - first))
    }

    /// Maps the pages from `first` on to the page range `to`. None of them may be mapped yet.
    pub(crate) fn insert(&mut self, first: u64, mut to: PageRun) {
        let after = first + to.len;
        if let Some(next) = self.0.get(&after).filter(|next| next.start == to.end()) {
            to.len += next.len;
            self.0.remove(&after);
        }
        match self.0.range_mut(..first).next_back() {
            Some((at, before)) if at + before.len == first && before.end() == to.start => {
                before.len += to.len
            }
            _ => drop(self.0.insert(first, to)),
        }
    }

    pub(crate) fn remove(&mut self, page: u64) {
        let Some((&first, &to)) = self.0.range(..=page).next_back() else {
            return;
        };
        let before = page - first;
        if before >= to.len {
            return;
        }
        self.0.remove(&first);
        let parts = [(0, before), (before + 1, to.len - before - 1)];
        for (skipped, len) in parts.into_iter().filter(|(_, len)| *len > 0) {
            self.0.insert(
                first + skipped,
                PageRun {
                    start: to.start + skipped,
                    len,
                },
            );
        }
    }

    /// The page ranges that have a mapping.
    pub(crate) fn runs(&self) -> impl Iterator<Item = PageRun> {
        self.0.iter().map(|(first, to)| PageRun {
            start: *first,
            len: to.len,
        })
    }

    /// Splits a page range at mapping boundaries. Each part comes with its first page's target, or none if it is unmapped.
    pub(crate) fn pieces(&self, run: PageRun) -> impl Iterator<Item = (PageRun, Option<u64>)> {
        let mut start = run.start;
        std::iter::from_fn(move || {
            if start >= run.end() {
                return None;
            }
            let target = self.get(start);
            let end = match target {
                Some(_) => self
                    .0
                    .range(..=start)
                    .next_back()
                    .map(|(first, to)| first + to.len),
                None => self.0.range(start..).next().map(|(first, _)| *first),
            };
            let piece = PageRun {
                start,
                len: end.unwrap_or(u64::MAX).min(run.end()) - start,
            };
            start = piece.end();
            Some((piece, target))
        })
    }

    /// Restricts this page map to the source pages that `other` also maps.
    pub(crate) fn within(&self, other: &PageRangeMap) -> PageRangeMap {
        let pieces = other.runs().flat_map(|run| self.pieces(run));
        pieces
            .filter_map(|(piece, to)| {
                Some((
                    piece.start,
                    PageRun {
                        start: to?,
                        len: piece.len,
                    },
                ))
            })
            .collect()
    }
}

impl FromIterator<(u64, PageRun)> for PageRangeMap {
    fn from_iter<I: IntoIterator<Item = (u64, PageRun)>>(runs: I) -> PageRangeMap {
        let mut map = PageRangeMap::default();
        for (first, to) in runs {
            map.insert(first, to);
        }
        map
    }
}
