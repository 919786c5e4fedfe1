//! A log record: one change to one page.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use serde::{Deserialize, Serialize};

use super::{Lsn, Lz4Bytes, PageId, VolumeEpoch};

/// The size from which a log record's page change is compressed. Smaller changes gain nothing from compression.
const COMPRESSED_FROM_BYTES: usize = 128;

/// A log record: its position and its change to one page.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RedoRecord {
    /// The record's position in the log.
    pub header: RedoRecordHeader,
    /// The page that the record changes, which also determines its protection group.
    pub page: PageId,
    /// The change to the page.
    pub change: PageChange,
}

/// A record's position in the log. The protocol of segments and writers needs only this header.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RedoRecordHeader {
    /// The record's LSN.
    pub lsn: Lsn,
    /// The LSN of the previous record in the same protection group; 0 for the group's first record.
    pub previous: Lsn,
    /// The epoch of the writer that created the record.
    pub epoch: VolumeEpoch,
    /// Whether the record is a consistency point, at which crash recovery may end the log.
    pub consistency_point: bool,
}

/// A record's change to its page.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum PageChange {
    /// No change to the page: the record only marks a consistency point.
    Mark,
    /// Overwrites some byte ranges of the page.
    Spans(Vec<ChangedByteRange>),
    /// Replaces the whole page: these bytes, and zeros up to the page's end.
    Image(Bytes),
    /// Makes the page all zeros and frees its space.
    Discard,
    /// An LZ4-compressed `Image`, from volume format 2 on.
    CompressedImage(Lz4Bytes),
    /// LZ4-compressed `Spans`, from volume format 2 on.
    CompressedSpans(Lz4Bytes),
}

/// One changed byte range of a page.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangedByteRange {
    /// The byte range's offset in the page.
    pub offset: u32,
    /// The new content of the page's byte range.
    pub bytes: Bytes,
}

impl PageChange {
    /// Applies the change to `page`. False if a span lies outside the page, which means that the record is corrupt.
    #[must_use]
    pub fn apply(&self, page: &mut BytesMut) -> bool {
        match self {
            PageChange::Mark => true,
            PageChange::CompressedImage(_) | PageChange::CompressedSpans(_) => {
                self.clone().plain().is_some_and(|plain| plain.apply(page))
            }
            PageChange::Discard => {
                page.fill(0);
                true
            }
            PageChange::Image(bytes) => {
                let Some(head) = page.get_mut(..bytes.len()) else {
                    return false;
                };
                head.copy_from_slice(bytes);
                page[bytes.len()..].fill(0);
                true
            }
            PageChange::Spans(spans) => spans.iter().all(|span| {
                let from = span.offset as usize;
                let Some(space) = page.get_mut(from..from + span.bytes.len()) else {
                    return false;
                };
                space.copy_from_slice(&span.bytes);
                true
            }),
        }
    }

    /// Bytes that the change carries.
    #[must_use]
    pub fn payload_bytes(&self) -> usize {
        match self {
            PageChange::Mark | PageChange::Discard => 0,
            PageChange::Image(bytes) => bytes.len(),
            PageChange::Spans(spans) => spans.iter().map(|span| span.bytes.len()).sum(),
            PageChange::CompressedImage(bytes) | PageChange::CompressedSpans(bytes) => {
                bytes.0.len()
            }
        }
    }

    /// Whether the change overwrites the whole page, so that applying it needs no previous content.
    pub(crate) fn replaces_page(&self) -> bool {
        matches!(
            self,
            PageChange::Image(_) | PageChange::CompressedImage(_) | PageChange::Discard
        )
    }

    /// The same change in compressed form (volume format 2), where that is worthwhile.
    #[must_use]
    pub fn compressed(self) -> PageChange {
        match &self {
            _ if self.payload_bytes() < COMPRESSED_FROM_BYTES => self,
            PageChange::Image(bytes) => PageChange::CompressedImage(Lz4Bytes::of(bytes)),
            PageChange::Spans(spans) => {
                let mut bytes = Vec::with_capacity(self.payload_bytes() + 8 * spans.len());
                put_spans(&mut bytes, spans);
                PageChange::CompressedSpans(Lz4Bytes::of(&bytes))
            }
            _ => self,
        }
    }

    /// The same change uncompressed (volume format 1); none if it is corrupt.
    #[must_use]
    pub fn plain(self) -> Option<PageChange> {
        Some(match self {
            PageChange::CompressedImage(bytes) => PageChange::Image(bytes.plain()?),
            PageChange::CompressedSpans(bytes) => PageChange::Spans(get_spans(bytes.plain()?)?),
            plain => plain,
        })
    }
}

/// Writes the offset, the length and the bytes of each span.
pub(crate) fn put_spans(out: &mut Vec<u8>, spans: &[ChangedByteRange]) {
    for span in spans {
        out.put_u32_le(span.offset);
        out.put_u32_le(u32::try_from(span.bytes.len()).expect("a span lies within a page"));
        out.put_slice(&span.bytes);
    }
}

pub(crate) fn get_spans(mut bytes: Bytes) -> Option<Vec<ChangedByteRange>> {
    let mut spans = Vec::new();
    while bytes.has_remaining() {
        let offset = bytes.try_get_u32_le().ok()?;
        let len = bytes.try_get_u32_le().ok()? as usize;
        if bytes.len() < len {
            return None;
        }
        let bytes = bytes.split_to(len);
        spans.push(ChangedByteRange { offset, bytes });
    }
    Some(spans)
}

/// A page without the zeros at its end.
pub(crate) fn without_zeros(mut page: &[u8]) -> &[u8] {
    while let Some(rest) = page.strip_suffix(&[0; 32]) {
        page = rest;
    }
    while let [rest @ .., 0] = page {
        page = rest;
    }
    page
}
