//! Generates RDS resource ids, which never change and are never reused.

use rand::RngExt;

const RESOURCE_ID_LETTERS: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";

const RESOURCE_ID_LENGTH: usize = 26;

/// Generates a new random resource id with the prefix `kind`, as in `db-ABCDEFGHIJKLMNOPQRSTUVWXYZ`.
#[must_use]
pub fn resource_id(kind: &str) -> String {
    let mut random = rand::rng();
    let letters = (0..RESOURCE_ID_LENGTH).map(|_| {
        char::from(RESOURCE_ID_LETTERS[random.random_range(0..RESOURCE_ID_LETTERS.len())])
    });
    format!("{kind}-{}", letters.collect::<String>())
}
