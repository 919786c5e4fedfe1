//! The settings that a session gets at its login. A client keeps them on connections from after an `ALTER ROLE … SET`.

use std::collections::{BTreeMap, BTreeSet};

use super::message::columns;
use super::session_state_sql::{PostgresSessionSettings, UNSET};
use crate::field_cursor::text;
use crate::pool::PoolKey;
use crate::session_error::{Result, SessionError};

/// Its rows are those of [`NonDefaultSessionSettings::add`]. It leaves out what only an administrator may change, since no session
/// could restore that.
pub(super) const READ_DEFAULTS: &str = "\
SELECT name, pg_catalog.encode(pg_catalog.convert_to(pg_catalog.current_setting(name), 'UTF8'), 'hex'), \
  COALESCE(pg_catalog.encode(pg_catalog.convert_to(CASE name WHEN 'role' THEN 'none' ELSE boot_val END, 'UTF8'), 'hex'), '00'), \
  of_login.name IS NOT NULL \
FROM pg_catalog.unnest(pg_catalog.string_to_array(pg_catalog.current_setting('quorate.login_settings', true), ',')) AS of_login (name) \
FULL JOIN (SELECT name, boot_val FROM pg_catalog.pg_settings WHERE context = 'user' AND source <> 'default') AS changed USING (name)";

#[derive(Debug)]
struct LoginDefaultValue {
    value: String,
    built_in: String,
    /// Whether it comes from the role or the database. The server's configuration also changes in running sessions.
    is_of_login: bool,
}

/// A new session's settings that are not the built-in ones.
#[derive(Debug, Default)]
pub(super) struct NonDefaultSessionSettings(BTreeMap<String, LoginDefaultValue>);

impl NonDefaultSessionSettings {
    /// Adds a row: the name, the value and the built-in value in hex, and whether the login has set it.
    pub(super) fn add(&mut self, row: &[u8]) -> Result<()> {
        let [name, value, built_in, is_of_login] = columns(row)?;
        let decoded = |digits| match hex::decode(digits) {
            Ok(bytes) => Ok(text(&bytes)),
            Err(_) => Err(SessionError::Protocol("a setting cannot be read")),
        };
        let setting = LoginDefaultValue {
            value: decoded(value)?,
            built_in: decoded(built_in)?,
            is_of_login: is_of_login == b"t",
        };
        let mut name = text(name);
        if name.contains('.') {
            name.make_ascii_lowercase();
        }
        self.0.insert(name, setting);
        Ok(())
    }

    /// The login that still gives these defaults, now that `login` gives `later`. None if that is `login` itself. Its options
    /// override the role's and the database's settings, and a `RESET` returns to them.
    ///
    /// # Errors
    /// `later` has a custom setting that these lack. No option takes its value away.
    pub(super) fn kept_by(
        &self,
        login: &PoolKey,
        later: &NonDefaultSessionSettings,
    ) -> Result<Option<PoolKey>> {
        let mut own = login.clone();
        for (name, value) in self.restored_on(later)? {
            let mut given = login.options.split(|byte| *byte == 0).step_by(2);
            if !given.any(|it| it == name.as_bytes()) {
                own.options
                    .extend([name.as_bytes(), b"\0", value.as_bytes(), b"\0"].concat());
            }
        }
        Ok((own != *login).then_some(own))
    }

    fn restored_on(&self, later: &NonDefaultSessionSettings) -> Result<PostgresSessionSettings> {
        let both = self.0.iter().chain(&later.0);
        let of_login = both.filter(|(_, setting)| setting.is_of_login);
        let mut restored = PostgresSessionSettings::new();
        for name in BTreeSet::from_iter(of_login.map(|(name, _)| name)) {
            let value = match (self.0.get(name), later.0.get(name)) {
                (Some(own), Some(other)) if own.value == other.value => continue,
                (Some(own), _) => &own.value,
                (None, Some(other)) if other.built_in != UNSET => &other.built_in,
                (None, _) => return Err(SessionError::SettingAdded(name.clone())),
            };
            restored.insert(name.clone(), value.clone());
        }
        Ok(restored)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn defaults(rows: &[(&str, &str, &str, bool)]) -> NonDefaultSessionSettings {
        let setting = |&(name, value, built_in, is_of_login): &(&str, &str, &str, bool)| {
            let (value, built_in) = (value.to_owned(), built_in.to_owned());
            (
                name.to_owned(),
                LoginDefaultValue {
                    value,
                    built_in,
                    is_of_login,
                },
            )
        };
        NonDefaultSessionSettings(rows.iter().map(setting).collect())
    }

    #[test]
    fn only_what_the_role_or_database_has_changed_is_restored() {
        let own = defaults(&[
            ("changed", "1", "0", true),
            ("configured", "1", "0", false),
            ("overridden", "1", "0", false),
            ("removed", "1", "0", true),
            ("same", "1", "0", true),
        ]);
        let later = defaults(&[
            ("added", "2", "0", true),
            ("changed", "2", "0", true),
            ("configured", "2", "0", false),
            ("overridden", "2", "0", true),
            ("same", "1", "0", true),
        ]);
        let login = own.kept_by(&PoolKey::default(), &later).unwrap().unwrap();
        let options = text(&login.options).replace('\0', " ");
        assert_eq!(options, "added 0 changed 1 overridden 1 removed 1 ");
        assert_eq!(own.kept_by(&login, &later).unwrap(), None);
        let custom = defaults(&[("app.tenant", "a", UNSET, true)]);
        assert!(own.kept_by(&login, &custom).is_err());
    }
}
