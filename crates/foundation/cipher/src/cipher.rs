//! AES-256-GCM for very many small messages: rows, records and pages.
//!
//! ```text
//! [format e5] [salt 12] [counter 3] [tag 16] [encrypted bytes]
//! ```
//! The AES key is HMAC-SHA-256 of the salt, and the counter is the nonce. Salt and counter are one number, which each
//! [`Cipher`] draws at random and counts up. So no nonce repeats, even if a disk is put back to an earlier state.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, LazyLock, PoisonError, RwLock};

use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, Tag, UnboundKey};

use crate::key::{EncryptionError, EncryptionKey};

/// The bytes that encryption adds to a message.
pub const TRAILER_BYTES: usize = 32;
const FORMAT: u8 = 0xe5;
const SALT_END: usize = 13;
const COUNTER_END: usize = 16;
/// Maximum cached AES keys, one for each salt. A store uses a new salt at each start, and after every 16 million messages.
const CACHED_KEYS_MAX: usize = 4_096;

pub(crate) type CiphertextTrailer = [u8; TRAILER_BYTES];

/// Encrypts and decrypts messages with one key. Cheap to clone.
///
/// Each message has a `context`, such as the key of its row. It is not stored, and the message decrypts only with it.
#[derive(Clone)]
pub struct Cipher(Arc<SharedCipherKeys>);

struct SharedCipherKeys {
    key: EncryptionKey,
    first: u128,
    encrypted: AtomicU64,
    by_salt: RwLock<BTreeMap<[u8; SALT_END], Arc<LessSafeKey>>>,
}

impl Cipher {
    /// The cipher of a key.
    #[must_use]
    pub fn new(key: EncryptionKey) -> Cipher {
        Cipher(Arc::new(SharedCipherKeys {
            key,
            first: rand::random(),
            encrypted: AtomicU64::new(0),
            by_salt: RwLock::default(),
        }))
    }

    /// A cipher whose key ends with this process, for temporary files and for tests.
    #[must_use]
    pub fn ephemeral() -> Cipher {
        static CIPHER: LazyLock<Cipher> = LazyLock::new(|| Cipher::new(EncryptionKey::random()));
        CIPHER.clone()
    }

    /// The id of the cipher's key, which is not secret.
    #[must_use]
    pub fn key_id(&self) -> String {
        self.0.key.id()
    }

    /// Encrypts and authenticates a message.
    #[must_use]
    pub fn encrypt(&self, context: &[u8], message: &[u8]) -> Vec<u8> {
        let mut out = Vec::with_capacity(TRAILER_BYTES + message.len());
        self.encrypt_onto(&mut out, context, |out| out.extend_from_slice(message));
        out
    }

    /// Encrypts in place the message that `write` appends to `out`.
    pub fn encrypt_onto(
        &self,
        out: &mut Vec<u8>,
        context: &[u8],
        write: impl FnOnce(&mut Vec<u8>),
    ) {
        let from = out.len();
        out.extend_from_slice(&CiphertextTrailer::default());
        write(out);
        let (trailer, message) = out[from..].split_at_mut(TRAILER_BYTES);
        trailer.copy_from_slice(&self.encrypt_in_place(context, message));
    }

    /// Authenticates and decrypts a message.
    ///
    /// # Errors
    /// [`EncryptionError::DoesNotOpen`].
    pub fn decrypt(&self, context: &[u8], encrypted: &[u8]) -> Result<Vec<u8>, EncryptionError> {
        let (trailer, message) = encrypted
            .split_first_chunk()
            .filter(|(trailer, _)| trailer[0] == FORMAT)
            .ok_or(EncryptionError::DoesNotOpen)?;
        let mut message = message.to_vec();
        self.decrypt_in_place(context, trailer, &mut message)?;
        Ok(message)
    }

    pub(crate) fn encrypt_in_place(&self, context: &[u8], message: &mut [u8]) -> CiphertextTrailer {
        let number = self
            .0
            .first
            .wrapping_add(self.0.encrypted.fetch_add(1, Ordering::Relaxed).into());
        let mut trailer = [FORMAT; TRAILER_BYTES];
        trailer[1..COUNTER_END].copy_from_slice(&number.to_be_bytes()[1..]);
        let tag = self.key_of(&trailer).seal_in_place_separate_tag(
            nonce_of(&trailer),
            Aad::from(context),
            message,
        );
        trailer[COUNTER_END..].copy_from_slice(
            tag.expect("a message is far below the cipher's 64 GiB")
                .as_ref(),
        );
        trailer
    }

