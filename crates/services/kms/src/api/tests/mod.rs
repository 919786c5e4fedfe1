//! Tests of the KMS API on an in-memory catalog. Sources: the KMS API reference, and `docs/reference/kms.md`.

mod client;
mod encryption;
mod keys;
mod permissions;
