//! Checksums of a server's tables at one point in time. A restore to that time must reproduce them.
//!
//! A large database is checksummed over several runs: each reads as much as its time allows, and records where the next one
//! resumes.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// The table checksums that were computed in one pass, all under the same database snapshot.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreCheckChecksums {
    /// The transactions visible in the snapshot, in the engine's notation.
    pub seen: String,
    /// The checksum queries that ran, with their results.
    pub parts: Vec<ChecksumQueryResult>,
    /// Tables that could not be read, as they were locked or took too long.
    pub unread: BTreeSet<String>,
    /// Whether this checksum pass began with the database's first table, instead of where an earlier pass stopped.
    pub is_from_start: bool,
    /// Where the next checksum pass resumes; none once the last table was read.
    pub next: Option<TableChecksumCursor>,
}

/// One checksum query and its result. It covers a range of a table's rows, or the table's storage engine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChecksumQueryResult {
    /// The database's name.
    pub database: String,
    /// The table's name.
    pub table: String,
    /// A query that returns one text value.
    pub query: String,
    /// The result of the checksum query on the source server.
    pub answer: String,
    /// Whether a correct restore must reproduce this checksum. False if a change made around the time of the checksum's snapshot
    /// may alter it.
    pub is_certain: bool,
}

/// The cursor at which the next checksum pass resumes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TableChecksumCursor {
    /// The database's name.
    pub database: String,
    /// The table's name.
    pub table: String,
    /// The table's first page or key that is not checksummed yet.
    pub from: Option<String>,
}

/// The result of verifying a restored database, by comparing its table checksums with those of its source.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ChecksumComparison {
    /// The number of tables whose checksums match, for the ranges that were read.
    pub equal: usize,
    /// The names of the tables that differ.
    pub different: BTreeSet<String>,
    /// How many tables were too busy or too slow to compare.
    pub left_out: usize,
    /// Whether the checksums cover all tables, from the first to the last.
    pub is_complete: bool,
}

impl ChecksumQueryResult {
    fn name(&self) -> String {
        format!("{}.{}", self.database, self.table)
    }
}

impl RestoreCheckChecksums {
    /// Compares these checksums with a restored database's results for the same queries. `answers` has one result for each query,
    /// or none where the restored server rejected it.
    pub fn compare(&self, answers: &[Option<String>]) -> ChecksumComparison {
        assert_eq!(answers.len(), self.parts.len(), "each part is answered");
        let mut different = BTreeSet::new();
        let mut left_out = self.unread.clone();
        for (part, answer) in self.parts.iter().zip(answers) {
            match answer.as_ref() == Some(&part.answer) {
                true => false,
                false if part.is_certain => different.insert(part.name()),
                false => left_out.insert(part.name()),
            };
        }
        let all: BTreeSet<String> = self.parts.iter().map(ChecksumQueryResult::name).collect();
        let is_equal = |name: &&String| !different.contains(*name) && !left_out.contains(*name);
        ChecksumComparison {
            equal: all.iter().filter(is_equal).count(),
            left_out: left_out.difference(&different).count(),
            different,
            is_complete: self.is_from_start && self.next.is_none(),
        }
    }

    /// Marks the checksum queries whose results a correct restore need not reproduce.
    pub fn mark_unreliable(&mut self, is_doubtful: impl Fn(&ChecksumQueryResult) -> bool) {
        for part in &mut self.parts {
            part.is_certain &= !is_doubtful(part);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_certain_part_makes_a_table_differ() {
        let part = |table: &str| ChecksumQueryResult {
            database: String::from("shop"),
            table: table.to_owned(),
            query: String::new(),
            answer: String::from("1"),
            is_certain: true,
        };
        let mut sums = RestoreCheckChecksums {
            parts: ["same", "late", "late", "gone", "busy", "idle"]
                .map(part)
                .into(),
            unread: BTreeSet::from([String::from("shop.locked")]),
            is_from_start: true,
            ..RestoreCheckChecksums::default()
        };
        sums.mark_unreliable(|part| ["busy", "idle"].contains(&&*part.table));
        let answers = [Some("1"), Some("1"), Some("2"), None, Some("2"), Some("1")];
        let expected = ChecksumComparison {
            equal: 2,
            different: ["shop.gone", "shop.late"].map(String::from).into(),
            left_out: 2,
            is_complete: true,
        };
        assert_eq!(
            sums.compare(&answers.map(|a| a.map(String::from))),
            expected
        );
    }
}
