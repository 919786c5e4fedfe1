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

use crate::key::{Key, SealError};

/// The bytes that sealing adds to a message.
pub const SEAL_BYTES: usize = 32;
const FORMAT: u8 = 0xe5;
const SALT_END: usize = 13;
const COUNTER_END: usize = 16;
/// A store has one salt for each start, and for each 16 million messages.
const CACHED_KEYS_MAX: usize = 4_096;

pub(crate) type Seal = [u8; SEAL_BYTES];

/// Seals and opens messages with one key. Cheap to clone.
///
/// Each message has a `context`, such as the key of its row. It is not stored, and the message opens only with it.
#[derive(Clone)]
pub struct Cipher(Arc<Inner>);

struct Inner {
    key: Key,
    first: u128,
    sealed: AtomicU64,
    by_salt: RwLock<BTreeMap<[u8; SALT_END], Arc<LessSafeKey>>>,
}

impl Cipher {
    /// The cipher of a key.
    #[must_use]
    pub fn new(key: Key) -> Cipher {
        Cipher(Arc::new(Inner {
            key,
            first: rand::random(),
            sealed: AtomicU64::new(0),
            by_salt: RwLock::default(),
        }))
    }

    /// A cipher whose key ends with this process, for temporary files and for tests.
    #[must_use]
    pub fn ephemeral() -> Cipher {
        static CIPHER: LazyLock<Cipher> = LazyLock::new(|| Cipher::new(Key::random()));
        CIPHER.clone()
    }

    /// The public name of its key.
    #[must_use]
    pub fn key_id(&self) -> String {
        self.0.key.id()
    }

    /// Encrypts and authenticates a message.
    #[must_use]
    pub fn seal(&self, context: &[u8], message: &[u8]) -> Vec<u8> {
        let mut out = Vec::with_capacity(SEAL_BYTES + message.len());
        self.seal_onto(&mut out, context, |out| out.extend_from_slice(message));
        out
    }

    /// Seals the message that `write` appends to `out`, where it lies.
    pub fn seal_onto(&self, out: &mut Vec<u8>, context: &[u8], write: impl FnOnce(&mut Vec<u8>)) {
        let from = out.len();
        out.extend_from_slice(&Seal::default());
        write(out);
        let (seal, message) = out[from..].split_at_mut(SEAL_BYTES);
        seal.copy_from_slice(&self.seal_in_place(context, message));
    }

    /// The message that was sealed.
    ///
    /// # Errors
    /// [`SealError::DoesNotOpen`].
    pub fn open(&self, context: &[u8], sealed: &[u8]) -> Result<Vec<u8>, SealError> {
        let (seal, message) = sealed
            .split_first_chunk()
            .filter(|(seal, _)| seal[0] == FORMAT)
            .ok_or(SealError::DoesNotOpen)?;
        let mut message = message.to_vec();
        self.open_in_place(context, seal, &mut message)?;
        Ok(message)
    }

    pub(crate) fn seal_in_place(&self, context: &[u8], message: &mut [u8]) -> Seal {
        let number = self
            .0
            .first
            .wrapping_add(self.0.sealed.fetch_add(1, Ordering::Relaxed).into());
        let mut seal = [FORMAT; SEAL_BYTES];
        seal[1..COUNTER_END].copy_from_slice(&number.to_be_bytes()[1..]);
        let tag = self.key_of(&seal).seal_in_place_separate_tag(
            nonce_of(&seal),
            Aad::from(context),
            message,
        );
        seal[COUNTER_END..].copy_from_slice(
            tag.expect("a message is far below the cipher's 64 GiB")
                .as_ref(),
        );
        seal
    }

    pub(crate) fn open_in_place(
        &self,
        context: &[u8],
        seal: &Seal,
        message: &mut [u8],
    ) -> Result<(), SealError> {
        let tag = Tag::from(*seal.last_chunk().expect("a seal ends with its tag"));
        let opened = self.key_of(seal).open_in_place_separate_tag(
            nonce_of(seal),
            Aad::from(context),
            tag,
            message,
            0..,
        );
        opened.map(drop).map_err(|_| SealError::DoesNotOpen)
    }

    fn key_of(&self, seal: &Seal) -> Arc<LessSafeKey> {
        let salt: &[u8; SALT_END] = seal.first_chunk().expect("a seal begins with its salt");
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

fn nonce_of(seal: &Seal) -> Nonce {
    let mut nonce = [0; NONCE_LEN];
    nonce[..COUNTER_END - SALT_END].copy_from_slice(&seal[SALT_END..COUNTER_END]);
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
        let key = Key::random();
        let sealed = Cipher::new(key.clone()).seal(b"row", b"message");
        let later = Cipher::new(key);
        assert_eq!(later.open(b"row", &sealed).unwrap(), b"message");
        assert_ne!(
            later.seal(b"row", b"message")[..SALT_END],
            sealed[..SALT_END]
        );
        assert!(later.open(b"other", &sealed).is_err());
        assert!(Cipher::ephemeral().open(b"row", &sealed).is_err());
        for at in 0..sealed.len() {
            let mut changed = sealed.clone();
            changed[at] ^= 1;
            assert!(
                later.open(b"row", &changed).is_err() && later.open(b"row", &sealed[..at]).is_err()
            );
        }
    }

    #[test]
    fn a_counter_that_comes_round_has_another_salt() {
        let cipher = Cipher::new(Key::random());
        let first = cipher.seal(b"", b"message");
        assert_ne!(
            cipher.seal(b"", b"message")[SEAL_BYTES..],
            first[SEAL_BYTES..]
        );
        cipher.0.sealed.store(1 << 24, Ordering::Relaxed);
        let again = cipher.seal(b"", b"message");
        assert_eq!(first[SALT_END..COUNTER_END], again[SALT_END..COUNTER_END]);
        assert_ne!(first[SEAL_BYTES..], again[SEAL_BYTES..]);
    }

    /// OpenSSL made these bytes from the description above.
    #[test]
    fn the_format_stays() {
        let sealed = hex::decode(
            "e50102030405060708090a0b0c0d0e0f0a2aad935d682b687b737de41adce822e7d46545089da9",
        )
        .unwrap();
        assert_eq!(
            Cipher::new(Key([7; 32])).open(b"row", &sealed).unwrap(),
            b"message"
        );
    }
}
