//! Finds in the binlog the tables that changed around a snapshot, in ways that snapshot isolation does not hide.
//!
//! A snapshot covers InnoDB's rows alone. Definitions and other engines' rows are read as they are now.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use quorate_engines::BinlogPosition;

use crate::binlog::{BinlogEventKind, BinlogReader, end_of, log_files};
use crate::gtid_set::GtidSet;
use crate::statement_tokens::StatementTokens;

/// The binlog positions between which a checksum pass took its consistent snapshot.
pub(crate) struct ChecksumPassBinlogBounds {
    /// The GTIDs that the server had executed shortly before the checksum pass took its consistent snapshot.
    pub(crate) before: GtidSet,
    /// The GTIDs that the snapshot certainly includes.
    pub(crate) seen: GtidSet,
    /// The checksum's snapshot may also include transactions that are not in `seen`, up to this binlog position.
    pub(crate) unsure_until: Option<BinlogPosition>,
}

/// The tables that were changed since shortly before a checksum snapshot. Names are in lower case.
#[derive(Debug, Default)]
pub(crate) struct ChecksumUnsafeTables {
    /// The tables whose rows were changed by a transaction that may or may not be in the checksum's snapshot.
    unsure: BTreeSet<(String, String)>,
    /// Tables whose rows were changed after the snapshot.
    later: BTreeSet<(String, String)>,
    /// Every word of the logged statements, as a superset of the table names that they changed.
    named: BTreeSet<String>,
    dropped_databases: BTreeSet<String>,
    /// Set if any table may have changed: the commit of a prepared transaction does not name its tables.
    is_anything_unsure: bool,
}

impl ChecksumUnsafeTables {
    /// Scans the binlog for changed tables, from shortly before the snapshot to its current end. Blocks.
    pub(crate) fn read(
        data: &Path,
        window: &ChecksumPassBinlogBounds,
    ) -> io::Result<ChecksumUnsafeTables> {
        let (first, start) = end_of(data, &window.before)?;
        let mut touched = ChecksumUnsafeTables::default();
        let mut is_seen = true;
        let mut is_unsure = window.unsure_until.is_some();
        let mut is_near = true;
        for file in log_files(data)?.iter().skip_while(|file| **file != first) {
            let mut log = BinlogReader::open(&data.join(file))?;
            log.go_to(if *file == first { start } else { 0 })?;
            let until = window
                .unsure_until
                .as_ref()
                .filter(|until| until.file == *file);
            while let Some(event) = log.next_event()? {
                if let BinlogEventKind::Begin(begun) = event {
                    // A restore's replay stops at the first transaction outside the snapshot, so all later ones count as outside it
                    // too.
                    is_seen &= window.seen.contains(&begun.server, begun.number);
                    is_unsure &= until.is_none_or(|until| log.position() < until.position);
                    is_near = is_seen || is_unsure;
                } else if let Some(statement) = log.statement()? {
                    touched.note(statement.text, is_near);
                } else if let Some(table) = log.mapped_table()?.filter(|_| !is_seen) {
                    let tables = if is_unsure {
                        &mut touched.unsure
                    } else {
                        &mut touched.later
                    };
                    tables.insert((table.0.to_lowercase(), table.1.to_lowercase()));
                }
            }
            is_unsure &= until.is_none();
        }
        Ok(touched)
    }

    fn note(&mut self, statement: &[u8], is_near: bool) {
        let unquoted = |word: String| word.strip_prefix('`').map_or(word.clone(), str::to_owned);
        let words: Vec<String> = StatementTokens::of(statement).map(unquoted).collect();
        let is_of_database = |word: &String| word == "database" || word == "schema";
        match words.first().map(String::as_str) {
            Some("begin" | "commit" | "rollback" | "savepoint") => {}
            Some("xa") => {
                self.is_anything_unsure |= is_near && words.get(1).is_some_and(|w| w == "commit")
            }
            _ if words.iter().take(4).any(is_of_database) => self.dropped_databases.extend(words),
            _ => self.named.extend(words),
        }
    }

