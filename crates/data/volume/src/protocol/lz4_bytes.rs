//! Bytes compressed with LZ4. The writer compresses a change once; calls, logs, page files and the archive carry the result.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// Maximum uncompressed size. It exceeds the largest encoded change to the largest page.
const PLAIN_BYTES_MAX: usize = 1 << 20;

/// Compressed bytes: the uncompressed length in four bytes, then one LZ4 block.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lz4Bytes(pub(crate) Bytes);

impl Lz4Bytes {
    pub(crate) fn of(plain: &[u8]) -> Lz4Bytes {
        // Copy the output, to drop the capacity that the compressor reserved for its worst case.
        Lz4Bytes(Bytes::copy_from_slice(
            &lz4_flex::block::compress_prepend_size(plain),
        ))
    }

    /// The uncompressed length, as the unverified length prefix states it.
    pub(crate) fn plain_bytes(&self) -> usize {
        let length = self.0.first_chunk().copied().map(u32::from_le_bytes);
        length.map_or(usize::MAX, |length| length as usize)
    }

    /// Decompresses the bytes; none if they are corrupt.
    pub(crate) fn plain(&self) -> Option<Bytes> {
        let length = Some(self.plain_bytes()).filter(|length| *length <= PLAIN_BYTES_MAX)?;
        let mut plain = vec![0; length];
        let found =
            lz4_flex::block::decompress_into(&self.0[size_of::<u32>()..], &mut plain).ok()?;
        (found == length).then(|| plain.into())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn content_comes_back(plain in prop::collection::vec(0..4_u8, 0..9_000)) {
            prop_assert_eq!(Lz4Bytes::of(&plain).plain().unwrap(), plain);
        }

        #[test]
        fn damaged_bytes_give_nothing_or_the_claimed_length(
            plain in prop::collection::vec(0..4_u8, 0..500),
            at: prop::sample::Index,
            byte: u8,
        ) {
            let mut bytes = Lz4Bytes::of(&plain).0.to_vec();
            *at.get_mut(&mut bytes) = byte;
            let damaged = Lz4Bytes(bytes.into());
            prop_assert!(damaged.plain().is_none_or(|plain| plain.len() == damaged.plain_bytes()));
        }
    }
}
