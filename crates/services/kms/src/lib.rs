//! KMS: symmetric keys, their aliases, and whether their resources may be used (`docs/reference/kms.md`).
//!
//! Owns keys and their states. Must not know which resources name a key, or how stored bytes are encrypted.

mod api;
mod ciphertext;
mod controller;
mod key;
mod key_identifiers;
mod policy_and_grants;
mod required_permissions;
mod unusable_keys;

pub use api::KmsService;
pub use controller::KeyController;
pub use required_permissions::{CallingService, complete, key_arn};
pub use unusable_keys::{KeyUseError, UnusableKeyCause, UnusableKeyRecord, bind, require_usable};
