//! The stored form of a password: for PostgreSQL a SCRAM-SHA-256 verifier, for MariaDB the hash of `mysql_native_password`,
//! for MySQL that of `caching_sha2_password` besides.

use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use hmac::{Hmac, KeyInit, Mac};
use quorate_mysql::{password_hash, sha2_hash};
use rand::Rng;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

/// The SCRAM iteration count, which is PostgreSQL's default (`scram_iterations`).
const ITERATIONS: u32 = 4096;
const SALT_BYTES: usize = 16;

/// A password hash. For PostgreSQL it is `SCRAM-SHA-256$4096:salt$stored:server` (RFC 5803), and for MariaDB `*` and forty digits.
/// For MySQL, `$A$005$…` precedes MariaDB's form. It is never shown, because it allows offline guessing of the password.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct PasswordVerifier(String);

impl PasswordVerifier {
    /// The hash that MariaDB checks a password against. It is unsalted, so a password always has the same hash.
    #[must_use]
    pub fn native(password: &str) -> PasswordVerifier {
        PasswordVerifier(password_hash(password))
    }

    /// The password hashes for all MySQL versions. The hash for newer versions has a random salt.
    #[must_use]
    pub fn mysql(password: &str) -> PasswordVerifier {
        let sha2 = sha2_hash(password);
        let native = password_hash(password);
        PasswordVerifier(format!("{sha2} {native}"))
    }

    /// The SCRAM verifier that PostgreSQL checks a password against, with a new random salt.
    #[must_use]
    pub fn scram(password: &str) -> PasswordVerifier {
        let mut salt = [0; SALT_BYTES];
        rand::rng().fill_bytes(&mut salt);
        PasswordVerifier::with_salt(password, &salt)
    }

    /// The password hash as text, for `ALTER ROLE … PASSWORD` or `IDENTIFIED`.
    #[must_use]
    pub fn expose(&self) -> &str {
        &self.0
    }

    /// A fingerprint that distinguishes password verifiers without revealing them.
    #[must_use]
    pub fn fingerprint(&self) -> String {
        BASE64.encode(&Sha256::digest(self.0.as_bytes())[..12])
    }

    /// Makes the fingerprint of what an engine was given differ from this one. MariaDB's hash has no salt, and its password may have
    /// been changed by SQL since.
    pub fn mark_unapplied(&self, applied: &mut Option<String>) {
        if *applied == Some(self.fingerprint()) {
            *applied = Some(String::from("asked again"));
        }
    }

    fn with_salt(password: &str, salt: &[u8]) -> PasswordVerifier {
        let salted = salted_password(password.as_bytes(), salt);
        let client_key = mac(&salted, b"Client Key");
        let stored_key = Sha256::digest(client_key);
        let server_key = mac(&salted, b"Server Key");
        let salt = BASE64.encode(salt);
        let stored = BASE64.encode(stored_key);
        let server = BASE64.encode(server_key);
        PasswordVerifier(format!(
            "SCRAM-SHA-256${ITERATIONS}:{salt}${stored}:{server}"
        ))
    }
}

impl fmt::Debug for PasswordVerifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PasswordVerifier(…)")
    }
}

/// `Hi` of RFC 5802: PBKDF2 with one block. The API allows printable ASCII only, on which SASLprep is the identity.
fn salted_password(password: &[u8], salt: &[u8]) -> [u8; 32] {
    let first = mac(password, &[salt, &1_u32.to_be_bytes()].concat());
    let mut block = first;
    let mut sum = first;
    for _ in 1..ITERATIONS {
        block = mac(password, &block);
        for (s, b) in sum.iter_mut().zip(block) {
            *s ^= b;
        }
    }
    sum
}

fn mac(key: &[u8], message: &[u8]) -> [u8; 32] {
    let mut mac = Hmac::<Sha256>::new_from_slice(key).expect("HMAC takes keys of any length");
    mac.update(message);
    mac.finalize().into_bytes().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_verifier_is_what_postgresql_computes() {
        // The example exchange of RFC 7677: user `user`, password `pencil`.
        let salt = BASE64.decode("W22ZaJ0SNY7soEsUEjb6gQ==").unwrap();
        let verifier = PasswordVerifier::with_salt("pencil", &salt);
        assert_eq!(
            verifier.expose(),
            "SCRAM-SHA-256$4096:W22ZaJ0SNY7soEsUEjb6gQ==$WG5d8oPm3OtcPnkdi4Uo7BkeZkBFzpcXkuLmtbsT4qY=:wfPLwcE6nTWhTAmQ7tl2KeoiWGPlZqQxSrmfPwDl2dU="
        );
    }

    #[test]
    fn two_verifiers_of_a_password_differ() {
        assert_ne!(
            PasswordVerifier::scram("secret99"),
            PasswordVerifier::scram("secret99")
        );
    }

    #[test]
    fn debug_output_shows_nothing() {
        assert_eq!(
            format!("{:?}", PasswordVerifier::scram("secret99")),
            "PasswordVerifier(…)"
        );
    }
}
