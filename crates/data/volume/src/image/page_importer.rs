//! Fills a volume with another volume's pages, and then replays that volume's later log records.
//!
//! The volume is incomplete until [`VolumePageImporter::finish`] returns. Only then may the caller record it as complete.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};

use crate::page_device::{
    ConsistencyPointFlag, PageDevice, PageIoError, PageWrite, PageWriteContent,
};
use crate::protocol::{Lsn, PageChange, PageId, RedoRecord};
use crate::read_view::VolumeReadView;
use crate::writer::WritableVolume;

/// Pages in one atomic write batch.
const PAGES_AT_ONCE: usize = 64;

/// Writes copied pages into a volume. All calls block.
pub struct VolumePageImporter {
    volume: Arc<WritableVolume>,
    waiting: Vec<PageWrite>,
    reached: Lsn,
}

impl VolumePageImporter {
    /// Prepares to fill a volume with copied pages, and discards those that an interrupted copy left. `present` is a snapshot of
    /// the volume, taken after it was opened.
    ///
    /// # Errors
    /// When the volume cannot be read or written.
    pub fn new(
        volume: Arc<WritableVolume>,
        present: &VolumeReadView,
    ) -> Result<VolumePageImporter, PageIoError> {
        let mut sink = VolumePageImporter {
            volume,
            waiting: Vec::new(),
            reached: Lsn(0),
        };
        for group in present.groups() {
            let mut from = PageId(0);
            loop {
                let listed = present.list(group, from)?;
                for (first, count) in listed.runs {
                    for page in first.0..first.0 + count {
                        sink.write(PageId(page), PageWriteContent::Discard)?;
                    }
                }
                match listed.next {
                    Some(next) => from = next,
                    None => break,
                }
            }
        }
        sink.flush()?;
        Ok(sink)
    }

    /// Bytes of a page.
    #[must_use]
    pub fn page_bytes(&self) -> usize {
        self.volume.page_bytes()
    }

    /// Adds a whole page.
    ///
    /// # Errors
    /// When the volume cannot be written.
    pub fn put(&mut self, page: PageId, bytes: Bytes) -> Result<(), PageIoError> {
        assert_eq!(bytes.len(), self.volume.page_bytes(), "pages of one size");
        let content = PageWriteContent::Bytes {
            offset: 0,
            data: bytes,
        };
        self.write(page, content)
    }

    /// Applies a log record to its page.
    ///
    /// # Errors
    /// When the volume cannot be read or written.
    pub fn apply(&mut self, record: RedoRecord) -> Result<(), PageIoError> {
        match record.change {
            PageChange::Mark => Ok(()),
            change @ (PageChange::CompressedImage(_) | PageChange::CompressedSpans(_)) => {
                let damaged = || PageIoError::Unavailable(String::from("a record is damaged"));
                let change = change.plain().ok_or_else(damaged)?;
                self.apply(RedoRecord { change, ..record })
            }
            PageChange::Discard => self.write(record.page, PageWriteContent::Discard),
            PageChange::Image(bytes) => {
                let mut page = BytesMut::from(&bytes[..]);
                page.resize(self.volume.page_bytes(), 0);
                self.put(record.page, page.freeze())
            }
            PageChange::Spans(spans) => spans.into_iter().try_for_each(|span| {
                let content = PageWriteContent::Bytes {
                    offset: span.offset as usize,
                    data: span.bytes,
                };
                self.write(record.page, content)
            }),
        }
    }

    fn write(&mut self, page: PageId, content: PageWriteContent) -> Result<(), PageIoError> {
        self.waiting.push(PageWrite { page, content });
        if self.waiting.len() >= PAGES_AT_ONCE {
            self.flush()?;
        }
        Ok(())
    }

    fn flush(&mut self) -> Result<(), PageIoError> {
        let writes = std::mem::take(&mut self.waiting);
        if !writes.is_empty() {
            self.reached = self
                .volume
                .write(writes, ConsistencyPointFlag::Consistent)?;
        }
        Ok(())
    }

    /// Waits until all written pages are durable.
    ///
    /// # Errors
    /// When durability cannot be achieved.
    pub fn finish(mut self) -> Result<(), PageIoError> {
        self.flush()?;
        self.volume.sync(self.reached)
    }
}
