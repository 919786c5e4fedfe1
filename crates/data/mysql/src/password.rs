//! Password hashes: MariaDB `mysql_native_password`'s twofold SHA-1, MySQL `caching_sha2_password`'s digest.
//!
//! Every client of MySQL 5.7, 8 and MariaDB can log in with `mysql_native_password`. Its hash has no salt: anyone who reads it
//! can try passwords, and can log in with no more than it. Neither hash is ever shown.

use quorate_engines::EngineError;
use rand::Rng;
use sha1::Sha1;
use sha2::{Digest, Sha256};

use crate::flavour::Flavour;
use crate::install::MysqlVersion;

/// The authentication plugin of older clients. MySQL 9 lacks it.
pub(crate) const NATIVE: &str = "mysql_native_password";
/// From this version on, RDS creates accounts with SHA-2 authentication.
const SHA2_SINCE: MysqlVersion = MysqlVersion(8, 4, 0);
/// The prefix of a `caching_sha2_password` digest with 5,000 rounds.
const SHA2_MARK: &str = "$A$005$";
const SHA2_ROUNDS: usize = 5_000;
const SALT_CHARS: usize = 20;
const DIGEST_CHARS: usize = 43;
const DIGITS: &[u8; 64] = b"./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";

/// The stored hashes of one password.
#[derive(Clone, PartialEq, Eq)]
pub struct PasswordHash {
    native: String,
    /// MySQL's SHA-2 hash; none if the password is only for MariaDB.
    sha2: Option<String>,
}

impl PasswordHash {
    /// Parses the output of [`password_hash`], optionally preceded by that of [`sha2_hash`] and a space.
    ///
    /// # Errors
    /// [`EngineError::Parameter`] for anything else: a clear password must never reach the server.
    pub fn parse(text: &str) -> Result<PasswordHash, EngineError> {
        let (sha2, native) = match text.split_once(' ') {
            Some((sha2, native)) => (Some(sha2), native),
            None => (None, text),
        };
        if is_native(native) && sha2.is_none_or(is_sha2) {
            return Ok(PasswordHash {
                native: native.to_owned(),
                sha2: sha2.map(str::to_owned),
            });
        }
        Err(EngineError::Parameter {
            parameter: String::from("master password"),
            why: String::from("it is not a password hash"),
        })
    }

    pub(crate) fn native(&self) -> &str {
        &self.native
    }

    /// The clause after `IDENTIFIED` in a statement for this server. MySQL 8.0 gets native passwords, which all clients support,
    /// as at AWS.
    pub(crate) fn identified(&self, flavour: Flavour, version: MysqlVersion) -> String {
        match (flavour, &self.sha2) {
            (Flavour::Mariadb, _) => format!("BY PASSWORD '{}'", self.native),
            (Flavour::Mysql, Some(sha2)) if version >= SHA2_SINCE => {
                format!("WITH caching_sha2_password AS '{sha2}'")
            }
            (Flavour::Mysql, _) => format!("WITH {NATIVE} AS '{}'", self.native),
        }
    }
}

fn is_native(text: &str) -> bool {
    let digits = text.strip_prefix('*').filter(|digits| digits.len() == 40);
    digits.is_some_and(|digits| digits.bytes().all(|b| b.is_ascii_hexdigit()))
}

fn is_sha2(text: &str) -> bool {
    let digest = text.strip_prefix(SHA2_MARK);
    digest.is_some_and(|digest| {
        digest.len() == SALT_CHARS + DIGEST_CHARS && digest.bytes().all(|b| DIGITS.contains(&b))
    })
}

impl std::fmt::Debug for PasswordHash {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("PasswordHash(…)")
    }
}

/// MariaDB's hash of a password, as `SELECT PASSWORD('…')` gives it.
#[must_use]
pub fn password_hash(password: &str) -> String {
    let twice = Sha1::digest(Sha1::digest(password.as_bytes()));
    format!("*{}", hex::encode_upper(twice))
}

/// MySQL's hash of a password, with a new random salt.
#[must_use]
pub fn sha2_hash(password: &str) -> String {
    let mut salt = [0; SALT_CHARS];
    rand::rng().fill_bytes(&mut salt);
    let salt = salt.map(|byte| DIGITS[usize::from(byte) % DIGITS.len()]);
    let digest = sha256_crypt(password.as_bytes(), &salt);
    format!("{SHA2_MARK}{}{digest}", String::from_utf8_lossy(&salt))
}

