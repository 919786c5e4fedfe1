//! Read-ahead: a cache miss also fetches the surrounding chunk of pages, in the same RPC.
//!
//! An engine that replays its log requests pages one by one, in no order, and sooner or later most of their neighbours. An RPC's
//! overhead equals the cost of a few pages. Random reads of a volume larger than memory gain nothing, so prefetching spends
//! **credit**, which cache misses and hits on prefetched pages earn. In the long run, at most one page is prefetched in vain for
//! every four misses.
//!
//! Invariant: each chunk has at most one RPC in flight. A reader that misses another page of it waits, and checks the cache
//! again.

use std::collections::HashSet;
use std::ops::Range;
use std::sync::{Condvar, Mutex, MutexGuard};

use bytes::Bytes;

use crate::page_cache::WriterPageCache;
use crate::protocol::{PageId, ProtectionGroupPageCounts};

/// Pages in one read-ahead chunk. It matches the contiguous runs that growing files get.
const CHUNK_PAGES: u64 = 64;
/// The credit that prefetching one page takes.
const PAGE_COSTS: u64 = 4;
/// The initial and maximum read-ahead credit.
const CREDIT_MAX: u64 = 64 * CHUNK_PAGES * PAGE_COSTS;
/// Read-ahead credit earned when a prefetched page is requested.
const USED_EARNS: u64 = 2 * PAGE_COSTS;
/// Read-ahead credit earned by a cache miss while credit is too low.
const MISSED_EARNS: u64 = 1;

/// The read-ahead state: the credit, and the chunks in flight.
pub(crate) struct ReadAhead {
    state: Mutex<ReadAheadState>,
    over: Condvar,
}

struct ReadAheadState {
    credit: u64,
    /// The chunks of pages that read-ahead is currently fetching.
    under_way: HashSet<u64>,
}

/// The result of a page cache lookup.
pub(crate) struct PageCacheLookupResult<'a> {
    /// Each requested page's bytes, if the page is cached.
    pub(crate) found: Vec<Option<Bytes>>,
    /// The indices of the requested pages that are not cached.
    pub(crate) missing: Vec<usize>,
    /// Further pages to prefetch, all from the protection group of the last missing page.
    pub(crate) others: Vec<PageId>,
    /// A guard that marks the read-ahead chunk as being fetched. Drop it once the pages in `others` are cached, to wake the waiting
    /// readers.
    _under_way: Option<ReadAheadFetchGuard<'a>>,
}

/// A reader's action after a cache miss.
enum ReadAheadMissAction<'a> {
    /// Prefetch the missing page's whole chunk, and drop this guard once its pages are cached.
    Ahead(ReadAheadFetchGuard<'a>),
    /// Fetch only the pages that missed the cache, without read-ahead.
    Alone,
    /// Check the cache again: another reader has fetched the chunk meanwhile.
    PollAgain,
}

/// A guard that marks a read-ahead chunk of pages as being fetched.
struct ReadAheadFetchGuard<'a> {
    of: &'a ReadAhead,
    chunk: u64,
}

impl Default for ReadAhead {
    fn default() -> ReadAhead {
        ReadAhead {
            state: Mutex::new(ReadAheadState {
                credit: CREDIT_MAX,
                under_way: HashSet::new(),
            }),
            over: Condvar::new(),
        }
    }
}

impl ReadAhead {
    /// Looks up pages in the cache, and decides what to fetch. Blocks while another reader fetches the missing pages. `memory`
    /// passes the cache to its callback.
    pub(crate) fn poll(
        &self,
        pages: &[PageId],
        sizes: ProtectionGroupPageCounts,
        memory: impl Fn(&mut dyn FnMut(&mut WriterPageCache)),
    ) -> PageCacheLookupResult<'_> {
        let mut found = vec![None; pages.len()];
        let mut waited = false;
        loop {
            let mut first = 0;
            let mut missing = Vec::new();
            let mut others = Vec::new();
            memory(&mut |cache| {
                for (index, page) in pages.iter().enumerate() {
                    match cache.find(*page) {
                        Some(hit) => {
                            first += u64::from(hit.first);
                            found[index] = Some(hit.bytes);
                        }
                        None if found[index].is_none() => missing.push(index),
                        None => {}
                    }
                }
                let is_other = |page: &PageId| !cache.has(*page) && !pages.contains(page);
                if let Some(last) = missing.last()
                    && (missing.len() as u64) < CHUNK_PAGES
                {
                    let chunk = ReadAhead::chunk(pages[*last], sizes);
                    others = chunk.map(PageId).filter(is_other).collect();
                }
            });
            self.used(first);
            let turn = match missing.last() {
                Some(last) if !others.is_empty() => {
                    self.decide_fetch(pages[*last], others.len() as u64, waited)
                }
                _ => ReadAheadMissAction::Alone,
            };
            let (others, under_way) = match turn {
                ReadAheadMissAction::PollAgain => {
                    waited = true;
                    continue;
                }
                ReadAheadMissAction::Ahead(under_way) => (others, Some(under_way)),
                ReadAheadMissAction::Alone => (Vec::new(), None),
            };
            return PageCacheLookupResult {
                found,
                missing,
                others,
                _under_way: under_way,
            };
        }
    }

    /// The page range of the read-ahead chunk that contains `page`. It ends with the protection group, as an RPC reads only one
    /// group.
    fn chunk(page: PageId, sizes: ProtectionGroupPageCounts) -> Range<u64> {
        let first = page.0 - page.0 % CHUNK_PAGES;
        let group = sizes.pages_of(sizes.group_of(page));
        first.max(group.start)..(first + CHUNK_PAGES).min(group.end)
    }

    /// Decides how to fetch a missing page whose chunk lacks this many others. Blocks once if another reader is fetching the
    /// chunk; afterwards `waited` is true.
    fn decide_fetch(&self, page: PageId, others: u64, waited: bool) -> ReadAheadMissAction<'_> {
        let chunk = page.0 / CHUNK_PAGES;
        let mut state = self.lock();
        if state.under_way.contains(&chunk) {
            if waited {
                return ReadAheadMissAction::Alone;
            }
            while state.under_way.contains(&chunk) {
                state = self.over.wait(state).expect("no holder panics");
            }
            return ReadAheadMissAction::PollAgain;
        }
        if state.credit < others * PAGE_COSTS {
            state.earn(MISSED_EARNS);
            return ReadAheadMissAction::Alone;
        }
        state.credit -= others * PAGE_COSTS;
        state.under_way.insert(chunk);
        ReadAheadMissAction::Ahead(ReadAheadFetchGuard { of: self, chunk })
    }

    /// Earns read-ahead credit for this many prefetched pages that were then requested.
    fn used(&self, pages: u64) {
        if pages > 0 {
            self.lock().earn(USED_EARNS * pages);
        }
    }

    fn lock(&self) -> MutexGuard<'_, ReadAheadState> {
        self.state.lock().expect("no holder panics")
    }
}

