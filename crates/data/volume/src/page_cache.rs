//! The page cache: a writer's pages that segments may not have yet, and as many others as fit.
//!
//! Invariants
//! - A page whose last record is above the durable LSN (VDL) stays cached: no segment may be able to serve it.
//! - Other pages are evicted by the CLOCK algorithm. A prefetched page counts as used only once it is requested.
//! - A fetched page is cached only if no newer version can have been written and evicted during the fetch.

use std::collections::{HashMap, VecDeque};

use bytes::Bytes;

use crate::protocol::{Lsn, PageId};

/// The number of cached pages that one eviction pass examines, plus two for each page above the cache's capacity. The bound keeps
/// pages that cannot be evicted from prolonging a pass.
const POLLS_MAX: usize = 64;

struct CachedPage {
    bytes: Bytes,
    lsn: Lsn,
    used: bool,
    /// Whether the page was prefetched and not yet requested.
    ahead: bool,
}

/// A page found in the page cache.
pub(crate) struct CacheHit {
    pub(crate) bytes: Bytes,
    /// Whether this is the first request for a prefetched page.
    pub(crate) first: bool,
}

/// The in-memory cache of a volume's pages.
pub(crate) struct WriterPageCache {
    pages: HashMap<PageId, CachedPage>,
    clock: VecDeque<PageId>,
    pages_max: usize,
    /// The highest LSN of any evicted page.
    gone: Lsn,
}

impl WriterPageCache {
    pub(crate) fn new(pages_max: usize) -> WriterPageCache {
        WriterPageCache {
            pages: HashMap::new(),
            clock: VecDeque::new(),
            pages_max,
            gone: Lsn(0),
        }
    }

    pub(crate) fn get(&mut self, page: PageId) -> Option<Bytes> {
        Some(self.find(page)?.bytes)
    }

    pub(crate) fn find(&mut self, page: PageId) -> Option<CacheHit> {
        let cached = self.pages.get_mut(&page)?;
        cached.used = true;
        Some(CacheHit {
            bytes: cached.bytes.clone(),
            first: std::mem::take(&mut cached.ahead),
        })
    }

    /// Whether a page is cached. This does not mark it as recently used.
    pub(crate) fn has(&self, page: PageId) -> bool {
        self.pages.contains_key(&page)
    }

    /// Caches a page's content after the log record at this LSN was applied to it.
    pub(crate) fn written(&mut self, page: PageId, bytes: Bytes, lsn: Lsn) {
        self.put(page, bytes, lsn, false);
    }

    /// Caches a page that a segment served as of `at`. False if a newer version may have been evicted since: fetch it again
    /// before building on it. A cached version is at least as new.
    pub(crate) fn fetched(&mut self, page: PageId, bytes: Bytes, at: Lsn) -> bool {
        if self.gone > at {
            return false;
        }
        if !self.has(page) {
            self.put(page, bytes, Lsn(0), false);
        }
        true
    }

    /// Caches a prefetched page, like [`WriterPageCache::fetched`].
    pub(crate) fn fetched_ahead(&mut self, page: PageId, bytes: Bytes, at: Lsn) {
        if self.gone <= at && !self.has(page) {
            self.put(page, bytes, Lsn(0), true);
        }
    }

    fn put(&mut self, page: PageId, bytes: Bytes, lsn: Lsn, ahead: bool) {
        let cached = CachedPage {
            bytes,
            lsn,
            used: !ahead,
            ahead,
        };
        if self.pages.insert(page, cached).is_none() {
            self.clock.push_back(page);
        }
    }

