//! Random identifiers.

/// A version 4 UUID.
#[must_use]
pub fn new_uuid() -> String {
    uuid::Builder::from_random_bytes(rand::random())
        .into_uuid()
        .to_string()
}
