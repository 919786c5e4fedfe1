//! An atomic batch of changes to page files and their index rows.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::PoisonError;

use fjall::OwnedWriteBatch;

use super::files::{NewPageFileEntry, PageFileAppender};
use super::index::PageStore;
use super::index_rows::{
    FILE_USAGE, PageIndexValue, PageVersionKey, checksummed_address, checksummed_value,
    numbered_key, version_key,
};
use crate::protocol::{Lsn, Lz4Bytes, PageId};
use crate::store::error::SegmentStoreError;

pub(in crate::store) struct PageStoreBatch {
    /// The index rows other than page versions.
    pub(super) rows: OwnedWriteBatch,
    /// The page versions to write; `None` removes a version.
    pub(super) versions: BTreeMap<PageVersionKey, Option<NewPageFileEntry>>,
}

impl PageStoreBatch {
    /// Adds a page version. Its content must have no trailing zeros.
    pub(in crate::store) fn put(&mut self, number: u32, page: PageId, lsn: Lsn, bytes: Lz4Bytes) {
        self.versions
            .insert(version_key(number, page, lsn), Some(bytes.into()));
    }

    pub(in crate::store) fn remove(&mut self, number: u32, page: PageId, lsn: Lsn) {
        self.versions.insert(version_key(number, page, lsn), None);
    }
}

impl PageStore {
    pub(in crate::store) fn batch(&self) -> PageStoreBatch {
        PageStoreBatch {
            rows: self.db.batch(),
            versions: BTreeMap::new(),
        }
    }

    pub(in crate::store) fn commit(&self, batch: PageStoreBatch) -> Result<(), SegmentStoreError> {
        self.commit_to(&mut self.files(), batch)
    }

    pub(super) fn commit_to(
        &self,
        files: &mut PageFileAppender,
        batch: PageStoreBatch,
    ) -> Result<(), SegmentStoreError> {
        let PageStoreBatch { mut rows, versions } = batch;
        let mut pages = Vec::new();
        let mut replaced = Vec::new();
        for (key, page) in versions {
            // Look up the old version's address here, under the lock: space reclamation may have moved the page since the caller
            // saw it.
            if let Some(PageIndexValue::At(old)) = self.version(key)?.map(|version| version.stored)
            {
                replaced.push(old);
            }
            match page {
                None => rows.remove(&self.rows, key),
                Some(page) if page.plain_bytes == 0 => {
                    rows.insert(&self.rows, key, checksummed_value(&key, &[]))
                }
                Some(page) => pages.push((key, page)),
            }
        }
        let added = files.append(&pages)?;
        let touched: BTreeSet<u32> = added.iter().chain(&replaced).map(|at| at.file).collect();
        let live_of = |file| {
            files
                .usage
                .get(&file)
                .map(|usage| usage.live)
                .unwrap_or_default()
        };
        let mut live: BTreeMap<_, _> = touched
            .into_iter()
            .map(|file| (file, live_of(file)))
            .collect();
        for ((key, _), address) in pages.iter().zip(added) {
            rows.insert(&self.rows, *key, checksummed_address(key, address));
            live.entry(address.file).or_default().add(address);
        }
        for address in replaced {
            live.entry(address.file).or_default().remove(address);
        }
        for (file, live) in &live {
            let key = numbered_key(FILE_USAGE, *file);
            if live.stored_bytes == 0 {
                rows.remove(&self.rows, key);
            } else {
                let content = postcard::to_vec(live).expect("a row of numbers encodes");
                rows.insert(&self.rows, &key, checksummed_value(&key, &content));
            }
        }
        let applying = self
            .applying
            .write()
            .unwrap_or_else(PoisonError::into_inner);
        rows.commit()?;
        drop(applying);
        for (file, live) in live {
            files.usage.entry(file).or_default().live = live;
        }
        Ok(())
    }
}
