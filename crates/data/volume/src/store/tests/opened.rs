//! Lets tests find a text in a store's files.

use quorate_cipher::{Cipher, TRAILER_BYTES};

/// A log file or page file, with each intact record or page decrypted in place.
pub(crate) fn opened(file: &[u8]) -> Vec<u8> {
    let before =
        |at: usize, back: usize, length: usize| file.get(at.checked_sub(back)?..)?.get(..length);
    let length =
        |at, back| Some(u32::from_le_bytes(before(at, back, 4)?.try_into().ok()?) as usize);
    let open = |at: usize, context, length| {
        Cipher::ephemeral()
            .decrypt(context, file[at..].get(..length)?)
            .ok()
    };
    // In a log file, a record's ciphertext follows the frame's header, the record's header and page id, and one more byte. In a
    // page file, a page's ciphertext follows its key and its length.
    let record = |at| open(at, before(at, 34, 33)?, length(at, 54)?.checked_sub(34)?);
    let page = |at| open(at, before(at, 25, 21)?, length(at, 4)?);
    let mut plain = file.to_vec();
    for at in (0..file.len()).filter(|at| file[*at] != 0) {
        if let Some(message) = record(at).or_else(|| page(at)) {
            plain[at + TRAILER_BYTES..][..message.len()].copy_from_slice(&message);
        }
    }
    plain
}
