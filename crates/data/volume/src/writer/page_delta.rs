//! Computes the delta between two images of a page, so that records avoid full page images where possible.

use bytes::Bytes;

use crate::protocol::{ChangedByteRange, PageChange, without_zeros};

/// The granularity of the comparison of two pages, in bytes.
const WORD: usize = 8;
/// The size of the blocks in which unchanged bytes are skipped when two pages are compared.
const BLOCK: usize = 16 * WORD;
/// Changed spans at most this many words apart are merged, since a separate span would cost as many bytes.
const JOINED_WORDS: usize = 2;

/// The change from `before` to `after`, both whole pages; none when they are the same.
pub(super) fn between(before: &[u8], after: &Bytes) -> Option<PageChange> {
    assert_eq!(before.len(), after.len(), "pages are of one size");
    assert!(after.len().is_multiple_of(WORD), "pages are whole words");
    let mut spans: Vec<(usize, usize)> = Vec::new();
    let blocks = before.chunks(BLOCK).zip(after.chunks(BLOCK)).enumerate();
    let words = blocks
        .filter(|(_, (a, b))| a != b)
        .flat_map(|(block, (a, b))| {
            let words = a.as_chunks::<WORD>().0.iter().zip(b.as_chunks::<WORD>().0);
            (block * (BLOCK / WORD)..).zip(words)
        });
    for (index, _) in words.filter(|(_, (a, b))| a != b) {
        match spans.last_mut() {
            Some((_, end)) if index <= *end + JOINED_WORDS => *end = index + 1,
            _ => spans.push((index, index + 1)),
        }
    }
    if spans.is_empty() {
        return None;
    }
    let spans: Vec<ChangedByteRange> = spans
        .into_iter()
        .map(|(from, end)| {
            let from = from * WORD;
            let end = (end * WORD).min(after.len());
            ChangedByteRange {
                offset: u32::try_from(from).expect("pages are small"),
                bytes: after.slice(from..end),
            }
        })
        .collect();
    let delta = PageChange::Spans(spans);
    let image = image(after);
    Some(if image.payload_bytes() <= delta.payload_bytes() {
        image
    } else {
        delta
    })
}

/// Builds a full page image for a log record, without trailing zeros.
pub(super) fn image(page: &Bytes) -> PageChange {
    let end = without_zeros(page).len();
    if end == 0 {
        PageChange::Discard
    } else {
        PageChange::Image(page.slice(..end))
    }
}

#[cfg(test)]
mod tests {
    use bytes::BytesMut;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_change_makes_the_page_after_of_the_page_before(
            before in prop::collection::vec(0u8..3, 64),
            edits in prop::collection::vec((0usize..64, 0u8..3), 0..8),
        ) {
            let mut after = before.clone();
            for (at, byte) in edits {
                after[at] = byte;
            }
            let after = Bytes::from(after);
            let mut page = BytesMut::from(&before[..]);
            match between(&before, &after) {
                Some(change) => prop_assert!(change.apply(&mut page)),
                None => prop_assert_eq!(&before[..], &after[..]),
            }
            prop_assert_eq!(&page[..], &after[..]);
        }
    }

    #[test]
    fn a_few_bytes_cost_a_few_bytes() {
        let before = vec![7; 8192];
        let mut after = before.clone();
        after[4000] = 1;
        after[8191] = 2;
        let change = between(&before, &Bytes::from(after)).unwrap();
        assert_eq!(change.payload_bytes(), 2 * WORD);
    }
}
