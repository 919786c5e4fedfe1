//! KMS: symmetric keys, their aliases, and whether their resources may be used (`docs/reference/kms.md`).
//!
//! Owns keys and their states. Must not know which resources name a key, or how stored bytes are encrypted.

mod access;
mod api;
mod ciphertext;
mod controller;
mod key;
mod lock;
mod names;
mod needs;

pub use api::KmsService;
pub use controller::KeyController;
pub use lock::{KeyError, Lock, LockCause, bind, require_usable};
pub use needs::{Via, complete, key_arn};
