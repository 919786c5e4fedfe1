//! Keys and authenticated encryption.
//!
//! Owns the cipher and the ciphertext format. Must not know what it encrypts, or who keeps a key.

mod cipher;
mod folder_marker;
mod key;
mod scratch;
mod stream;

pub use cipher::{Cipher, TRAILER_BYTES};
pub use folder_marker::EncryptionMarkerFile;
pub use key::{EncryptionError, EncryptionKey};
pub use scratch::{EncryptedPageSlots, ScratchFile, ScratchReader};
pub use stream::{DecryptingReader, EncryptingWriter};
