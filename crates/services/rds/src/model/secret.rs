//! One secret as the catalog has it.

use std::fmt;

use rand::Rng;
use serde::{Deserialize, Serialize};

use quorate_base::UnixMillis;
use quorate_control::Record;

use crate::model::rotation_schedule::Schedule;

/// As AWS's: from what needs no quoting in shells and addresses.
const LETTERS: &[u8] = b"ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz23456789-_.~";
const PASSWORD_CHARS: usize = 28;
/// ARNs end in a dash and so many random letters, names do not.
const SUFFIX_CHARS: usize = 6;

/// User and password of a master. Id in the catalog: as its ARN ends, `rds!db-…-AbCdEf`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Secret {
    /// When it was made.
    pub created_at: UnixMillis,
    /// When its password was last changed.
    pub changed_at: UnixMillis,
    /// `MasterUserSecretKmsKeyId`.
    pub key: Option<String>,
    /// The master user.
    pub username: String,
    /// `AWSCURRENT`.
    pub current: SecretVersion,
    /// `AWSPREVIOUS`.
    pub previous: Option<SecretVersion>,
    /// `RotationRules`.
    #[serde(default)]
    pub schedule: Schedule,
}

/// A password that a secret has or had.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecretVersion {
    /// `VersionId`.
    pub id: String,
    /// In clear text: that is what the secret is there for.
    pub password: String,
}

impl fmt::Debug for SecretVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SecretVersion({}, …)", self.id)
    }
}

impl SecretVersion {
    pub(crate) fn random() -> SecretVersion {
        SecretVersion {
            id: uuid(),
            password: letters(LETTERS, PASSWORD_CHARS),
        }
    }
}

impl Secret {
    /// The secret with another password.
    pub(crate) fn rotated(&self) -> Secret {
        Secret {
            changed_at: UnixMillis::now(),
            current: SecretVersion::random(),
            previous: Some(self.current.clone()),
            ..self.clone()
        }
    }
}

impl Record for Secret {
    const TABLE: &'static str = "rds/secret";
    const VERSION: u32 = 1;
}

/// An id for a new secret of a `db` or a `cluster`.
pub(crate) fn new_id(kind: &str) -> String {
    let alphabet = &LETTERS[..LETTERS.len() - 4];
    format!("rds!{kind}-{}-{}", uuid(), letters(alphabet, SUFFIX_CHARS))
}

/// The name of the secret with this id.
pub(crate) fn name_of(id: &str) -> &str {
    &id[..id.len().saturating_sub(SUFFIX_CHARS + 1)]
}

fn letters(alphabet: &[u8], count: usize) -> String {
    let mut random = rand::rng();
    let one = |_| char::from(alphabet[random.random_range(0..alphabet.len())]);
    (0..count).map(one).collect()
}

/// Version 4.
fn uuid() -> String {
    let mut bytes: [u8; 16] = rand::random();
    bytes[6] = bytes[6] & 0x0f | 0x40;
    bytes[8] = bytes[8] & 0x3f | 0x80;
    let text: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    let parts = [
        &text[..8],
        &text[8..12],
        &text[12..16],
        &text[16..20],
        &text[20..],
    ];
    parts.join("-")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_is_a_name_and_six_letters() {
        let id = new_id("db");
        let name = name_of(&id);
        assert_eq!((name.len(), id.len()), (7 + 36, 7 + 36 + 7));
        assert!(name.starts_with("rds!db-"));
        assert!(
            !format!("{:?}", SecretVersion::random()).contains(&SecretVersion::random().password)
        );
    }
}
