//! The file `extent` beside the journals: the newest journal's length and the number of keyspaces at the last sync.
//!
//! ```text
//! "QEXTENT1" [sequence number 8] [newest journal 8] [its length 8] [keyspaces 8]
//! [oldest needed journal 8] [its witness's keyspace 8] [that one's version 8] [xxh3 of all before 8]
//! ```
//! fjall mistakes a missing or truncated journal, and a keyspace without its file `current`, for the leftovers of a crash. It then
//! opens without their rows. This file is written after each sync, and synced itself only when the number of keyspaces changes. After
//! a power cut it may be behind, but still holds: journals only grow while a database is open, and no keyspace is ever deleted.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use xxhash_rust::xxh3::xxh3_64;

use crate::damage::damaged;
use crate::metadata_file_check::{CURRENT, check_manifest};
use crate::oldest_needed_journal::RequiredJournalFile;
use crate::startup_check::{journal, journals};

const NAME: &str = "extent";
const MAGIC: [u8; 8] = *b"QEXTENT1";

pub(crate) struct SyncedExtentRecord {
    pub(crate) synced_below: u64,
    pub(crate) journal: u64,
    pub(crate) journal_bytes: u64,
    pub(crate) keyspaces: u64,
    /// The oldest rotated journal file that crash recovery still needs, because it has unflushed rows. None if only the active
    /// journal is needed; on disk, that is stored as the active journal's number.
    pub(crate) needed: Option<RequiredJournalFile>,
}

impl SyncedExtentRecord {
    /// Durably empties the file that records the journal's synced length. That length becomes invalid when opening the database
    /// truncates the journal.
    pub(crate) fn reset(folder: &Path) -> io::Result<File> {
        let file = File::create(folder.join(NAME))?;
        file.sync_all()?;
        Ok(file)
    }

    fn read(folder: &Path) -> io::Result<Option<SyncedExtentRecord>> {
        Ok(read_if_there(&folder.join(NAME))?.and_then(|bytes| SyncedExtentRecord::decode(&bytes)))
    }

    pub(crate) fn write(&self, file: &File) -> io::Result<()> {
        file.write_all_at(&self.encode(), 0)
    }

    fn encode(&self) -> Vec<u8> {
        let needed = self.needed.unwrap_or(RequiredJournalFile {
            journal: self.journal,
            keyspace: 0,
            version: 0,
        });
        let numbers = [
            self.synced_below,
            self.journal,
            self.journal_bytes,
            self.keyspaces,
            needed.journal,
            needed.keyspace,
            needed.version,
        ];
        let mut bytes = MAGIC.to_vec();
        bytes.extend(numbers.into_iter().flat_map(u64::to_le_bytes));
        bytes.extend(xxh3_64(&bytes).to_le_bytes());
        bytes
    }

    fn decode(bytes: &[u8]) -> Option<SyncedExtentRecord> {
        let number = |at: usize| Some(u64::from_le_bytes(*bytes.get(8 * at..)?.first_chunk()?));
        let needed = RequiredJournalFile {
            journal: number(5)?,
            keyspace: number(6)?,
            version: number(7)?,
        };
        let extent = SyncedExtentRecord {
            synced_below: number(1)?,
            journal: number(2)?,
            journal_bytes: number(3)?,
            keyspaces: number(4)?,
            needed: (needed.journal < number(2)?).then_some(needed),
        };
        (extent.encode() == bytes).then_some(extent)
    }
}

/// Checks that a closed database has lost no journal data or keyspace since its last recorded sync.
pub(crate) fn check_extent(folder: &Path) -> io::Result<()> {
    let keyspaces = complete_keyspaces(folder)?;
    let Some(extent) = SyncedExtentRecord::read(folder)? else {
        return Ok(());
    };
    // The folder must have one keyspace more than recorded: fjall's internal one, which holds the others' names.
    if keyspaces <= extent.keyspaces {
        return Err(damaged(format!("{} has lost a keyspace", folder.display())));
    }
    let there = journals(folder)?;
    let is_complete = match there.last() {
        Some(newest) if *newest == extent.journal => {
            journal(folder, *newest).metadata()?.len() >= extent.journal_bytes
        }
        newest => newest > Some(&extent.journal),
    };
    let lacking = match extent.needed {
        _ if !is_complete => Some(extent.journal),
        Some(needed) if has_version(folder, needed)? => {
            (needed.journal..=extent.journal).find(|number| !there.contains(number))
        }
        _ => None,
    };
    lacking.map_or(Ok(()), |number| Err(lost_journal(&journal(folder, number))))
}

/// Checks that the journal of an open database is as long as at its last sync.
pub(crate) fn check_length(folder: &Path) -> io::Result<()> {
    let Some(extent) = SyncedExtentRecord::read(folder)? else {
        return Ok(());
    };
    let path = journal(folder, extent.journal);
    let length = path.metadata().ok().map(|found| found.len());
    // fjall deletes a journal only after it has begun the next.
    if length < Some(extent.journal_bytes) && journals(folder)?.last() <= Some(&extent.journal) {
        return Err(lost_journal(&path));
    }
    Ok(())
}

fn lost_journal(path: &Path) -> io::Error {
    damaged(format!(
        "the journal {} is gone or cut short",
        path.display()
    ))
}

/// Whether the keyspace's list of SSTables still has the version in `needed`. If so, nothing was flushed since, and fjall cannot
/// have deleted the journal that `needed` names.
fn has_version(folder: &Path, needed: RequiredJournalFile) -> io::Result<bool> {
    let current = read_if_there(&folder.join(format!("keyspaces/{}/current", needed.keyspace)))?;
    Ok(current.is_some_and(|current| current.starts_with(&needed.version.to_le_bytes())))
}

/// Counts the keyspaces, and checks each one's list of tables. fjall stores that list's checksum, but does not compare it.
fn complete_keyspaces(folder: &Path) -> io::Result<u64> {
    let mut count = 0;
    for entry in std::fs::read_dir(folder.join("keyspaces"))? {
        let keyspace = entry?.path();
        // fjall would remove a keyspace without that list as unfinished. One that has tables was finished.
        if keyspace.is_dir() && (keyspace.join(CURRENT).try_exists()? || has_tables(&keyspace)?) {
            check_manifest(&keyspace)?;
            count += 1;
        }
    }
    Ok(count)
}

fn has_tables(keyspace: &Path) -> io::Result<bool> {
    match std::fs::read_dir(keyspace.join("tables")) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        tables => Ok(tables?.next().is_some()),
    }
}

fn read_if_there(path: &Path) -> io::Result<Option<Vec<u8>>> {
    match std::fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        read => read.map(Some),
    }
}