/// The scheme of `crypt(3)` for `$5$` (Drepper, 2008). Libraries for it cut salts at 16 bytes, and MySQL's have 20.
fn sha256_crypt(password: &[u8], salt: &[u8]) -> String {
    let hash = |parts: &[&[u8]]| -> [u8; 32] {
        let mut digest = Sha256::new();
        parts.iter().for_each(|part| digest.update(part));
        digest.finalize().into()
    };
    let filled = |digest: [u8; 32], bytes: usize| -> Vec<u8> {
        digest.into_iter().cycle().take(bytes).collect()
    };
    let length = password.len();
    let first = hash(&[password, salt, password]);
    let mut begin = [password, salt, &filled(first, length)].concat();
    let mut bits = length;
    while bits > 0 {
        begin.extend_from_slice(if bits % 2 == 1 { &first } else { password });
        bits /= 2;
    }
    let mut sum = hash(&[&begin]);
    let long_password = filled(hash(&[&password.repeat(length)]), length);
    let salts = 16 + usize::from(sum[0]);
    let long_salt = filled(hash(&[&salt.repeat(salts)]), salt.len());
    for round in 0..SHA2_ROUNDS {
        let is_odd = round % 2 == 1;
        let (before, after): (&[u8], &[u8]) = if is_odd {
            (&long_password, &sum)
        } else {
            (&sum, &long_password)
        };
        let salt: &[u8] = if round % 3 == 0 { &[] } else { &long_salt };
        let again: &[u8] = if round % 7 == 0 { &[] } else { &long_password };
        sum = hash(&[before, salt, again, after]);
    }
    printed(&sum)
}

/// Encodes a digest in the base 64 of `crypt(3)`, with that scheme's byte order.
fn printed(sum: &[u8; 32]) -> String {
    let mut text = String::with_capacity(DIGEST_CHARS);
    let mut print = |bytes: [u8; 3], digits: u32| {
        let value = u32::from_be_bytes([0, bytes[0], bytes[1], bytes[2]]);
        for digit in 0..digits {
            let at = value >> (6 * digit) & 63;
            text.push(char::from(DIGITS[at as usize]));
        }
    };
    let mut a = 0;
    let mut b = 10;
    let mut c = 20;
    for _ in 0..10 {
        print([sum[a], sum[b], sum[c]], 4);
        (a, b, c) = (c + 1, a + 1, b + 1);
    }
    print([0, sum[31], sum[30]], 3);
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hash_is_what_mariadb_computes() {
        // The test vector is from MariaDB's manual, under `PASSWORD()`.
        let hash = password_hash("notagoodpwd");
        assert_eq!(hash, "*3A70EE9FC6594F88CE9E959CD51C5A1C002DC937");
        assert!(PasswordHash::parse(&hash).is_ok());
    }

    #[test]
    fn a_digest_is_what_mysql_computes() {
        // The test vector is from `mysql.user` of MySQL 8.4.2.
        let salt = hex::decode("010A36623F145728150156284B3F153D631A480A").unwrap();
        let digest = sha256_crypt(b"A much longer password than the digest is, 2026", &salt);
        assert_eq!(digest, "uBw9hJ0Ri31MvJpHNK5eerNTW/ggEysy7q5Pkz6ifF0");
        let short = sha256_crypt(b"pencil", b"abcdefghijklmnopqrst");
        assert_eq!(short, "4tJq.DD8cNJHrmRUVhRg/fJU0.h61.7lbhi0qG4skf5");
        let sha2 = sha2_hash("pencil");
        assert_ne!(sha2, sha2_hash("pencil"));
        let native = password_hash("pencil");
        let both = PasswordHash::parse(&format!("{sha2} {native}")).unwrap();
        for (flavour, version, reported) in [
            (
                Flavour::Mysql,
                MysqlVersion(9, 7, 4),
                format!("WITH caching_sha2_password AS '{sha2}'"),
            ),
            (
                Flavour::Mysql,
                MysqlVersion(8, 0, 46),
                format!("WITH mysql_native_password AS '{native}'"),
            ),
            (
                Flavour::Mariadb,
                MysqlVersion(10, 11, 19),
                format!("BY PASSWORD '{native}'"),
            ),
        ] {
            assert_eq!(both.identified(flavour, version), reported);
        }
    }

    #[test]
    fn a_clear_password_is_refused() {
        for text in [
            "secret",
            "*secret",
            "*3A70EE9FC6594F88CE9E959CD51C5A1C002DC93'",
            "$A$005$abcdefghijklmnopqrst *3A70EE9FC6594F88CE9E959CD51C5A1C002DC937",
            "secret *3A70EE9FC6594F88CE9E959CD51C5A1C002DC937",
            "$A$005$abcdefghijklmnopqr'/4tJq.DD8cNJHrmRUVhRg/fJU0.h61.7lbhi0qG4skf5",
        ] {
            assert!(PasswordHash::parse(text).is_err(), "{text}");
        }
    }
}
