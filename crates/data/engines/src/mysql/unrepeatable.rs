//! Statements in MariaDB's log that give another result wherever they are applied.
//!
//! `ALTER TABLE` is logged as text. If it adds a column with `DEFAULT uuid()`, each server draws its own values. MySQL refuses such a
//! statement (error 1674), and MariaDB offers no way to. So they are looked for: an archive's chain ends before one, and a follower
//! that has applied one is copied afresh.

use std::fs;
use std::io;
use std::path::Path;

use super::binlog::{Event, LogReader, log_files};
use super::flavour::Flavour;
use super::running::RunningMysql;
use super::words::Words;
use crate::error::EngineError;
use crate::process::blocking;

/// For users: why a copy or a chain of log ends.
pub const UNREPEATABLE: &str =
    "an ALTER TABLE added a column whose default has other values each time it runs";
/// In a follower's data folder, once it has applied such a statement. It goes with the data.
pub(super) const DIFFERS: &str = "quorate-differs";
/// The functions whose values the log does not carry. It has the time, and the seed of `RAND`.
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

/// How far a follower's own log was looked through.
#[derive(Debug, Clone)]
pub(super) struct LookedThrough {
    file: String,
    position: u64,
}

impl LookedThrough {
    /// For a server that has just started, and has begun a file for this run.
    fn nothing(data: &Path) -> io::Result<LookedThrough> {
        Ok(LookedThrough {
            file: log_files(data)?.pop().unwrap_or_default(),
            position: 0,
        })
    }

    /// Goes on to the end of the log. True when such a statement was found on the way. Blocks.
    fn go_on(&mut self, data: &Path) -> io::Result<bool> {
        let files = log_files(data)?;
        let from = files.iter().position(|file| *file == self.file);
        for file in files.into_iter().skip(from.unwrap_or(0)) {
            let start = if file == self.file { self.position } else { 0 };
            let mut log = LogReader::open(&data.join(&file))?;
            log.go_to(start)?;
            if finds_one(&mut log, u64::MAX, 0)? {
                return Ok(true);
            }
            (self.file, self.position) = (file, log.position());
        }
        Ok(false)
    }
}

/// Whether a follower has applied such a statement, so that its data is not its source's.
///
/// # Errors
/// [`EngineError::Io`].
pub async fn differs_from_source(server: &RunningMysql) -> Result<bool, EngineError> {
    if server.flavour() == Flavour::Mysql {
        return Ok(false);
    }
    let (data, mut held) = (server.paths().data(), server.looked_through().lock().await);
    let before = held.clone();
    let looked = blocking(move || {
        let mut at = before.map_or_else(|| LookedThrough::nothing(&data), Ok)?;
        let mark = data.join(DIFFERS);
        if !mark.exists() && at.go_on(&data)? {
            fs::File::create(&mark)?.sync_all()?;
        }
        Ok((at, mark.exists()))
    });
    let (at, differs) = looked
        .await
        .map_err(EngineError::io("look through the applied log"))?;
    *held = Some(at);
    Ok(differs)
}

/// Whether such a statement lies between the reader's place and `end`, in a transaction with a number above `known`.
pub(super) fn finds_one(log: &mut LogReader, end: u64, known: u64) -> io::Result<bool> {
    let mut is_new = true;
    while let Some(event) = log.next_event()? {
        match event {
            _ if log.position() >= end => break,
            Event::Begin(begun) => is_new = begun.number > known,
            Event::Change
                if is_new
                    && log
                        .statement()?
                        .is_some_and(|found| is_unrepeatable(found.text)) =>
            {
                return Ok(true);
            }
            _ => {}
        }
    }
    Ok(false)
}

fn is_unrepeatable(statement: &[u8]) -> bool {
    let mut words = Words::of(statement).peekable();
    if words.next_if_eq("set").is_some() {
        words.find(|word| word == "for");
    }
    let alters = words.next_if_eq("alter").is_some();
    if !alters || !words.by_ref().take(3).any(|word| word == "table") {
        return false;
    }
    let (mut depth, mut adds, mut in_default) = (0_u32, false, false);
    while let Some(word) = words.next() {
        let next = words.peek().map_or("", String::as_str);
        let is_called = next == "(" || word.starts_with("current_");
        match word.as_str() {
            "(" => depth += 1,
            ")" => depth = depth.saturating_sub(1),
            "," if depth == 0 => (adds, in_default) = (false, false),
            "add" => adds = true,
            "default" => in_default = adds,
            "next" | "previous" if in_default && next == "value" => return true,
            // With `sql_mode = ORACLE` it is `sequence.nextval`.
            "nextval" if in_default => return true,
            name if in_default && is_called && FUNCTIONS.contains(&name) => return true,
            _ => {}
        }
    }
    false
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
            assert!(is_unrepeatable(sql.as_bytes()), "{sql}");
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
        ] {
            assert!(!is_unrepeatable(sql.as_bytes()), "{sql}");
        }
    }
}
