//! The SQL that reads a session's state from one server connection, and restores it on another.

use std::collections::BTreeMap;

/// A session's settings, by name.
pub(super) type PostgresSessionSettings = BTreeMap<String, String>;

pub(super) const APPLICATION_NAME: &str = "application_name";
/// The pseudo setting name under which the session inspection query returns a reason to pin the connection.
pub(super) const PIN: &str = "";
/// The pseudo setting name under which that query says that the server's process has made temporary objects.
pub(super) const TEMPORARY_SCHEMA: &str = " ";

/// The value of a custom setting that the session has used, and that has no value now. No real value has a NUL.
pub(super) const UNSET: &str = "\0";

/// `DISCARD ALL`, in a form that a transaction block allows. The plans of routines have constants from their first caller's settings.
const RESET: &str = "RESET ROLE;RESET ALL;CLOSE ALL;DEALLOCATE ALL;UNLISTEN *;DISCARD PLANS;DISCARD TEMP;DISCARD SEQUENCES;SELECT pg_catalog.pg_advisory_unlock_all();";

/// The query that reads a session's state. Its rows are names with values, which are UTF-8 in hex. The role is given by its OID,
/// since another role may get its name.
pub(super) const INSPECTION: &str = "\
SELECT pg_catalog.lower(unset COLLATE \"C\"), '00' FROM pg_catalog.string_to_table(pg_catalog.current_setting('quorate.unset_settings', true), ',') AS unset \
UNION ALL SELECT n, pg_catalog.encode(pg_catalog.convert_to(v, 'UTF8'), 'hex') FROM (\
SELECT name, pg_catalog.current_setting(name) FROM pg_catalog.pg_settings WHERE source = 'session' AND name NOT IN ('transaction_isolation', 'transaction_read_only', 'transaction_deferrable') \
UNION ALL SELECT pg_catalog.lower(custom COLLATE \"C\"), CASE WHEN custom = 'role' AND pg_catalog.current_setting('role') <> 'none' \
  THEN (SELECT oid::pg_catalog.text FROM pg_catalog.pg_roles WHERE rolname = CURRENT_USER) ELSE pg_catalog.current_setting(custom) END \
  FROM pg_catalog.string_to_table(pg_catalog.current_setting('quorate.custom_settings', true), ',') AS custom \
UNION ALL SELECT ' ', '' WHERE pg_catalog.pg_my_temp_schema() <> 0 \
UNION ALL SELECT '', 'temporary objects' WHERE EXISTS (SELECT FROM pg_catalog.pg_depend \
  WHERE refclassid = 'pg_catalog.pg_namespace'::pg_catalog.regclass AND refobjid = pg_catalog.pg_my_temp_schema()) \
UNION ALL SELECT '', 'an advisory lock' WHERE EXISTS (SELECT FROM pg_catalog.pg_locks WHERE locktype = 'advisory' AND pid = pg_catalog.pg_backend_pid()) \
UNION ALL SELECT '', 'LISTEN' WHERE EXISTS (SELECT FROM pg_catalog.pg_listening_channels()) \
UNION ALL SELECT '', 'a cursor WITH HOLD' WHERE EXISTS (SELECT FROM pg_catalog.pg_cursors WHERE is_holdable) \
UNION ALL SELECT '', 'PREPARE in SQL' WHERE EXISTS (SELECT FROM pg_catalog.pg_prepared_statements WHERE from_sql)\
) AS state (n, v) WHERE v IS NOT NULL";

fn is_plain(text: &str) -> bool {
    text.bytes()
        .all(|byte| matches!(byte, b' '..=b'~') && byte != b'\'' && byte != b'\\')
}

/// An SQL expression that evaluates to this text, in any encoding and under any setting.
fn literal(text: &str) -> String {
    if text == UNSET {
        String::from("NULL")
    } else if is_plain(text) {
        format!("'{text}'")
    } else {
        format!(
            "pg_catalog.convert_from(pg_catalog.decode('{}', 'hex'), 'UTF8')",
            hex::encode(text)
        )
    }
}

/// The names with a dot. Those that no extension defines exist on a server only once a session has used them.
pub(super) fn custom_names(settings: &PostgresSessionSettings) -> impl Iterator<Item = &str> {
    settings
        .keys()
        .map(String::as_str)
        .filter(|name| name.contains('.'))
}

/// The statements of a cheap connection reset, for a session that sets at most `application_name`. They leave no transaction
/// open, even without a Sync.
pub(super) fn discard(settings: &PostgresSessionSettings) -> Option<Vec<String>> {
    let mut statements = vec!["DISCARD ALL".to_owned()];
    for (name, value) in settings {
        if name != APPLICATION_NAME || !is_plain(value) {
            return None;
        }
        statements.extend([
            "BEGIN".to_owned(),
            format!("SET {name}='{value}'"),
            "COMMIT".to_owned(),
        ]);
    }
    Some(statements)
}

/// The SQL that gives a connection a session's settings. If it fails, its transaction stays aborted, so the statements that are
/// pipelined behind it fail too.
pub(super) fn restoration(
    after_reset: &str,
    settings: &PostgresSessionSettings,
    removes_custom: bool,
) -> String {
    // Set `role` and `statement_timeout` last: the role may not be allowed to set the others, and the timeout may be too short
    // for them.
    let mut ordered = Vec::from_iter(settings);
    ordered.sort_by_key(|(name, _)| {
        ["role", "statement_timeout"]
            .iter()
            .position(|late| late == name)
    });
    let assignments = String::from_iter(ordered.into_iter().map(|(name, value)| {
        if name == APPLICATION_NAME && is_plain(value) {
            format!("SET {APPLICATION_NAME}='{value}';")
        } else if let ("role", Ok(oid)) = (&**name, value.parse::<u32>()) {
            format!(
                "SELECT pg_catalog.set_config('role', pg_catalog.pg_get_userbyid({oid}), false);"
            )
        } else {
            format!(
                "SELECT pg_catalog.set_config({}, {}, false);",
                literal(name),
                literal(value)
            )
        }
    }));
    let removal = if removes_custom {
        let kept = Vec::from_iter(custom_names(settings)).join(",");
        format!(
            "SELECT pg_catalog.set_config('quorate.unset_settings', {}, true);",
            literal(&kept)
        )
    } else {
        String::new()
    };
    // Set the isolation level explicitly. The connection's previous client may have made SERIALIZABLE the default, which a standby
    // refuses.
    format!(
        "BEGIN ISOLATION LEVEL READ COMMITTED;{RESET}{after_reset}\n;{removal}{assignments}COMMIT"
    )
}
