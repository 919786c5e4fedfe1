//! The bytes of the index's rows.
//!
//! ```text
//! 00 [segment 4]                                   what is stored of the segment
//! 01 [segment 4] [page 8] [inverted LSN 8]         a version of a page: the newest one comes first
//! 02 [segment 4] [LSN 8] [page 8] [version 8]      the version goes when no reader stands below the LSN
//! 03 [segment 4]                                   where the segment's pages lie, see `layers`; else under its own number
//! 04 [layer 4]                                     the number is a layer of segments that share pages, or was
//! 05 [file 4]                                      how much of a page file is in use
//! 06                                               no row holds a page's bytes itself any more
//! ```
//!
//! In keys with the prefix 01 or 02, the number identifies a segment or a layer. A value starts with a format byte and the xxh3
//! of key and content. A version in format 1 holds the page, and one in format 2 its [`PageFileAddress`]. Format 3 is the address of an
//! encrypted page. A page's zeros at the end are left out; a page without a row is all zeros. All is in one keyspace, since the
//! database flushes each keyspace by itself.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::Xxh3;

use crate::protocol::{Lsn, PageId};
use crate::store::error::SegmentStoreError;

pub(super) const META: u8 = 0;
pub(super) const VERSION: u8 = 1;
pub(super) const SUPERSEDED: u8 = 2;
pub(super) const LAYERS: u8 = 3;
pub(super) const LAYER: u8 = 4;
pub(super) const FILE_USAGE: u8 = 5;
pub(super) const MIGRATED: u8 = 6;
const INLINE_FORMAT: u8 = 1;
const ENCRYPTED_FORMAT: u8 = 3;
const HEADER_BYTES: usize = 9;

pub(super) type PageVersionKey = [u8; 21];

/// The location of a compressed page in the page files.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct PageFileAddress {
    pub(super) file: u32,
    pub(super) offset: u64,
    pub(super) stored_bytes: usize,
    pub(super) plain_bytes: usize,
    /// The xxh3 of the stored bytes.
    pub(super) checksum: u64,
    /// Whether the page is encrypted, according to the format byte of its index row.
    #[serde(skip)]
    pub(super) is_encrypted: bool,
}

/// The content of a page version's index row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum PageIndexValue {
    Inline(Bytes),
    At(PageFileAddress),
    Damaged,
}

/// A version of a page. `PageStore::content` reads its bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::store) struct StoredPageVersion {
    pub(in crate::store) page: PageId,
    pub(in crate::store) lsn: Lsn,
    /// The page version's uncompressed length, without trailing zeros.
    pub(in crate::store) len: u64,
    pub(super) key: PageVersionKey,
    pub(super) stored: PageIndexValue,
}

impl StoredPageVersion {
    pub(super) fn new(key: PageVersionKey, stored: PageIndexValue) -> StoredPageVersion {
        let len = match &stored {
            PageIndexValue::Inline(bytes) => bytes.len(),
            PageIndexValue::At(address) => address.plain_bytes,
            PageIndexValue::Damaged => 0,
        };
        let (page, lsn) = version_id(&key);
        StoredPageVersion {
            page,
            lsn,
            len: len as u64,
            key,
            stored,
        }
    }

    pub(super) fn decode(
        key: PageVersionKey,
        value: &[u8],
    ) -> Result<StoredPageVersion, SegmentStoreError> {
        let stored = match open_value(&key, value)? {
            None => PageIndexValue::Damaged,
            Some(bytes) if value[0] == INLINE_FORMAT => {
                PageIndexValue::Inline(Bytes::copy_from_slice(bytes))
            }
            Some(bytes) => postcard::from_bytes(bytes).map_or(PageIndexValue::Damaged, |address| {
                PageIndexValue::At(PageFileAddress {
                    is_encrypted: value[0] == ENCRYPTED_FORMAT,
                    ..address
                })
            }),
        };
        Ok(StoredPageVersion::new(key, stored))
    }

    /// Whether the page is known to be all zeros.
    pub(in crate::store) fn is_zeros(&self) -> bool {
        self.len == 0 && self.stored != PageIndexValue::Damaged
    }
}

pub(super) fn read_version(row: fjall::Guard) -> Result<StoredPageVersion, SegmentStoreError> {
    let (key, value) = row.into_inner()?;
    StoredPageVersion::decode(
        key[..]
            .try_into()
            .expect("keys of one kind have one length"),
        &value,
    )
}

/// The number that follows an index key's type byte, such as a segment's or a layer's.
pub(super) fn number_of(key: &[u8]) -> u32 {
    let bytes = key[1..].first_chunk();
    u32::from_be_bytes(*bytes.expect("keys of one kind have one length"))
}

pub(super) fn numbered_key(kind: u8, number: u32) -> Vec<u8> {
    [&[kind][..], &number.to_be_bytes()].concat()
}

pub(super) fn version_key(number: u32, page: PageId, lsn: Lsn) -> PageVersionKey {
    let mut key = [VERSION; 21];
    key[1..5].copy_from_slice(&number.to_be_bytes());
    key[5..13].copy_from_slice(&page.0.to_be_bytes());
    key[13..].copy_from_slice(&(!lsn.0).to_be_bytes());
    key
}

/// The page and the LSN in a [`version_key`].
pub(super) fn version_id(key: &[u8]) -> (PageId, Lsn) {
    (PageId(number_at(key, 5)), Lsn(!number_at(key, 13)))
}

pub(super) fn superseded_key(number: u32, by: Lsn, page: PageId, version: Lsn) -> [u8; 29] {
    let mut key = [SUPERSEDED; 29];
    key[1..5].copy_from_slice(&number.to_be_bytes());
    key[5..13].copy_from_slice(&by.0.to_be_bytes());
    key[13..21].copy_from_slice(&page.0.to_be_bytes());
    key[21..].copy_from_slice(&version.0.to_be_bytes());
    key
}

pub(super) fn number_at(key: &[u8], at: usize) -> u64 {
    let bytes = key.get(at..at + 8).and_then(|bytes| bytes.try_into().ok());
    u64::from_be_bytes(bytes.expect("keys of one kind have one length"))
}

fn checksum(key: &[u8], content: &[u8]) -> [u8; 8] {
    let mut hash = Xxh3::new();
    hash.update(key);
    hash.update(content);
    hash.digest().to_le_bytes()
}

pub(super) fn checksummed_value(key: &[u8], content: &[u8]) -> Vec<u8> {
    [&[INLINE_FORMAT][..], &checksum(key, content), content].concat()
}

pub(super) fn checksummed_address(key: &[u8], address: PageFileAddress) -> Vec<u8> {
    let content = postcard::to_vec(&address).expect("a row of numbers encodes");
    [&[ENCRYPTED_FORMAT][..], &checksum(key, &content), &content].concat()
}

/// Verifies a row's checksum, and returns its content; none if it is corrupt.
pub(super) fn open_value<'a>(
    key: &[u8],
    value: &'a [u8],
) -> Result<Option<&'a [u8]>, SegmentStoreError> {
    let Some((header, content)) = value.split_at_checked(HEADER_BYTES) else {
        return Ok(None);
    };
    if header[1..] != checksum(key, content) {
        return Ok(None);
    }
    match header[0] {
        INLINE_FORMAT..=ENCRYPTED_FORMAT => Ok(Some(content)),
        version => Err(SegmentStoreError::Version {
            what: "a row of the page store",
            version: u32::from(version),
        }),
    }
}
