//! Checks a database's journals before fjall reads them.
//!
//! fjall cuts a journal off at the first thing that it cannot read, synced or not, and refuses to start when a torn batch has
//! kept its end. Here both are told apart: what was never synced may be torn in any way, since pages reach the disk in any
//! order; what was synced must be there.

use std::fs::File;
use std::io::{self, Read};
use std::ops::Range;
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::unistd::{Whence, lseek};

use crate::batch_format::{BUFFER_BYTES, complete_batches, first_batch_in};
use crate::damage::damaged;
use crate::redirty_pages::rewrite;
use crate::sync_mark::synced_below;
use crate::synced_extent::{SyncedExtentRecord, check_extent};

const SUFFIX: &str = ".jnl";
/// The file that fjall writes last when it makes a database.
pub(crate) const VERSION: &str = "version";
const LOCK: &str = "lock";

/// The numbers of the journals in a folder, ascending.
pub(crate) fn journals(folder: &Path) -> io::Result<Vec<u64>> {
    let mut numbers = Vec::new();
    for entry in std::fs::read_dir(folder)? {
        let name = entry?.file_name();
        let number = name.to_str().and_then(|name| name.strip_suffix(SUFFIX));
        numbers.extend(number.and_then(|number| number.parse::<u64>().ok()));
    }
    numbers.sort_unstable();
    Ok(numbers)
}

/// The path of the fjall journal file with this number.
pub(crate) fn journal(folder: &Path, number: u64) -> PathBuf {
    folder.join(format!("{number}{SUFFIX}"))
}

/// Prepares a fjall database's folder for opening. Removes the remains of an interrupted creation of the database, and any torn end
/// of its newest journal.
///
/// # Errors
/// When the database is open elsewhere, or a synced part of a journal is damaged.
pub(crate) fn inspect(folder: &Path) -> fjall::Result<()> {
    let version = folder.join(VERSION);
    let was_used = synced_below(folder)?.is_some();
    let mut options = File::options();
    let lock = match options.write(true).create(was_used).open(folder.join(LOCK)) {
        Ok(lock) => lock,
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(e) => return Err(e.into()),
    };
    match lock.try_lock() {
        Ok(()) => {}
        // fjall itself waits briefly for the lock, and reports the error.
        Err(std::fs::TryLockError::WouldBlock) => return Ok(()),
        Err(std::fs::TryLockError::Error(e)) => return Err(e.into()),
    }
    let journals = journals(folder)?;
    if std::fs::metadata(&version).map_or(0, |version| version.len()) == 0 {
        if was_used {
            return Err(damaged(format!("{} is gone or empty", version.display())).into());
        }
        return Ok(remove_unfinished(folder, &journals)?);
    }
    // fjall writes its first journal before the version, and never removes the newest. The extent may be too old to say so.
    if journals.is_empty() {
        return Err(damaged(format!("{} has lost its journals", folder.display())).into());
    }
    check_extent(folder)?;
    SyncedExtentRecord::reset(folder)?;
    let synced = synced_below(folder)?;
    let mut last = None;
    for (index, number) in journals.iter().enumerate() {
        let path = journal(folder, *number);
        let is_newest = index + 1 == journals.len();
        last = inspect_journal(&path, is_newest, last, synced)?;
    }
    Ok(())
}

/// Removes the files of a database whose creation was interrupted. Without a version file, it cannot hold any data.
fn remove_unfinished(folder: &Path, journals: &[u64]) -> io::Result<()> {
    if journals.iter().any(|number| *number > 0) {
        let why = "the database has journals and no version";
        return Err(io::Error::new(io::ErrorKind::InvalidData, why));
    }
    let left = journals.iter().map(|number| journal(folder, *number));
    for path in left.chain([folder.join(VERSION)]) {
        match std::fs::remove_file(path) {
            Err(e) if e.kind() != io::ErrorKind::NotFound => return Err(e),
            _ => {}
        }
    }
    Ok(())
}

/// Checks the synced parts of an open fjall database's journals for corruption.
pub(crate) fn check_journals(folder: &Path) -> io::Result<()> {
    let Some(synced) = synced_below(folder)? else {
        return Ok(());
    };
    for number in journals(folder)? {
        match read_journal(&journal(folder, number), true, None, Some(synced)) {
            // fjall has deleted this journal after flushing its rows to tables.
            Err(e) if e.kind() == io::ErrorKind::NotFound => {}
            read => _ = read?,
        }
    }
    Ok(())
}

/// Checks one fjall journal file, and returns the sequence number of its last batch. `last` is the last sequence number of the
/// preceding journal file.
fn inspect_journal(
    path: &Path,
    is_newest: bool,
    last: Option<u64>,
    synced: Option<u64>,
) -> io::Result<Option<u64>> {
    let JournalEndScan {
        last,
        unsynced,
        torn_bytes,
    } = read_journal(path, is_newest, last, synced)?;
    let file = File::options().read(true).write(true).open(path)?;
    if torn_bytes > 0 {
        tracing::warn!(journal = %path.display(), at = unsynced.end, bytes = torn_bytes, "the torn end of a journal, which was never synced, is cut off");
        file.set_len(unsynced.end)?;
    }
    if is_newest {
        make_durable(&file, unsynced)?;
    }
    Ok(last)
}