impl ReadAheadState {
    fn earn(&mut self, credit: u64) {
        self.credit = (self.credit + credit).min(CREDIT_MAX);
    }
}

impl Drop for ReadAheadFetchGuard<'_> {
    fn drop(&mut self) {
        self.of.lock().under_way.remove(&self.chunk);
        self.of.over.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Simulates a cache miss in each read-ahead chunk, then hits on `of_each` of its prefetched pages. Returns the pages
    /// prefetched.
    fn miss(ahead: &ReadAhead, chunks: Range<u64>, of_each: u64) -> u64 {
        let mut pages = 0;
        for chunk in chunks {
            let page = PageId(chunk * CHUNK_PAGES);
            if let ReadAheadMissAction::Ahead(_) = ahead.decide_fetch(page, CHUNK_PAGES - 1, false)
            {
                pages += CHUNK_PAGES - 1;
                ahead.used(of_each);
            }
        }
        pages
    }

    #[test]
    fn random_reads_pay_for_a_quarter_of_a_page_each_at_most() {
        let ahead = ReadAhead::default();
        let misses = 100_000;
        let read = miss(&ahead, 0..misses, 0);
        assert!(4 * read <= misses + CREDIT_MAX, "{read}");
    }

    #[test]
    fn every_chunk_is_read_while_half_of_it_is_of_use() {
        let ahead = ReadAhead::default();
        let read = miss(&ahead, 0..10_000, CHUNK_PAGES / 2);
        assert_eq!(read, 10_000 * (CHUNK_PAGES - 1));
    }

    #[test]
    fn reads_that_become_dense_again_are_noticed() {
        let ahead = ReadAhead::default();
        miss(&ahead, 0..10_000, 0);
        let read = miss(&ahead, 0..1_000, CHUNK_PAGES / 2);
        assert!(read > 700 * (CHUNK_PAGES - 1), "{read}");
    }

    #[test]
    fn a_chunk_ends_with_its_group() {
        assert_eq!(
            ReadAhead::chunk(PageId(70), ProtectionGroupPageCounts::even(1 << 20)),
            64..128
        );
        assert_eq!(
            ReadAhead::chunk(PageId(99), ProtectionGroupPageCounts::even(100)),
            64..100
        );
        assert_eq!(
            ReadAhead::chunk(PageId(101), ProtectionGroupPageCounts::even(100)),
            100..128
        );
    }

    #[test]
    fn who_misses_a_page_that_is_on_its_way_waits_for_it() {
        let ahead = ReadAhead::default();
        let ReadAheadMissAction::Ahead(first) = ahead.decide_fetch(PageId(1), 63, false) else {
            panic!("there is credit");
        };
        assert!(matches!(
            ahead.decide_fetch(PageId(2), 63, true),
            ReadAheadMissAction::Alone
        ));
        assert!(matches!(
            ahead.decide_fetch(PageId(64), 63, false),
            ReadAheadMissAction::Ahead(_)
        ));
        std::thread::scope(|scope| {
            let second = scope.spawn(|| ahead.decide_fetch(PageId(2), 63, false));
            drop(first);
            let turn = second.join().unwrap();
            // The second reader may have arrived after the first reader's fetch ended, and so may not have waited for it.
            assert!(matches!(
                turn,
                ReadAheadMissAction::PollAgain | ReadAheadMissAction::Ahead(_)
            ));
        });
    }
}
