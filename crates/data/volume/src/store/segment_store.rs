//! The segment store's handle, and waiting for its syncs.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};

use quorate_cipher::EncryptionMarkerFile;

use crate::protocol::SegmentId;

use super::error::SegmentStoreError;
use super::log::{LogWriterThread, StoreLog};
use super::log_entry::{AppendedLogEnd, SegmentAtStartup};
use super::page_store::PageStore;
use super::segment_index::OpenSegmentState;

pub(super) type SegmentsById = BTreeMap<SegmentId, Arc<OpenSegmentState>>;

/// The store of one node's segments. It is cheap to clone. Dropping the last clone writes the queued entries, and stops the log's
/// writer.
#[derive(Clone)]
pub struct SegmentStore {
    pub(super) inner: Arc<SegmentStoreInner>,
}

pub(super) struct SegmentStoreInner {
    pub(super) mark: EncryptionMarkerFile,
    /// The log's end position when the store was opened. All records after it are encrypted.
    pub(super) opened_at: u64,
    pub(super) running: LogWriterThread,
    pub(super) pages: PageStore,
    /// The store's segments. It changes only under the log queue's lock, so its changes have the same order as the log.
    pub(super) registry: RwLock<SegmentsById>,
    /// Deleted segments that may still have rows in the page store.
    pub(super) dropped: Mutex<Vec<Arc<OpenSegmentState>>>,
    /// Held while copy-on-write layers change.
    pub(super) layering: Mutex<()>,
    /// A lock that is held while the segment store truncates its log.
    pub(super) truncating: Mutex<()>,
}

impl std::fmt::Debug for SegmentStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("SegmentStore")
            .field(&self.segments())
            .finish()
    }
}

impl SegmentStore {
    pub(super) fn log(&self) -> &StoreLog {
        &self.inner.running.log
    }

    pub(super) fn segment(
        &self,
        id: &SegmentId,
    ) -> Result<Arc<OpenSegmentState>, SegmentStoreError> {
        self.log().progress.check()?;
        let registry = self.inner.registry.read();
        let registry = registry.unwrap_or_else(PoisonError::into_inner);
        let found = registry.get(id).cloned();
        found.ok_or_else(|| SegmentStoreError::UnknownSegment(id.clone()))
    }

    pub(super) fn all_segments(&self) -> Vec<Arc<OpenSegmentState>> {
        let registry = self.inner.registry.read();
        let registry = registry.unwrap_or_else(PoisonError::into_inner);
        registry.values().cloned().collect()
    }

    pub(super) fn dropped(&self) -> MutexGuard<'_, Vec<Arc<OpenSegmentState>>> {
        let dropped = self.inner.dropped.lock();
        dropped.unwrap_or_else(PoisonError::into_inner)
    }

    /// The segments in this store.
    #[must_use]
    pub fn segments(&self) -> Vec<SegmentId> {
        let all = self.all_segments();
        all.iter().map(|segment| segment.id.clone()).collect()
    }

    /// Whether the segment is in this store.
    #[must_use]
    pub fn has(&self, segment: &SegmentId) -> bool {
        let registry = self.inner.registry.read();
        registry
            .unwrap_or_else(PoisonError::into_inner)
            .contains_key(segment)
    }

    /// Returns a segment's current state, in the form in which [`SegmentStore::open`] reports it at startup.
    ///
    /// # Errors
    /// When the segment is unknown or the store has stopped.
    pub fn found(&self, id: &SegmentId) -> Result<SegmentAtStartup, SegmentStoreError> {
        Ok(self.segment(id)?.as_found())
    }

    /// Waits until all up to `position` is on disk.
    ///
    /// # Errors
    /// When the store has stopped.
    pub async fn synced(&self, position: AppendedLogEnd) -> Result<(), SegmentStoreError> {
        self.log().progress.wait(position).await
    }

    /// As [`SegmentStore::synced`], for a thread that may block.
    ///
    /// # Errors
    /// When the store has stopped.
    pub fn synced_blocking(&self, position: AppendedLogEnd) -> Result<(), SegmentStoreError> {
        self.log().progress.wait_blocking(position)
    }

    /// Waits until the store has stopped after a failure, and returns the reason. The process should then exit.
    pub async fn stopped(&self) -> Arc<str> {
        self.log().progress.wait_failed().await
    }
}
