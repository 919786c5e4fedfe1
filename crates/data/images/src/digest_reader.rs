//! Reads bytes that must have a certain digest.

use std::io::{self, Read};

use sha2::{Digest as _, Sha256};

use crate::error::ImageError;

/// The hexadecimal part of a digest, which is fit for a file's name.
///
/// # Errors
/// [`ImageError::Damaged`] for other digests than SHA-256.
pub(crate) fn hex_of(digest: &str) -> Result<&str, ImageError> {
    let hex = digest.strip_prefix("sha256:").unwrap_or_default();
    let is_hex = |b: u8| b.is_ascii_digit() || (b'a'..=b'f').contains(&b);
    if hex.len() == 64 && hex.bytes().all(is_hex) {
        return Ok(hex);
    }
    Err(ImageError::Damaged(format!(
        "`{digest}` is not a sha256 digest"
    )))
}

/// A reader that computes the digest of what went through it.
pub(crate) struct DigestReader<R> {
    inner: R,
    hasher: Sha256,
}

impl<R: Read> DigestReader<R> {
    pub(crate) fn new(inner: R) -> DigestReader<R> {
        DigestReader {
            inner,
            hasher: Sha256::new(),
        }
    }

    /// Reads the remaining bytes, and verifies the digest.
    ///
    /// # Errors
    /// [`ImageError::Damaged`] when the digest is another one.
    pub(crate) fn finish(mut self, digest: &str) -> Result<(), ImageError> {
        io::copy(&mut self, &mut io::sink())
            .map_err(|e| ImageError::Damaged(format!("{digest} cannot be read to its end: {e}")))?;
        let found = hex::encode(self.hasher.finalize());
        if found == hex_of(digest)? {
            return Ok(());
        }
        Err(ImageError::Damaged(format!(
            "{digest} has the digest sha256:{found}: it was cut short or changed"
        )))
    }
}

impl<R: Read> Read for DigestReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.inner.read(buffer)?;
        self.hasher.update(&buffer[..read]);
        Ok(read)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OF_ABC: &str = "sha256:ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";

    #[test]
    fn changed_and_missing_bytes_are_noticed() {
        assert!(DigestReader::new(&b"abc"[..]).finish(OF_ABC).is_ok());
        for wrong in ["ab", "abcd", ""] {
            let error = DigestReader::new(wrong.as_bytes())
                .finish(OF_ABC)
                .unwrap_err();
            assert!(error.to_string().contains("cut short"), "{error}");
        }
    }

    #[test]
    fn a_digest_cannot_name_another_file() {
        assert!(hex_of(OF_ABC).is_ok());
        for wrong in [
            "sha256:../../../../etc/passwd",
            "sha512:00",
            "",
            "sha256:AB",
        ] {
            assert!(hex_of(wrong).is_err(), "{wrong}");
        }
    }
}