struct JournalEndScan {
    /// The sequence number of the journal's last complete batch.
    last: Option<u64>,
    /// The byte range of the journal's complete batches that were never synced.
    unsynced: Range<u64>,
    /// The number of bytes after the last complete batch.
    torn_bytes: usize,
}

/// Reads one journal file, whose batches must follow the sequence number `last`. Corruption is an error.
fn read_journal(
    path: &Path,
    may_be_torn: bool,
    mut last: Option<u64>,
    synced: Option<u64>,
) -> io::Result<JournalEndScan> {
    let mut file = File::open(path)?;
    let mut unsynced = None;
    let mut previous = None;
    let mut damaged_at = None;
    let (end, torn) = complete_batches(&file, |at, seqno| {
        // Check that sequence numbers increase. No checksum covers them, and a corrupt one lets an old row hide a newer one.
        if previous.replace(seqno) >= Some(seqno) {
            damaged_at.get_or_insert(at);
        }
        last = last.max(Some(seqno));
        if synced.is_none_or(|synced| seqno >= synced) {
            unsynced.get_or_insert(at);
        }
    })?;
    let next = last.map_or(0, |last| last.saturating_add(1));
    let rest = written_after(&mut file, end)?;
    let torn = torn.filter(|seqno| *seqno >= next);
    if !rest.is_empty() && (!may_be_torn || is_damage(torn, first_batch_in(&rest, next), synced)) {
        damaged_at.get_or_insert(end);
    }
    if let Some(at) = damaged_at {
        let path = path.display();
        return Err(damaged(format!(
            "the journal {path} is damaged at byte {at}, in a part that was already synced"
        )));
    }
    Ok(JournalEndScan {
        last,
        unsynced: unsynced.unwrap_or(end)..end,
        torn_bytes: rest.len(),
    })
}

/// Rewrites and fsyncs the journal's unsynced batches. An fsync alone is not enough: after a failed one, Linux marks unwritten
/// pages as clean.
fn make_durable(journal: &File, unsynced: Range<u64>) -> io::Result<()> {
    rewrite(journal, unsynced)?;
    journal.sync_all()
}

/// Whether an incomplete batch had been synced, so that it is corruption and not a torn write. `torn` is its sequence number, if
/// readable, and `later` that of the next complete batch. All batches below `synced` were synced, if that is known.
fn is_damage(torn: Option<u64>, later: Option<u64>, synced: Option<u64>) -> bool {
    match synced {
        Some(synced) => torn.into_iter().chain(later).any(|seqno| seqno < synced),
        // Without a record of the last sync, assume corruption if a complete batch follows: it may have been acknowledged.
        None => later.is_some(),
    }
}

/// Reads the bytes after an offset, without the preallocated zeros. fjall creates a journal as a sparse file of 64 MiB, whose
/// holes need not be read.
fn written_after(file: &mut File, at: u64) -> io::Result<Vec<u8>> {
    let mut rest = Vec::new();
    let mut chunk = vec![0; BUFFER_BYTES];
    let mut position = at;
    while let Some(data) = next_data(file, position)? {
        let read = file.read(&mut chunk)?;
        if let Some(last) = chunk[..read].iter().rposition(|byte| *byte != 0) {
            rest.resize(usize::try_from(data - at).map_err(io::Error::other)?, 0);
            rest.extend_from_slice(&chunk[..=last]);
        }
        position = data + read as u64;
    }
    Ok(rest)
}

/// Seeks to the next allocated data at or after `from`, if any.
fn next_data(file: &File, from: u64) -> io::Result<Option<u64>> {
    let from = i64::try_from(from).map_err(io::Error::other)?;
    match lseek(file, from, Whence::SeekData) {
        Ok(at) => Ok(Some(u64::try_from(at).map_err(io::Error::other)?)),
        Err(Errno::ENXIO) => Ok(None),
        Err(e) => Err(e.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_synced_must_be_there_and_the_rest_may_be_torn() {
        let cases = [
            // Each case has the three arguments of `is_damage` (`torn`, `later` and `synced`), and whether it must report
            // corruption.
            (Some(5), None, Some(5), false),
            (Some(5), Some(6), Some(5), false),
            (Some(5), Some(6), Some(6), true),
            (None, Some(6), Some(7), true),
            (None, Some(6), Some(6), false),
            (None, None, Some(9), false),
            (Some(5), None, None, false),
            (None, Some(6), None, true),
        ];
        for (torn, later, synced, expected) in cases {
            let found = is_damage(torn, later, synced);
            assert_eq!(found, expected, "{torn:?} {later:?} {synced:?}");
        }
    }
}
