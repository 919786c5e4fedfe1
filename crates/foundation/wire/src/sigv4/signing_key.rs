//! Secrets and the keys derived from them, kept because the derivation costs four HMACs.

use std::collections::HashMap;
use std::fmt;
use std::sync::Mutex;

use ring::digest::{SHA256, digest};
use ring::hmac::{HMAC_SHA256, Key, sign};

use crate::sigv4::claimed_signature::CredentialScope;

/// Derived keys kept at most; a client uses one a day for each service and region.
const KEYS_MAX: usize = 1024;

/// A secret access key. Never printed.
#[derive(Clone, PartialEq, Eq)]
pub struct SecretAccessKey(String);

impl SecretAccessKey {
    /// Wraps a secret.
    #[must_use]
    pub fn new(text: impl Into<String>) -> SecretAccessKey {
        SecretAccessKey(text.into())
    }
}

impl fmt::Debug for SecretAccessKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(…)")
    }
}

/// A derived signing key, with the two blocks that begin each of its HMACs already hashed.
#[derive(Clone)]
pub(crate) struct SigningKey(Key);

impl SigningKey {
    pub(crate) fn sign(&self, message: &[u8]) -> HexDigest {
        HexDigest::new(sign(&self.0, message).as_ref())
    }
}

/// A SHA-256 hash or HMAC in lower-case hexadecimal.
pub(crate) struct HexDigest([u8; 64]);

impl HexDigest {
    pub(crate) fn of(message: &[u8]) -> HexDigest {
        HexDigest::new(digest(&SHA256, message).as_ref())
    }

    fn new(digest: &[u8]) -> HexDigest {
        let mut text = [0; 64];
        hex::encode_to_slice(digest, &mut text).expect("SHA-256 has 32 bytes");
        HexDigest(text)
    }

    pub(crate) fn as_str(&self) -> &str {
        str::from_utf8(&self.0).expect("digits are ASCII")
    }
}

/// HMAC-SHA-256 of one message.
fn hmac(key: &[u8], message: &[u8]) -> [u8; 32] {
    let tag = sign(&Key::new(HMAC_SHA256, key), message);
    tag.as_ref().try_into().expect("SHA-256 has 32 bytes")
}

/// A cache of derived signing keys, by access key id and scope. Each is stored with its secret, so that an id that was reissued
/// with a new secret misses the cache.
#[derive(Default)]
pub(crate) struct SigningKeyCache {
    kept: Mutex<HashMap<CredentialScope, (SecretAccessKey, SigningKey)>>,
}

impl SigningKeyCache {
    /// Derives the SigV4 signing key of a credential scope from the secret key, or returns the cached one.
    pub(crate) fn derive(&self, scope: &CredentialScope, secret: &SecretAccessKey) -> SigningKey {
        let mut kept = self.kept.lock().expect("no holder of the lock panics");
        if let Some((from, key)) = kept.get(scope)
            && from == secret
        {
            return key.clone();
        }
        let mut key = hmac(format!("AWS4{}", secret.0).as_bytes(), scope.day.as_bytes());
        for part in [&scope.region, &scope.service] {
            key = hmac(&key, part.as_bytes());
        }
        let key = SigningKey(Key::new(HMAC_SHA256, &hmac(&key, b"aws4_request")));
        if kept.len() >= KEYS_MAX {
            // Clearing the whole cache is cheap: signing keys are valid for one day, so most entries are obsolete.
            kept.clear();
        }
        kept.insert(scope.clone(), (secret.clone(), key.clone()));
        key
    }
}
