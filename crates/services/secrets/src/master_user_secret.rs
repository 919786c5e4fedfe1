//! The secret of a master password as the catalog has it.

use std::fmt;

use quorate_base::{AccountId, RegionName};
use quorate_wire::framework::TagMap;
use rand::RngExt;
use serde::{Deserialize, Serialize};

use quorate_base::UnixMillis;
use quorate_control::Record;

use crate::rotation_schedule::RotationSchedule;

/// The characters of generated passwords. As at AWS, none needs quoting in shells or URLs.
const LETTERS: &[u8] = b"ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz23456789-_.~";
const PASSWORD_CHARS: usize = 28;
/// The number of random letters after the last dash of a secret's ARN. Its name lacks them.
const SUFFIX_CHARS: usize = 6;

/// A database's master user and password. Id in the catalog: as its ARN ends, `rds!db-…-AbCdEf`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MasterUserSecret {
    /// When the secret was created.
    pub created_at: UnixMillis,
    /// When the secret's password was last changed.
    pub changed_at: UnixMillis,
    /// The secret's KMS key, from the database's `MasterUserSecretKmsKeyId`.
    pub key: Option<String>,
    /// The name of the database's master user.
    pub username: String,
    /// The current password: the secret's version with the staging label `AWSCURRENT`.
    pub current: MasterPasswordVersion,
    /// The previous password, if any: the secret's version with the staging label `AWSPREVIOUS`.
    pub previous: Option<MasterPasswordVersion>,
    /// The secret's rotation schedule: the API's `RotationRules`.
    #[serde(default)]
    pub schedule: RotationSchedule,
    /// The secret's own tags; none until a user changes them. Until then it has its database's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) tags: Option<TagMap>,
}

/// A password that a secret has or had.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MasterPasswordVersion {
    /// The `VersionId` of this version of the secret.
    pub id: String,
    /// The password in clear text, which the secret must be able to return.
    pub password: String,
}

impl fmt::Debug for MasterPasswordVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "MasterPasswordVersion({}, …)", self.id)
    }
}

impl MasterPasswordVersion {
    pub(crate) fn random() -> MasterPasswordVersion {
        MasterPasswordVersion {
            id: quorate_base::new_uuid(),
            password: letters(LETTERS, PASSWORD_CHARS),
        }
    }
}

impl MasterUserSecret {
    /// A secret with a random password.
    #[must_use]
    pub fn new(username: &str, key: Option<String>) -> MasterUserSecret {
        let now = UnixMillis::now();
        MasterUserSecret {
            created_at: now,
            changed_at: now,
            key,
            username: username.to_owned(),
            current: MasterPasswordVersion::random(),
            previous: None,
            schedule: RotationSchedule::default(),
            tags: None,
        }
    }

    /// The secret with another password.
    #[must_use]
    pub fn rotated(&self) -> MasterUserSecret {
        MasterUserSecret {
            changed_at: UnixMillis::now(),
            current: MasterPasswordVersion::random(),
            previous: Some(self.current.clone()),
            ..self.clone()
        }
    }
}

impl Record for MasterUserSecret {
    const TABLE: &'static str = "rds/secret";
    const VERSION: u32 = 1;
}

/// An id for a new secret of a `db` or a `cluster`.
#[must_use]
pub fn new_id(kind: &str) -> String {
    let alphabet = &LETTERS[..LETTERS.len() - 4];
    format!(
        "rds!{kind}-{}-{}",
        quorate_base::new_uuid(),
        letters(alphabet, SUFFIX_CHARS)
    )
}

/// The ARN of the secret with this id.
#[must_use]
pub fn arn(region: &RegionName, account: &AccountId, id: &str) -> String {
    format!("arn:aws:secretsmanager:{region}:{account}:secret:{id}")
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
            !format!("{:?}", MasterPasswordVersion::random())
                .contains(&MasterPasswordVersion::random().password)
        );
    }
}
