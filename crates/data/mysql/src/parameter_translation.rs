//! The few parameters whose names or values differ between a parameter group, the configuration file and a running server.

use std::collections::BTreeMap;

use crate::flavour::Flavour;
use crate::install::MysqlVersion;
use crate::replication_filters::is_filter;

pub(crate) const TIME_ZONE: &str = "time_zone";
pub(crate) const ISOLATION: &str = "transaction_isolation";
/// MariaDB's name for `transaction_isolation`. From 11.1 on it accepts both names.
pub(crate) const MARIADB_ISOLATION: &str = "tx_isolation";
pub(crate) const READ_ONLY: &str = "read_only";
pub(crate) const INIT_CONNECT: &str = "init_connect";
/// A startup option that has no system variable, so its value cannot be queried.
pub(crate) const HANDSHAKE: &str = "character_set_client_handshake";

/// Whether a value switches something on.
pub(crate) fn is_on(value: &str) -> bool {
    ["1", "on", "true"]
        .iter()
        .any(|on| on.eq_ignore_ascii_case(value))
}

/// Adapts a parameter group's values to this server, and also returns the names of those that it lacks. One group may serve both
/// MySQL and MariaDB.
pub(crate) fn fitting(
    (flavour, version): (Flavour, MysqlVersion),
    parameters: BTreeMap<String, String>,
) -> (BTreeMap<String, String>, Vec<String>) {
    let foreign_modes: &[&str] = match flavour {
        Flavour::Mariadb => &["TIME_TRUNCATE_FRACTIONAL"],
        Flavour::Mysql => &["NO_AUTO_CREATE_USER", "TIME_ROUND_FRACTIONAL"],
    };
    let mut fitting = BTreeMap::new();
    let mut lacking = Vec::new();
    for (requested, value) in parameters {
        let name = requested.replace('-', "_");
        let (name, value) = match name.as_str() {
            MARIADB_ISOLATION => (ISOLATION, value),
            "skip_character_set_client_handshake" => {
                (HANDSHAKE, u8::from(!is_on(&value)).to_string())
            }
            TIME_ZONE if value == "UTC" => (TIME_ZONE, String::from("+00:00")),
            "sql_mode" if !value.is_empty() => {
                let is_known = |mode: &&str| {
                    !foreign_modes
                        .iter()
                        .any(|other| other.eq_ignore_ascii_case(mode))
                };
                let modes: Vec<&str> = value.split(',').map(str::trim).filter(is_known).collect();
                if modes.is_empty() {
                    lacking.push(requested);
                    continue;
                }
                ("sql_mode", modes.join(","))
            }
            // Translate `utf8` to `utf8mb3`. MySQL used the old names until 8.0.30, and many configurations still do.
            name if is_of_characters(name) && (value == "utf8" || value.starts_with("utf8_")) => {
                (name, value.replacen("utf8", "utf8mb3", 1))
            }
            name => (name, value),
        };
        let is_lacking = match flavour {
            Flavour::Mariadb => is_of_characters(name) && value.contains("_0900_"),
            Flavour::Mysql => name == HANDSHAKE && version >= MysqlVersion(8, 3, 0),
        };
        if is_lacking {
            lacking.push(requested);
        } else {
            fitting.insert(name.to_owned(), value);
        }
    }
    (fitting, lacking)
}

/// Whether a parameter names a character set or a collation.
pub(crate) fn is_of_characters(name: &str) -> bool {
    let is_set = name.starts_with("character_set_")
        && ![HANDSHAKE, "character_set_collations"].contains(&name);
    is_set || name.starts_with("collation_") || name == "default_collation_for_utf8mb4"
}

/// A parameter's name in the configuration file; none for one that is set at runtime. The prefix `loose` makes a server ignore an
/// option that it does not know.
pub(crate) fn option_name(name: &str, value: &str) -> Option<String> {
    match name {
        // Only a numeric offset goes into the file. Named time zones come from tables, and are set once the server runs.
        TIME_ZONE => value
            .starts_with(['+', '-'])
            .then(|| String::from("default_time_zone")),
        // These are set at runtime: `read_only` depends on the role, and `init_connect` must be tested first.
        READ_ONLY | INIT_CONNECT => None,
        _ if is_filter(name) => None,
        _ => Some(format!("loose_{name}")),
    }
}

/// A parameter's name in a running server.
pub(crate) fn variable_name(flavour: Flavour, name: &str) -> &str {
    match (flavour, name) {
        (Flavour::Mariadb, ISOLATION) => MARIADB_ISOLATION,
        (_, other) => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_for_both_flavours_gives_each_server_what_it_has() {
        let requested = [
            ("collation_server", "utf8mb4_0900_ai_ci"),
            ("character_set_client", "utf8"),
            ("skip-character-set-client-handshake", "1"),
            ("sql_mode", "ANSI, NO_AUTO_CREATE_USER"),
            ("tx_isolation", "READ-COMMITTED"),
        ];
        let of = |server| {
            let (fitting, lacking) = fitting(
                server,
                requested
                    .map(|(name, value)| (name.into(), value.into()))
                    .into(),
            );
            let pairs: Vec<String> = fitting
                .iter()
                .map(|(name, value)| format!("{name}={value}"))
                .collect();
            (pairs.join(" "), lacking.join(" "))
        };
        let (given, lacking) = of((Flavour::Mariadb, MysqlVersion(10, 11, 19)));
        assert_eq!(
            given,
            "character_set_client=utf8mb3 character_set_client_handshake=0 sql_mode=ANSI,NO_AUTO_CREATE_USER \
             transaction_isolation=READ-COMMITTED"
        );
        assert_eq!(lacking, "collation_server");
        let (given, lacking) = of((Flavour::Mysql, MysqlVersion(8, 4, 2)));
        assert!(
            given.contains("collation_server=utf8mb4_0900_ai_ci sql_mode=ANSI "),
            "{given}"
        );
        assert_eq!(lacking, "skip-character-set-client-handshake");
    }
}
