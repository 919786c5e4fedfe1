//! A volume's interface to a file system: pages that are written in one total order.
//!
//! Invariants of every implementation
//! - Writes take effect in the order of the calls. After a crash the pages hold what some prefix of the writes made of
//!   them, and that prefix ends at a consistency point.
//! - Everything that `sync` confirmed is in that prefix.
//! - `read` shows every write whose call has returned.

use bytes::Bytes;

use crate::protocol::{Lsn, PageId};

/// An Aurora volume as a file system sees it: pages whose writes go through one ordered log. Calls block, and may come from many
/// threads.
pub trait PageDevice: Send + Sync + 'static {
    /// The volume's page size in bytes: a power of two from 4,096 to 65,536.
    fn page_bytes(&self) -> usize;

    /// The volume's capacity in pages. Every page below it is readable.
    fn pages_max(&self) -> u64;

    /// A page as the last write left it, `page_bytes` long; zeros when it was never written or was discarded.
    ///
    /// # Errors
    /// When the page cannot be read.
    fn read(&self, page: PageId) -> Result<Bytes, PageIoError>;

    /// Reads several pages, and returns them in request order. An implementation may read them concurrently.
    ///
    /// # Errors
    /// When a page cannot be read.
    fn read_many(&self, pages: &[PageId]) -> Result<Vec<Bytes>, PageIoError> {
        pages.iter().map(|page| self.read(*page)).collect()
    }

    /// Brings pages into the cache, if there is one that keeps them.
    ///
    /// # Errors
    /// When a page cannot be read.
    fn prefetch(&self, _pages: &[PageId]) -> Result<(), PageIoError> {
        Ok(())
    }

    /// Appends these writes to the log atomically and in order, and returns the log's new end. It does not wait for disks. With
    /// no writes it only marks a consistency point.
    ///
    /// # Errors
    /// When the volume cannot be written any more.
    fn write(
        &self,
        writes: Vec<PageWrite>,
        point: ConsistencyPointFlag,
    ) -> Result<Lsn, PageIoError>;

    /// Waits until everything up to `lsn` survives any failure that the volume survives. There must be a consistency point
    /// at `lsn` or, soon, above it: without one this waits for it.
    ///
    /// # Errors
    /// When durability can no longer be achieved: what was written after the last `sync` may be lost.
    fn sync(&self, lsn: Lsn) -> Result<(), PageIoError>;
}

/// A write to one page of a volume.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PageWrite {
    /// The page to write.
    pub page: PageId,
    /// The change to the page.
    pub content: PageWriteContent,
}

/// A change to a page's content.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PageWriteContent {
    /// Overwrites the page's bytes at `offset`, and leaves the rest unchanged.
    Bytes {
        /// The byte offset in the page. The data must end within the page.
        offset: usize,
        /// The bytes to write into the page.
        data: Bytes,
    },
    /// The page becomes all zeros, and its space is freed.
    Discard,
}

/// Whether an atomic batch of writes ends at a consistency point.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConsistencyPointFlag {
    /// The batch of writes ends at a consistency point, so crash recovery may end after it.
    Consistent,
    /// Not a consistency point, as after half of a database page: recovery must not end here.
    Inside,
}

/// Why pages cannot be read or written.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PageIoError {
    /// Another writer has taken the volume over: nothing that was not synced will survive.
    #[error("the volume has another writer")]
    Fenced,
    /// The page is beyond the end of the volume.
    #[error("page {0} lies beyond the end of the volume")]
    BeyondEnd(PageId),
    /// The disk is full, on this node or on the segments' nodes.
    #[error("no space is left: {0}")]
    NoSpace(String),
    /// The volume was opened as a read-only snapshot.
    #[error("this view of the volume is read-only")]
    ReadOnly,
    /// The volume is unavailable: too few of its segments answer, or a disk failed.
    #[error("the volume does not answer: {0}")]
    Unavailable(String),
}