    /// Evicts pages until the cache fits its capacity, except those changed above the durable LSN (VDL).
    pub(crate) fn trim(&mut self, vdl: Lsn) {
        let excess = self.pages.len().saturating_sub(self.pages_max);
        let mut polls = POLLS_MAX + 2 * excess;
        while self.pages.len() > self.pages_max && polls > 0 {
            polls -= 1;
            let Some(page) = self.clock.pop_front() else {
                return;
            };
            let Some(cached) = self.pages.get_mut(&page) else {
                continue;
            };
            if cached.lsn > vdl || std::mem::take(&mut cached.used) {
                self.clock.push_back(page);
            } else {
                self.gone = self.gone.max(cached.lsn);
                self.pages.remove(&page);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_above_vdl_stay_and_others_go_when_they_are_not_used() {
        let mut cache = WriterPageCache::new(2);
        let page = |n: u8| Bytes::from(vec![n]);
        cache.written(PageId(1), page(1), Lsn(10));
        assert!(cache.fetched(PageId(2), page(2), Lsn(9)));
        assert!(cache.fetched(PageId(3), page(3), Lsn(9)));
        cache.trim(Lsn(9));
        assert_eq!(cache.get(PageId(1)), Some(page(1)));
        assert_eq!(cache.pages.len(), 2);
        cache.fetched(PageId(1), page(9), Lsn(9));
        assert_eq!(cache.get(PageId(1)), Some(page(1)), "the record's is newer");
        cache.fetched(PageId(4), page(4), Lsn(9));
        cache.trim(Lsn(10));
        assert_eq!(cache.pages.len(), 2);
    }

    #[test]
    fn what_was_read_ahead_goes_before_what_was_asked_for() {
        let mut cache = WriterPageCache::new(2);
        let page = |n: u8| Bytes::from(vec![n]);
        cache.fetched_ahead(PageId(1), page(1), Lsn(9));
        cache.fetched_ahead(PageId(2), page(2), Lsn(9));
        assert!(cache.find(PageId(1)).unwrap().first);
        assert!(!cache.find(PageId(1)).unwrap().first);
        cache.fetched(PageId(3), page(3), Lsn(9));
        cache.trim(Lsn(9));
        assert!(cache.has(PageId(1)) && !cache.has(PageId(2)) && cache.has(PageId(3)));
    }

    #[test]
    fn what_was_read_ahead_is_never_older_than_what_was_written() {
        let mut cache = WriterPageCache::new(0);
        cache.written(PageId(1), Bytes::from_static(b"new"), Lsn(10));
        cache.fetched_ahead(PageId(1), Bytes::from_static(b"old"), Lsn(9));
        assert_eq!(cache.get(PageId(1)), Some(Bytes::from_static(b"new")));
        // The page is evicted, and then a stale read of it completes.
        cache.trim(Lsn(10));
        cache.trim(Lsn(10));
        assert!(!cache.has(PageId(1)));
        cache.fetched_ahead(PageId(1), Bytes::from_static(b"old"), Lsn(9));
        assert!(!cache.has(PageId(1)));
        cache.fetched_ahead(PageId(1), Bytes::from_static(b"new"), Lsn(10));
        assert!(cache.has(PageId(1)));
    }

    #[test]
    fn many_pages_that_were_fetched_at_once_go_at_once() {
        let mut cache = WriterPageCache::new(10);
        for page in 0..1_000 {
            cache.fetched(PageId(page), Bytes::from_static(b"x"), Lsn(9));
        }
        cache.trim(Lsn(9));
        assert_eq!(cache.pages.len(), 10);
        assert_eq!(cache.clock.len(), 10);
    }

    #[test]
    fn a_page_fetched_before_a_newer_one_was_let_go_is_not_kept() {
        let mut cache = WriterPageCache::new(0);
        cache.written(PageId(1), Bytes::from_static(b"new"), Lsn(10));
        cache.trim(Lsn(10));
        assert_eq!(cache.get(PageId(1)), None);
        assert!(!cache.fetched(PageId(1), Bytes::from_static(b"old"), Lsn(9)));
        assert!(cache.fetched(PageId(1), Bytes::from_static(b"new"), Lsn(10)));
    }
}
