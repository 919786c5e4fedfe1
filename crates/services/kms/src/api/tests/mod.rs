//! The API on a catalog in memory. Sources: the KMS API reference, and `docs/reference/kms.md`.

mod client;
mod encryption;
mod keys;
mod permissions;
