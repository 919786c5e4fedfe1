//! Keys, and bytes that only their key opens.
//!
//! Owns the cipher and the form of sealed bytes. Must not know what it seals, or who keeps a key.

mod cipher;
mod key;
mod mark;
mod scratch;
mod stream;

pub use cipher::{Cipher, SEAL_BYTES};
pub use key::{Key, SealError};
pub use mark::SealMark;
pub use scratch::{ScratchFile, ScratchPages, ScratchReader};
pub use stream::{SealedReader, SealedWriter};
