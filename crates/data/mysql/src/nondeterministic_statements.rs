//! Statements in the log that give another result wherever they are applied.
//!
//! `ALTER TABLE` is logged as text, so each server fills a new column by itself:
//! - With `DEFAULT uuid()` each server generates its own values. MySQL refuses such a statement (error 1674), and MariaDB offers
//!   no way to.
//! - With `AUTO_INCREMENT` each server numbers the rows in the order in which it has stored them. In a table without a key that
//!   order differs between servers.
//!
//! So non-deterministic statements are detected: the archived binlog chain ends before one, and a follower that has applied one
//! is copied afresh.

use std::fs;

use quorate_engines::EngineError;

use crate::binlog_statement_scan::scan_through;
use crate::flavour::Flavour;
use crate::running_server::RunningMysql;
use crate::statement_tokens::StatementTokens;

/// The message for users when a non-deterministic statement invalidates a replica or ends a chain of archived binlog.
pub const UNREPEATABLE: &str =
    "an ALTER TABLE added a column that each server fills with its own values";
/// A marker file in a follower's data folder, created once it has applied a non-deterministic statement. It is removed with the
/// data.
pub(crate) const DIFFERS: &str = "quorate-differs";
/// Non-deterministic functions whose results the binlog does not record. It does record the time, and the seed of `RAND`.
const FUNCTIONS: [&str; 14] = [
    "current_role",
    "current_user",
    "lastval",
    "nextval",
    "random_bytes",
    "session_user",
    "sys_guid",
    "sysdate",
    "system_user",
    "user",
    "uuid",
    "uuid_short",
    "uuid_v4",
    "uuid_v7",
];

/// Whether a follower has applied a non-deterministic statement, so that its data is not its source's.
///
/// # Errors
/// [`EngineError::Io`].
pub async fn differs_from_source(server: &RunningMysql) -> Result<bool, EngineError> {
    let mark = server.paths().data().join(DIFFERS);
    scan_through(server, find, move |found| {
        if !found.is_empty() {
            fs::File::create(&mark)?.sync_all()?;
        }
        Ok(mark.exists())
    })
    .await
}

/// Whether a server has logged a non-deterministic statement since the last call, or since its start.
///
/// # Errors
/// [`EngineError::Io`].
pub async fn has_logged_unrepeatable(server: &RunningMysql) -> Result<bool, EngineError> {
    scan_through(server, find, |found| Ok(!found.is_empty())).await
}

fn find(flavour: Flavour, statement: &[u8]) -> Option<()> {
    is_unrepeatable(flavour, statement).then_some(())
}

pub(crate) fn is_unrepeatable(flavour: Flavour, statement: &[u8]) -> bool {
    let mut words = StatementTokens::of(statement).peekable();
    if words.next_if_eq("set").is_some() {
        words.find(|word| word == "for");
    }
    let alters = words.next_if_eq("alter").is_some();
    if !alters || !words.by_ref().take(3).any(|word| word == "table") {
        return false;
    }
    let mut depth = 0_u32;
    let mut adds = false;
    let mut in_default = false;
    let mut previous = String::new();
    while let Some(word) = words.next() {
        let next = words.peek().map_or("", String::as_str);
        let is_called = next == "(" || word.starts_with("current_");
        match word.as_str() {
            "(" => depth += 1,
            ")" => depth = depth.saturating_sub(1),
            "," if depth == 0 => (adds, in_default) = (false, false),
            "add" => adds = true,
            "auto_increment" if adds && next != "=" => return true,
            "serial" if adds && next != "(" && is_column_name(&previous) => return true,
            "default" => in_default = adds && flavour == Flavour::Mariadb,
            "next" | "previous" if in_default && next == "value" => return true,
            // With `sql_mode = ORACLE`, a sequence's next value is written as `sequence.nextval`.
            "nextval" if in_default => return true,
            name if in_default && is_called && FUNCTIONS.contains(&name) => return true,
            _ => {}
        }
        previous = word;
    }
    false
}

/// Whether a word in `ALTER TABLE … ADD` can be the name of the new column, so that a type follows.
fn is_column_name(word: &str) -> bool {
    const BEFORE_NAMES: [&str; 5] = ["add", "after", "column", "constraint", "exists"];
    word.starts_with(|first: char| first == '`' || first == '_' || first.is_alphanumeric())
        && !BEFORE_NAMES.contains(&word)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_column_that_is_added_with_drawn_values_is_found() {
        for sql in [
            "ALTER TABLE customer ADD COLUMN public_id uuid NOT NULL DEFAULT uuid()",
            "/* migration 7 */ alter online table `a b` drop x, add (p int, q char(36) default (UUID ()))",
            "SET STATEMENT lock_wait_timeout = 5 FOR ALTER TABLE t ADD n bigint DEFAULT NEXT VALUE FOR s",
            "/*!40000 ALTER TABLE t ADD c text COMMENT 'it\\'s' DEFAULT concat('a', sys_guid()) */",
            "ALTER TABLE t -- who\n ADD author text DEFAULT current_user",
        ] {
            assert!(is_unrepeatable(Flavour::Mariadb, sql.as_bytes()), "{sql}");
            assert!(!is_unrepeatable(Flavour::Mysql, sql.as_bytes()), "{sql}");
        }
    }

    #[test]
    fn a_column_that_numbers_the_rows_is_found() {
        for sql in [
            "ALTER TABLE visit ADD id bigint unsigned NOT NULL AUTO_INCREMENT PRIMARY KEY FIRST",
            "alter table visit add column `id` SERIAL",
            "ALTER TABLE visit ADD (n int, id int serial default value)",
        ] {
            assert!(is_unrepeatable(Flavour::Mysql, sql.as_bytes()), "{sql}");
        }
    }

    #[test]
    fn other_statements_are_let_alone() {
        for sql in [
            "CREATE PROCEDURE p() ALTER TABLE t ADD id uuid DEFAULT uuid()",
            "CREATE TABLE t (id uuid DEFAULT uuid())",
            "ALTER TABLE t ALTER COLUMN id SET DEFAULT uuid()",
            "ALTER TABLE t ADD n int DEFAULT 0, MODIFY id uuid DEFAULT uuid()",
            "ALTER TABLE t ADD uuid uuid DEFAULT NULL AFTER user",
            "ALTER TABLE t ADD c text DEFAULT 'uuid()' /* uuid() */",
            "ALTER TABLE t ADD at datetime DEFAULT now(), ADD r double DEFAULT rand()",
            "ALTER TABLE t ADD c text DEFAULT 'cut short",
            "ALTER TABLE t ADD PRIMARY KEY (id), MODIFY id int AUTO_INCREMENT, AUTO_INCREMENT = 7",
            "ALTER TABLE t ADD serial text, ADD n int AFTER serial, ADD KEY serial (n, serial)",
        ] {
            assert!(!is_unrepeatable(Flavour::Mariadb, sql.as_bytes()), "{sql}");
        }
    }
}
