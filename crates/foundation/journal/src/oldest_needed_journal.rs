//! Tracks the oldest rotated journal that crash recovery needs. fjall deletes a journal once its rows are flushed, without a
//! record.
//!
//! To find out, this module tracks one unflushed row (a witness). That row is in that journal or an earlier one, and in no table
//! of its keyspace. While the keyspace's list of tables stays the same, fjall cannot have removed the journal.

use std::collections::VecDeque;
use std::io;
use std::path::Path;

use fjall::{AbstractTree, Keyspace, KeyspaceCreateOptions};

use crate::startup_check::journal;

/// A journal file with unflushed rows of one keyspace. The file must exist as long as that keyspace's list of SSTables has the
/// recorded version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RequiredJournalFile {
    pub(crate) journal: u64,
    pub(crate) keyspace: u64,
    pub(crate) version: u64,
}

/// A keyspace's newest row that is not yet in an SSTable. Until it is flushed, the journal file that holds it must still exist.
pub(crate) struct NewestUnflushedRow {
    keyspace: Keyspace,
    seqno: u64,
    /// The latest version of the keyspace's list of SSTables that was found not to contain this row.
    version: Option<u64>,
}

#[derive(Default)]
pub(crate) struct UnflushedRowTracker {
    /// Cached keyspace handles, since opening one by name would wait for running commits.
    keyspaces: Vec<Keyspace>,
    /// The number of the newest journal at the last sync, with each keyspace's newest unflushed row.
    newest: (u64, Vec<NewestUnflushedRow>),
    /// The unflushed rows that pin earlier journals, by journal number, oldest first.
    older: VecDeque<(u64, NewestUnflushedRow)>,
}

impl UnflushedRowTracker {
    /// Finds each keyspace's newest unflushed row. Each is in the journal that is active after this call, or in an earlier one.
    pub(crate) fn find(&mut self, db: &fjall::Database) -> fjall::Result<Vec<NewestUnflushedRow>> {
        if self.keyspaces.len() != db.keyspace_count() {
            let names = db.list_keyspace_names().into_iter();
            let opened = names.map(|name| db.keyspace(&name, KeyspaceCreateOptions::default));
            self.keyspaces = opened.collect::<Result<_, _>>()?;
        }
        let witness = |keyspace: &Keyspace| {
            Some(NewestUnflushedRow {
                seqno: keyspace.tree.get_highest_memtable_seqno()?,
                keyspace: keyspace.clone(),
                version: None,
            })
        };
        Ok(self.keyspaces.iter().filter_map(witness).collect())
    }

    pub(crate) fn note(&mut self, newest: u64, found: Vec<NewestUnflushedRow>) {
        let (before, witnesses) = std::mem::replace(&mut self.newest, (newest, found));
        if before < newest {
            let of_older = witnesses.into_iter().map(|witness| (before, witness));
            self.older.extend(of_older);
        }
    }

    /// Finds the oldest of fjall's journal files, other than the newest, that still has rows which are in no SSTable.
    pub(crate) fn needed(&mut self, folder: &Path) -> io::Result<Option<RequiredJournalFile>> {
        while let Some((number, witness)) = self.older.front_mut() {
            let version = witness.keyspace.tree.current_version();
            let mut tables = version.iter_tables();
            // The tracked row is still unflushed if no SSTable is as new as it, and its journal exists. The second check is needed
            // because a compaction may have dropped the row after its flush.
            let holds = witness.version == Some(version.id())
                || (tables.all(|table| table.get_highest_seqno() < witness.seqno)
                    && journal(folder, *number).try_exists()?);
            if holds {
                witness.version = Some(version.id());
                return Ok(Some(RequiredJournalFile {
                    journal: *number,
                    keyspace: witness.keyspace.id(),
                    version: version.id(),
                }));
            }
            self.older.pop_front();
        }
        Ok(None)
    }
}