    pub(crate) fn decrypt_in_place(
        &self,
        context: &[u8],
        trailer: &CiphertextTrailer,
        message: &mut [u8],
    ) -> Result<(), EncryptionError> {
        let tag = Tag::from(*trailer.last_chunk().expect("a trailer ends with its tag"));
        let opened = self.key_of(trailer).open_in_place_separate_tag(
            nonce_of(trailer),
            Aad::from(context),
            tag,
            message,
            0..,
        );
        opened.map(drop).map_err(|_| EncryptionError::DoesNotOpen)
    }

    fn key_of(&self, trailer: &CiphertextTrailer) -> Arc<LessSafeKey> {
        let salt: &[u8; SALT_END] = trailer
            .first_chunk()
            .expect("a trailer begins with its salt");
        if let Some(key) = self
            .0
            .by_salt
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .get(salt)
        {
            return key.clone();
        }
        let key = UnboundKey::new(&AES_256_GCM, &self.0.key.derive(salt).0);
        let key = Arc::new(LessSafeKey::new(key.expect("the cipher takes 32 bytes")));
        let mut cached = self
            .0
            .by_salt
            .write()
            .unwrap_or_else(PoisonError::into_inner);
        if cached.len() >= CACHED_KEYS_MAX {
            cached.clear();
        }
        cached.insert(*salt, key.clone());
        key
    }
}

fn nonce_of(trailer: &CiphertextTrailer) -> Nonce {
    let mut nonce = [0; NONCE_LEN];
    nonce[..COUNTER_END - SALT_END].copy_from_slice(&trailer[SALT_END..COUNTER_END]);
    Nonce::assume_unique_for_key(nonce)
}

impl fmt::Debug for Cipher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Cipher({})", self.key_id())
    }
}

impl PartialEq for Cipher {
    fn eq(&self, other: &Cipher) -> bool {
        self.0.key == other.0.key
    }
}

impl Eq for Cipher {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_opens_only_unchanged_with_its_key_and_context() {
        let key = EncryptionKey::random();
        let encrypted = Cipher::new(key.clone()).encrypt(b"row", b"message");
        let later = Cipher::new(key);
        assert_eq!(later.decrypt(b"row", &encrypted).unwrap(), b"message");
        assert_ne!(
            later.encrypt(b"row", b"message")[..SALT_END],
            encrypted[..SALT_END]
        );
        assert!(later.decrypt(b"other", &encrypted).is_err());
        assert!(Cipher::ephemeral().decrypt(b"row", &encrypted).is_err());
        for at in 0..encrypted.len() {
            let mut changed = encrypted.clone();
            changed[at] ^= 1;
            assert!(
                later.decrypt(b"row", &changed).is_err()
                    && later.decrypt(b"row", &encrypted[..at]).is_err()
            );
        }
    }

    #[test]
    fn a_counter_that_comes_round_has_another_salt() {
        let cipher = Cipher::new(EncryptionKey::random());
        let first = cipher.encrypt(b"", b"message");
        assert_ne!(
            cipher.encrypt(b"", b"message")[TRAILER_BYTES..],
            first[TRAILER_BYTES..]
        );
        cipher.0.encrypted.store(1 << 24, Ordering::Relaxed);
        let again = cipher.encrypt(b"", b"message");
        assert_eq!(first[SALT_END..COUNTER_END], again[SALT_END..COUNTER_END]);
        assert_ne!(first[TRAILER_BYTES..], again[TRAILER_BYTES..]);
    }

    /// The test vector was generated with OpenSSL, from the format in the module's description.
    #[test]
    fn the_format_stays() {
        let encrypted = hex::decode(
            "e50102030405060708090a0b0c0d0e0f0a2aad935d682b687b737de41adce822e7d46545089da9",
        )
        .unwrap();
        assert_eq!(
            Cipher::new(EncryptionKey([7; 32]))
                .decrypt(b"row", &encrypted)
                .unwrap(),
            b"message"
        );
    }
}
