//! Fsyncs whose failures fjall's own background fsyncs cannot mask.
//!
//! fjall's workers sync the journal, too. Linux reports that written pages were lost once for each open file: a worker that is
//! told leaves nothing for the next sync of the same file, and marks the database as poisoned only after it has let others go on.
//! So journals are opened here once more, and each failure is reported here as well. Data from before the reopening is written
//! again.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use fjall::PersistMode;

use crate::batch_format::complete_batches;
use crate::damage::note_damage;
use crate::live_truncation_check::TruncationCheckSample;
use crate::oldest_needed_journal::UnflushedRowTracker;
use crate::redirty_pages::rewrite;
use crate::startup_check::{journal, journals};
use crate::sync_mark::SyncMarkFile;
use crate::synced_extent::SyncedExtentRecord;

/// Open handles to those journals of one database that may still need an fsync.
pub(crate) struct UnsyncedJournalFiles {
    folder: PathBuf,
    /// The lock allows one fsync at a time, because a file reports a write failure to only one caller.
    state: Mutex<JournalSyncerState>,
}

struct JournalSyncerState {
    open: BTreeMap<u64, File>,
    mark: SyncMarkFile,
    extent: File,
    /// The number of keyspaces that `extent` has durably.
    durable_keyspaces: Option<u64>,
    witnesses: UnflushedRowTracker,
    tail: Option<TruncationCheckSample>,
    has_failed: bool,
}

impl UnsyncedJournalFiles {
    /// Opens the journals of a database that has just been opened, before anything is written to it.
    pub(crate) fn open(folder: &Path, db: &fjall::Database) -> io::Result<UnsyncedJournalFiles> {
        let next = db.seqno();
        let mut open = BTreeMap::new();
        for number in journals(folder)? {
            open.insert(number, File::open(journal(folder, number))?);
        }
        let mark = SyncMarkFile::open(folder)?;
        // Reset the recorded sequence number of the last sync, since new batches may be numbered below it. fjall also spends
        // sequence numbers on SSTables, and forgets those at a restart.
        mark.write(next)?;
        mark.sync()?;
        let mut state = JournalSyncerState {
            open,
            mark,
            extent: SyncedExtentRecord::reset(folder)?,
            durable_keyspaces: None,
            witnesses: UnflushedRowTracker::default(),
            tail: None,
            has_failed: false,
        };
        let extent = state.sync_journals(db, next)?;
        state.follow_tail(&extent, folder)?;
        state.record(&extent)?;
        Ok(UnsyncedJournalFiles {
            folder: folder.to_owned(),
            state: Mutex::new(state),
        })
    }

    pub(crate) fn sync(&self, db: &fjall::Database) -> fjall::Result<()> {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        if state.has_failed {
            return Err(fjall::Error::Poisoned);
        }
        // Mark the state as failed until the sync succeeds, so that a panic leaves it failed.
        state.has_failed = true;
        state.sync(db, &self.folder)?;
        state.has_failed = false;
        Ok(())
    }
}