    /// Whether any table's rows were changed by a transaction that may or may not be in the checksum's snapshot.
    pub(crate) fn has_unsure_rows(&self) -> bool {
        !self.unsure.is_empty()
    }

    /// Whether a table's checksum may differ from the state that replaying the snapshot's transactions gives.
    pub(crate) fn may_differ(&self, database: &str, table: &str, is_outside_innodb: bool) -> bool {
        let name = (database.to_lowercase(), table.to_lowercase());
        self.is_anything_unsure
            || self.unsure.contains(&name)
            || (is_outside_innodb && self.later.contains(&name))
            || self.dropped_databases.contains(&name.0)
            || self.named.contains(&name.1)
            // Any statement may have named a non-ASCII table in another character set, which would not match here.
            || (!table.is_ascii() && !self.named.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::binlog::{
        MAGIC, MARIADB_GTID, MARIADB_PREVIOUS, ONE_SEQUENCE, QUERY, TABLE_MAP, event,
    };

    fn rows_of(table: &str) -> Vec<u8> {
        let length = [u8::try_from(table.len()).unwrap()];
        event(
            TABLE_MAP,
            0,
            0,
            &[&[0; 8][..], b"\x04shop\0", &length, table.as_bytes(), b"\0"].concat(),
        )
    }

    fn statement(text: &str) -> Vec<u8> {
        event(
            QUERY,
            0,
            0,
            &[&[0; 14][..], text.as_bytes(), &[0; 4]].concat(),
        )
    }

    /// Scans a test binlog. Its first transaction is before the scanned window, the second is in the snapshot, and the third may
    /// be.
    fn touched(changes: &[Vec<u8>]) -> ChecksumUnsafeTables {
        let folder = tempfile::tempdir().unwrap();
        let mut bytes = [&MAGIC[..], &event(MARIADB_PREVIOUS, 0, 0, &[0; 4])].concat();
        let mut ends = Vec::new();
        for (number, change) in (1_u64..).zip(changes) {
            bytes.extend(
                [
                    event(MARIADB_GTID, 0, 0, &number.to_le_bytes()),
                    change.clone(),
                ]
                .concat(),
            );
            ends.push(bytes.len() as u64);
        }
        fs::write(folder.path().join("binlog.1"), bytes).unwrap();
        fs::write(folder.path().join("binlog.index"), "./binlog.1\n").unwrap();
        let up_to = |last| {
            let mut set = GtidSet::default();
            set.add(ONE_SEQUENCE, (1, last));
            set
        };
        let window = ChecksumPassBinlogBounds {
            before: up_to(1),
            seen: up_to(2),
            unsure_until: Some(BinlogPosition {
                copy: String::new(),
                file: String::from("binlog.1"),
                position: ends[2],
                transaction: 3,
            }),
        };
        ChecksumUnsafeTables::read(folder.path(), &window).unwrap()
    }

    #[test]
    fn a_table_is_doubted_for_changes_that_the_snapshot_does_not_hide() {
        let found = touched(&[
            statement("ALTER TABLE early ADD n int"),
            rows_of("seen"),
            rows_of("unsure"),
            rows_of("later"),
            statement("TRUNCATE `Emptied`"),
            statement("DROP DATABASE other"),
            statement("XA COMMIT X'01'"),
        ]);
        let tables = ["early", "seen", "unsure", "later", "emptied"];
        let doubted = |is_outside| tables.map(|table| found.may_differ("shop", table, is_outside));
        assert_eq!(doubted(false), [false, false, true, false, true]);
        assert_eq!(doubted(true), [false, false, true, true, true]);
        assert!(found.may_differ("other", "early", false));
    }

    #[test]
    fn a_prepared_transaction_that_commits_near_the_snapshot_may_have_changed_anything() {
        let found = touched(&[rows_of("a"), statement("XA COMMIT X'01'"), rows_of("a")]);
        assert!(found.may_differ("shop", "b", false));
    }
}
