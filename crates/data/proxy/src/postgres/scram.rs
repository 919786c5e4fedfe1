//! The server's side of SCRAM-SHA-256 (RFC 5802), without channel binding.

use std::collections::HashMap;
use std::num::NonZeroU32;
use std::sync::Mutex;

use base64::prelude::{BASE64_STANDARD as BASE64, Engine};
use ring::{digest, hmac, pbkdf2};
use subtle::ConstantTimeEq;

use crate::session_error::{Result, SessionError};

const ITERATIONS: NonZeroU32 = NonZeroU32::new(4_096).expect("it is not zero");
const MALFORMED: SessionError = SessionError::Protocol("malformed SCRAM message");

/// Each user's password with its derived key: the derivation takes milliseconds.
pub(crate) struct ScramKeyCache {
    salt: [u8; 16],
    by_user: Mutex<HashMap<String, (String, [u8; 32])>>,
}

impl Default for ScramKeyCache {
    fn default() -> ScramKeyCache {
        ScramKeyCache {
            salt: rand::random(),
            by_user: Mutex::default(),
        }
    }
}

impl ScramKeyCache {
    pub(super) fn salted(&self, user: &str, password: &str) -> [u8; 32] {
        let mut by_user = self.by_user.lock().expect("no holder of the lock panics");
        if let Some((_, key)) = by_user.get(user).filter(|(known, _)| known == password) {
            return *key;
        }
        // As PostgreSQL does, a password that SASLprep refuses is used as it is.
        let normal = stringprep::saslprep(password).unwrap_or(password.into());
        let mut key = [0; 32];
        pbkdf2::derive(
            pbkdf2::PBKDF2_HMAC_SHA256,
            ITERATIONS,
            &self.salt,
            normal.as_bytes(),
            &mut key,
        );
        by_user.insert(user.to_owned(), (password.to_owned(), key));
        key
    }
}

pub(super) struct ScramExchange {
    client_first: String,
    pub(super) challenge: String,
    /// The expected text of the client's final SCRAM message, without its proof.
    expected: String,
}

fn sign(key: &[u8], text: &str) -> hmac::Tag {
    hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), text.as_bytes())
}

impl ScramExchange {
    pub(super) fn begin(keys: &ScramKeyCache, first: &str) -> Result<ScramExchange> {
        let (header, bare) = first
            .split_at_checked(3)
            .filter(|(header, _)| matches!(*header, "n,," | "y,,"))
            .ok_or(MALFORMED)?;
        let theirs = bare
            .split(',')
            .find_map(|part| part.strip_prefix("r="))
            .ok_or(MALFORMED)?;
        let nonce = format!("{theirs}{}", BASE64.encode(rand::random::<[u8; 18]>()));
        Ok(ScramExchange {
            client_first: bare.to_owned(),
            challenge: format!("r={nonce},s={},i={ITERATIONS}", BASE64.encode(keys.salt)),
            expected: format!("c={},r={nonce}", BASE64.encode(header)),
        })
    }

    /// Verifies the client's proof, and returns the server's final SCRAM message if it is valid.
    pub(super) fn finish(&self, salted: &[u8], last: &str) -> Option<String> {
        let proof = BASE64
            .decode(last.strip_prefix(&self.expected)?.strip_prefix(",p=")?)
            .ok()?;
        let signed = format!("{},{},{}", self.client_first, self.challenge, self.expected);
        let client_key = sign(salted, "Client Key");
        let signature = sign(
            digest::digest(&digest::SHA256, client_key.as_ref()).as_ref(),
            &signed,
        );
        let right = Vec::from_iter(
            client_key
                .as_ref()
                .iter()
                .zip(signature.as_ref())
                .map(|(a, b)| a ^ b),
        );
        bool::from(right.ct_eq(&proof)).then(|| {
            format!(
                "v={}",
                BASE64.encode(sign(sign(salted, "Server Key").as_ref(), &signed))
            )
        })
    }
}