impl JournalSyncerState {
    fn sync(&mut self, db: &fjall::Database, folder: &Path) -> fjall::Result<()> {
        let witnesses = self.witnesses.find(db)?;
        // fjall numbers and writes each batch under one lock, which the next call takes. After that, all batches below this
        // number are written.
        let written = db.seqno();
        #[expect(
            clippy::disallowed_methods,
            reason = "it hands the batches to the files; the syncs follow here"
        )]
        db.persist(PersistMode::Buffer)?;
        let is_newer = self.open_newer(folder)?;
        let mut extent = self.sync_journals(db, written)?;
        self.follow_tail(&extent, folder)?;
        self.witnesses.note(extent.journal, witnesses);
        extent.needed = self.witnesses.needed(folder)?;
        if is_newer {
            File::open(folder)?.sync_all()?;
        }
        if let Some((newest, _)) = self.open.last_key_value() {
            let newest = *newest;
            self.open.retain(|number, _| *number == newest);
        }
        self.record(&extent)?;
        Ok(self.mark.write(written)?)
    }

    /// Notes damage if the journal has lost its end since the last sync. The rows are still in memory, so the database goes on until
    /// its next scrub or start.
    fn follow_tail(&mut self, extent: &SyncedExtentRecord, folder: &Path) -> io::Result<()> {
        let Some(newest) = self.open.get(&extent.journal) else {
            return Ok(());
        };
        // Read first: a cut between the two reads must not be in the next tail unseen.
        let next = TruncationCheckSample::read(extent.journal, newest, extent.journal_bytes)?;
        if let Some(tail) = &self.tail
            && let Some(file) = self.open.get(&tail.journal)
            && !tail.is_still_in(file)?
        {
            let path = journal(folder, tail.journal);
            let why = format!("the journal {} has lost synced batches", path.display());
            tracing::error!(why, "a database is damaged");
            note_damage(folder, &why)?;
            self.tail = None;
        }
        self.tail = next.or(self.tail.take());
        Ok(())
    }

    fn record(&mut self, extent: &SyncedExtentRecord) -> io::Result<()> {
        extent.write(&self.extent)?;
        if self.durable_keyspaces != Some(extent.keyspaces) {
            self.extent.sync_data()?;
            self.durable_keyspaces = Some(extent.keyspaces);
        }
        Ok(())
    }

    /// Fsyncs the open journals. Returns the journal length and keyspace count from just before, which are therefore durable.
    fn sync_journals(
        &self,
        db: &fjall::Database,
        synced_below: u64,
    ) -> io::Result<SyncedExtentRecord> {
        let mut extent = SyncedExtentRecord {
            synced_below,
            journal: 0,
            journal_bytes: 0,
            keyspaces: db.keyspace_count() as u64,
            needed: None,
        };
        for (number, file) in &self.open {
            (extent.journal, extent.journal_bytes) = (*number, file.metadata()?.len());
            file.sync_data()?;
        }
        Ok(extent)
    }

    /// Opens the journals that fjall has created since the last call. True if there were any.
    fn open_newer(&mut self, folder: &Path) -> io::Result<bool> {
        let mut found = false;
        while let Some((newest, file)) = self.open.last_key_value() {
            let Some((next, file)) = open_next(folder, *newest, file)? else {
                break;
            };
            // Rewrite the new journal's content: a write error from before we opened it may have been reported only to fjall.
            let (end, _) = complete_batches(&file, |_, _| {})?;
            rewrite(&file, 0..end)?;
            self.open.insert(next, file);
            found = true;
        }
        Ok(found)
    }
}

/// Opens the journal that follows `newest`, which is open as `file`; none where that is the last one.
///
/// fjall removes journals, the oldest first, once their rows are in tables: between two syncs several may have come and gone.
fn open_next(folder: &Path, newest: u64, file: &File) -> io::Result<Option<(u64, File)>> {
    let open = |number| {
        let mut options = File::options();
        match options.read(true).write(true).open(journal(folder, number)) {
            Ok(file) => Ok(Some((number, file))),
            Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(e) => Err(e),
        }
    };
    loop {
        if let Some(next) = open(newest + 1)? {
            return Ok(Some(next));
        }
        // Check last that this journal still exists. fjall deletes the oldest first, so no later journal can then have been
        // deleted.
        if file.metadata()?.nlink() > 0 {
            return Ok(None);
        }
        let left = journals(folder)?;
        let next = left.into_iter().find(|number| *number > newest);
        let gone = || io::Error::new(io::ErrorKind::NotFound, "the database's journals are gone");
        if let Some(next) = open(next.ok_or_else(gone)?)? {
            return Ok(Some(next));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_journal_is_found_after_others_have_come_and_gone() {
        let folder = tempfile::tempdir().unwrap();
        let make = |number| File::create(journal(folder.path(), number)).unwrap();
        let next = |file: &File| {
            let next = open_next(folder.path(), 0, file).unwrap();
            next.map(|(number, _)| number)
        };
        let first = make(0);
        assert_eq!(next(&first), None);
        make(1);
        make(2);
        assert_eq!(next(&first), Some(1));
        for number in [0, 1] {
            std::fs::remove_file(journal(folder.path(), number)).unwrap();
        }
        assert_eq!(next(&first), Some(2));
        std::fs::remove_file(journal(folder.path(), 2)).unwrap();
        assert!(open_next(folder.path(), 0, &first).is_err());
    }
}
