//! Which older journal the database still needs. fjall removes a journal once its rows are in tables, and notes that nowhere.
//!
//! So one row stands witness: it is in that journal or an earlier one, and in no table of its keyspace. While the keyspace's list of
//! tables stays the same, fjall cannot have removed the journal.

use std::collections::VecDeque;
use std::io;
use std::path::Path;

use fjall::{AbstractTree, Keyspace, KeyspaceCreateOptions};

use crate::inspection::journal;

/// A journal that is needed as long as a keyspace has this version of its list of tables.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Needed {
    pub(crate) journal: u64,
    pub(crate) keyspace: u64,
    pub(crate) version: u64,
}

/// The last row of a keyspace that was only in memory and in a journal.
pub(crate) struct Witness {
    keyspace: Keyspace,
    seqno: u64,
    /// The last list of tables that was found to lack it.
    version: Option<u64>,
}

#[derive(Default)]
pub(crate) struct Witnesses {
    /// Opening a keyspace by its name would wait for every commit.
    keyspaces: Vec<Keyspace>,
    /// The newest journal at the last sync, with its witnesses.
    newest: (u64, Vec<Witness>),
    /// Those of earlier journals, oldest first.
    older: VecDeque<(u64, Witness)>,
}

impl Witnesses {
    /// The present witnesses. Their rows lie in no later journal than the one that is found to be the newest afterwards.
    pub(crate) fn find(&mut self, db: &fjall::Database) -> fjall::Result<Vec<Witness>> {
        if self.keyspaces.len() != db.keyspace_count() {
            let names = db.list_keyspace_names().into_iter();
            let opened = names.map(|name| db.keyspace(&name, KeyspaceCreateOptions::default));
            self.keyspaces = opened.collect::<Result<_, _>>()?;
        }
        let witness = |keyspace: &Keyspace| {
            Some(Witness {
                seqno: keyspace.tree.get_highest_memtable_seqno()?,
                keyspace: keyspace.clone(),
                version: None,
            })
        };
        Ok(self.keyspaces.iter().filter_map(witness).collect())
    }

    pub(crate) fn note(&mut self, newest: u64, found: Vec<Witness>) {
        let (before, witnesses) = std::mem::replace(&mut self.newest, (newest, found));
        if before < newest {
            let of_older = witnesses.into_iter().map(|witness| (before, witness));
            self.older.extend(of_older);
        }
    }

    /// The oldest journal before the newest that has a witness.
    pub(crate) fn needed(&mut self, folder: &Path) -> io::Result<Option<Needed>> {
        while let Some((number, witness)) = self.older.front_mut() {
            let version = witness.keyspace.tree.current_version();
            let mut tables = version.iter_tables();
            // A compaction may drop the witness itself, after its journal has rightly gone.
            let holds = witness.version == Some(version.id())
                || (tables.all(|table| table.get_highest_seqno() < witness.seqno)
                    && journal(folder, *number).try_exists()?);
            if holds {
                witness.version = Some(version.id());
                return Ok(Some(Needed {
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
