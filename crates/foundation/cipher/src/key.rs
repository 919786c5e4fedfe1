//! An encryption key, and its ciphertext format.
//!
//! ```text
//! [format 1] [salt 32] [ChaCha20-Poly1305 of the bytes, with its tag]
//! ```
//! Each message has a key of its own, HMAC-SHA-256 of its salt. So one nonce serves all, and a key encrypts any number of them.

use std::fmt;
use std::str::FromStr;

use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::hmac;
use serde::{Deserialize, Serialize};

const FORMAT: u8 = 1;
const TEXT_PREFIX: &str = "quorate-key-1.";

/// A secret of 256 bits.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EncryptionKey(pub(crate) [u8; 32]);

/// Why a key or a ciphertext cannot be used.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum EncryptionError {
    /// The text is not a valid encryption key.
    #[error("this is not a key: a key is `{TEXT_PREFIX}` and 64 hexadecimal digits")]
    NoKey,
    /// The bytes were encrypted with another key, or changed since.
    #[error("the key does not open it")]
    DoesNotOpen,
}

impl EncryptionKey {
    /// Derives a 512-bit subkey for one purpose, the size that fscrypt takes.
    #[must_use]
    pub fn derive_wide(&self, purpose: &[u8]) -> [u8; 64] {
        let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA512, &self.0), purpose);
        tag.as_ref().try_into().expect("SHA-512 has 64 bytes")
    }

    /// A new key.
    #[must_use]
    pub fn random() -> EncryptionKey {
        EncryptionKey(rand::random())
    }

    /// Derives a subkey for one purpose. The subkey reveals nothing about this key.
    #[must_use]
    pub fn derive(&self, purpose: &[u8]) -> EncryptionKey {
        let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &self.0), purpose);
        EncryptionKey(tag.as_ref().try_into().expect("SHA-256 has 32 bytes"))
    }

    /// A public name for this key.
    #[must_use]
    pub fn id(&self) -> String {
        hex::encode(&self.derive(b"id").0[..8])
    }

    /// The text for a key file.
    #[must_use]
    pub fn reveal(&self) -> String {
        format!("{TEXT_PREFIX}{}\n", hex::encode(self.0))
    }

    /// Encrypts and authenticates bytes.
    #[must_use]
    pub fn encrypt(&self, mut bytes: Vec<u8>) -> Vec<u8> {
        let salt: [u8; 32] = rand::random();
        let (cipher, nonce) = self.cipher(&salt);
        let encrypted = cipher.seal_in_place_append_tag(nonce, Aad::empty(), &mut bytes);
        encrypted.expect("a message is far below the cipher's 256 GiB");
        [&[FORMAT][..], &salt, &bytes].concat()
    }

    /// Authenticates and decrypts bytes.
    ///
    /// # Errors
    /// [`EncryptionError::DoesNotOpen`].
    pub fn decrypt(&self, encrypted: &[u8]) -> Result<Vec<u8>, EncryptionError> {
        let parts = encrypted
            .strip_prefix(&[FORMAT])
            .and_then(<[u8]>::split_first_chunk);
        let (salt, bytes) = parts.ok_or(EncryptionError::DoesNotOpen)?;
        let ((cipher, nonce), mut bytes) = (self.cipher(salt), bytes.to_vec());
        let opened = cipher.open_in_place(nonce, Aad::empty(), &mut bytes);
        Ok(opened.map_err(|_| EncryptionError::DoesNotOpen)?.to_vec())
    }

    fn cipher(&self, salt: &[u8; 32]) -> (LessSafeKey, Nonce) {
        let key = UnboundKey::new(&CHACHA20_POLY1305, &self.derive(salt).0);
        let key = LessSafeKey::new(key.expect("the cipher takes 32 bytes"));
        (key, Nonce::assume_unique_for_key([0; NONCE_LEN]))
    }
}

impl From<EncryptionError> for std::io::Error {
    fn from(error: EncryptionError) -> std::io::Error {
        std::io::Error::new(std::io::ErrorKind::InvalidData, error)
    }
}

impl FromStr for EncryptionKey {
    type Err = EncryptionError;

    /// Parses the text of a key file, ignoring surrounding white space that an editor may have added.
    fn from_str(text: &str) -> Result<EncryptionKey, EncryptionError> {
        let digits = text
            .trim_start_matches('\u{feff}')
            .trim()
            .strip_prefix(TEXT_PREFIX);
        let mut bytes = [0; 32];
        hex::decode_to_slice(digits.ok_or(EncryptionError::NoKey)?, &mut bytes)
            .map_err(|_| EncryptionError::NoKey)?;
        Ok(EncryptionKey(bytes))
    }
}

impl fmt::Debug for EncryptionKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Key(…)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_key_opens_only_the_unchanged_bytes() {
        let key = EncryptionKey::random();
        let encrypted = key.encrypt(b"secret".to_vec());
        assert_eq!(key.decrypt(&encrypted).unwrap(), b"secret");
        assert_ne!(encrypted, key.encrypt(b"secret".to_vec()));
        assert!(key.derive(b"other").decrypt(&encrypted).is_err());
        for at in 0..encrypted.len() {
            let mut changed = encrypted.clone();
            changed[at] ^= 1;
            assert!(key.decrypt(&changed).is_err() && key.decrypt(&encrypted[..at]).is_err());
        }
    }

    #[test]
    fn a_key_file_is_read_as_editors_save_it() {
        let key = EncryptionKey::random();
        let text = key.reveal();
        assert_eq!(format!("\u{feff} {}\r\n", text.trim()).parse(), Ok(key));
        assert_eq!(
            text[..40].parse::<EncryptionKey>(),
            Err(EncryptionError::NoKey)
        );
    }
}
