//! The writer's page reads: from its cache, or else from a segment that has all records up to the durable LSN (VDL).

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::hedged_reads::{PAGES_MAX, PageReadLsns};
use crate::page_cache::WriterPageCache;
use crate::page_device::PageIoError;
use crate::protocol::{GroupIndex, PageId};
use crate::writer::volume::WritableVolume;

impl WritableVolume {
    /// Reads the latest content of pages, including writes that are not yet durable.
    pub(super) fn read_pages(&self, pages: &[PageId]) -> Result<Vec<Bytes>, PageIoError> {
        let sizes = self.shared.reading.sizes();
        let memory = |with_cache: &mut dyn FnMut(&mut WriterPageCache)| {
            with_cache(&mut self.shared.lock().cache)
        };
        let polled = self.shared.ahead.poll(pages, sizes, memory);
        let mut found = polled.found;
        let of_others = polled.others.first();
        let of_others = of_others.map(|page| sizes.group_of(*page));
        let mut groups: BTreeMap<GroupIndex, Vec<usize>> = BTreeMap::new();
        for index in polled.missing {
            let group = sizes.group_of(pages[index]);
            groups.entry(group).or_default().push(index);
        }
        for (group, indices) in groups {
            for indices in indices.chunks(PAGES_MAX) {
                let wanted: Vec<PageId> = indices.iter().map(|i| pages[*i]).collect();
                let ahead = match of_others {
                    Some(of_others) if of_others == group => &polled.others[..],
                    _ => &[],
                };
                let read = self.fetch(group, &wanted, ahead)?;
                for (index, bytes) in indices.iter().zip(read) {
                    found[*index] = Some(bytes);
                }
            }
        }
        let found = found
            .into_iter()
            .map(|page| page.expect("cached or fetched"));
        Ok(found.collect())
    }

    /// Fetches uncached pages from the segments. All their records are durable, or they would be pinned in the cache. The pages
    /// in `ahead` are only cached.
    fn fetch(
        &self,
        group: GroupIndex,
        wanted: &[PageId],
        ahead: &[PageId],
    ) -> Result<Vec<Bytes>, PageIoError> {
        if !self.shared.lock().core.has_group(group) {
            let zeros = Bytes::from(vec![0; self.shared.reading.page_bytes()]);
            return Ok(vec![zeros; wanted.len()]);
        }
        let point = || {
            let inner = self.shared.lock();
            let complete = inner.core.complete(group);
            Ok(PageReadLsns {
                at: complete.vdl,
                need: complete.tail,
            })
        };
        let can = |copy| {
            let inner = self.shared.lock();
            inner.core.reach_of(group, copy) >= inner.core.complete(group).tail
        };
        let pages: Vec<PageId> = wanted.iter().chain(ahead).copied().collect();
        let (mut read, at) = self
            .shared
            .reading
            .pages(&self.runtime, group, &pages, point, can)?;
        let read_ahead = read.split_off(wanted.len());
        let mut inner = self.shared.lock();
        let read = wanted.iter().zip(read);
        let newest = read.map(|(page, bytes)| {
            if !inner.cache.fetched(*page, bytes.clone(), at) {
                tracing::trace!(%page, "newer pages were evicted while a page was read");
            }
            inner.cache.get(*page).unwrap_or(bytes)
        });
        let newest = newest.collect();
        for (page, bytes) in ahead.iter().zip(read_ahead) {
            inner.cache.fetched_ahead(*page, bytes, at);
        }
        let vdl = inner.core.vdl();
        inner.cache.trim(vdl);
        Ok(newest)
    }
}
