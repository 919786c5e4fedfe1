//! Tells whether a later login of the same user may be another account's. MySQL has no id for an account.

use bytes::BytesMut;
use ring::digest::{Context, SHA256, digest};

/// Digests of what a login has shown of its account.
#[derive(Clone, Default, PartialEq, Eq)]
pub(super) struct AccountFingerprint {
    password: Vec<u8>,
    grants: Vec<u8>,
}

impl AccountFingerprint {
    /// `grants` are the packets of the response to `SHOW GRANTS`.
    pub(super) fn new(password: &str, grants: &[BytesMut]) -> AccountFingerprint {
        let mut context = Context::new(&SHA256);
        for packet in grants {
            // MariaDB shows the password's hash, and a row begins with its length.
            let end = memchr::memmem::find(packet, b" IDENTIFIED ").unwrap_or(packet.len());
            let start = memchr::memmem::find(&packet[..end], b"GRANT ").unwrap_or(0);
            context.update(&packet[start..end]);
        }
        AccountFingerprint {
            password: digest(&SHA256, password.as_bytes()).as_ref().to_vec(),
            grants: context.finish().as_ref().to_vec(),
        }
    }

    /// Whether a client of this account may go on as `later`. With the same password it could log in as that anyway, and with the
    /// same grants it gains nothing.
    pub(super) fn may_become(&self, later: &AccountFingerprint) -> bool {
        self.password == later.password || self.grants == later.grants
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_follows_a_new_password_or_new_grants_but_not_both() {
        let account = |password: &str, table: &str| {
            let row = format!(
                "{}GRANT SELECT ON {table} TO a IDENTIFIED BY '{password}'",
                password.len()
            );
            AccountFingerprint::new(password, &[row.as_str().into()])
        };
        let own = account("old", "mine");
        assert!(
            own.may_become(&account("newer", "mine")) && own.may_become(&account("old", "more"))
        );
        assert!(!own.may_become(&account("newer", "more")));
    }
}
