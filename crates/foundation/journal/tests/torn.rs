//! Journals as a power cut or a bad disk leaves them.

#![allow(clippy::unwrap_used)]

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use fjall::{Keyspace, KeyspaceCreateOptions};
use quorate_journal::SyncedDatabase;

const VALUE_BYTES: usize = 3_000;

/// A value that the journal stores uncompressed, so that a test can find its bytes there.
fn value(number: u8) -> Vec<u8> {
    vec![b'a' + number; VALUE_BYTES]
}

fn open(folder: &Path) -> fjall::Result<(SyncedDatabase, Keyspace)> {
    let db = SyncedDatabase::open(folder, |builder| builder)?;
    let rows = db.keyspace("rows", KeyspaceCreateOptions::default)?;
    Ok((db, rows))
}

/// Writes `rows_written` batches, and syncs after the first `synced` of them.
fn written(folder: &Path, rows_written: u8, synced: u8) {
    let (db, rows) = open(folder).unwrap();
    for number in 0..rows_written {
        let mut batch = db.batch();
        batch.insert(&rows, [number], value(number));
        batch.insert(&rows, [number, 0], [number]);
        batch.commit().unwrap();
        if number + 1 == synced {
            db.sync().unwrap();
        }
    }
}

fn journal(folder: &Path) -> PathBuf {
    folder.join("0.jnl")
}

/// Simulates a torn write: overwrites the middle of a row's value in the journal with the byte `by`.
fn tear(folder: &Path, number: u8, by: u8) {
    let bytes = std::fs::read(journal(folder)).unwrap();
    let value = value(number);
    let found = bytes.windows(VALUE_BYTES).position(|part| part == value);
    let at = found.expect("the value is in the journal") as u64;
    let file = File::options().write(true).open(journal(folder)).unwrap();
    file.write_all_at(&[by; 1_000], at + 1_000).unwrap();
}

/// Opens the database and returns the numbers of the rows that it has. Asserts that each is intact.
fn found(folder: &Path) -> Vec<u8> {
    let (_db, rows) = open(folder).unwrap();
    let numbers = (0..u8::MAX).filter(|number| match rows.get([*number]).unwrap() {
        Some(found) => {
            assert_eq!(found, value(*number));
            assert!(rows.contains_key([*number, 0]).unwrap());
            true
        }
        None => false,
    });
    numbers.collect()
}

#[test]
fn a_batch_torn_inside_a_value_is_cut_off_when_it_was_never_synced() {
    for by in [0, b'?'] {
        let folder = tempfile::tempdir().unwrap();
        written(folder.path(), 5, 4);
        tear(folder.path(), 4, by);
        assert!(fjall::Database::builder(folder.path()).open().is_err());
        assert_eq!(found(folder.path()), [0, 1, 2, 3]);
        // New writes must be appended after the journal's intact batches, and be readable.
        written(folder.path(), 6, 6);
        assert_eq!(found(folder.path()), [0, 1, 2, 3, 4, 5]);
    }
}

/// Disk pages are written in any order, so an intact batch may follow a torn one. Recovery must drop it too.
#[test]
fn what_follows_a_torn_batch_goes_with_it() {
    let folder = tempfile::tempdir().unwrap();
    written(folder.path(), 7, 4);
    tear(folder.path(), 4, 0);
    assert_eq!(found(folder.path()), [0, 1, 2, 3]);
}

#[test]
fn damage_where_it_was_synced_is_refused_and_nothing_is_cut_off() {
    for number in [0, 2, 3] {
        let folder = tempfile::tempdir().unwrap();
        written(folder.path(), 5, 4);
        tear(folder.path(), number, 0);
        let before = std::fs::read(journal(folder.path())).unwrap();
        let error = open(folder.path()).err().expect("it is refused");
        assert!(error.to_string().contains("0.jnl is damaged"), "{error}");
        assert!(std::fs::read(journal(folder.path())).unwrap() == before);
    }
}

/// fjall also uses up sequence numbers for its tables, and forgets those at a restart. So a new, torn batch may have a number below
/// the last synced one. That must not count as corruption.
#[test]
fn a_torn_batch_with_a_number_that_was_used_before_is_no_damage() {
    let folder = tempfile::tempdir().unwrap();
    {
        let (db, rows) = open(folder.path()).unwrap();
        rows.insert([0], value(0)).unwrap();
        rows.rotate_memtable_and_wait().unwrap();
        rows.major_compact().unwrap();
        let last = db.seqno();
        db.sync().unwrap();
        drop((db, rows));
        let (db, _rows) = open(folder.path()).unwrap();
        assert!(db.seqno() < last, "{} {last}", db.seqno());
    }
    written(folder.path(), 2, 0);
    tear(folder.path(), 1, 0);
    assert_eq!(found(folder.path()), [0]);
}

/// A database from an earlier release has no record of its last sync.
#[test]
fn without_a_mark_only_the_last_batch_may_be_torn() {
    let folder = tempfile::tempdir().unwrap();
    written(folder.path(), 5, 5);
    std::fs::remove_file(folder.path().join("synced")).unwrap();
    tear(folder.path(), 4, 0);
    assert_eq!(found(folder.path()), [0, 1, 2, 3]);
    std::fs::remove_file(folder.path().join("synced")).unwrap();
    tear(folder.path(), 1, 0);
    assert!(open(folder.path()).is_err());
}

#[test]
fn a_missing_journal_is_refused_even_without_its_extent() {
    let folder = tempfile::tempdir().unwrap();
    written(folder.path(), 3, 3);
    std::fs::write(folder.path().join("extent"), b"").unwrap();
    std::fs::remove_file(journal(folder.path())).unwrap();
    let error = open(folder.path()).err().unwrap();
    assert!(
        format!("{error:?}").contains("lost its journals"),
        "{error:?}"
    );
}

#[test]
fn a_database_whose_making_was_cut_short_is_made_anew() {
    for version in [None, Some("")] {
        let folder = tempfile::tempdir().unwrap();
        std::fs::create_dir(folder.path().join("keyspaces")).unwrap();
        std::fs::write(folder.path().join("lock"), "").unwrap();
        std::fs::write(journal(folder.path()), [0; 100]).unwrap();
        if let Some(version) = version {
            std::fs::write(folder.path().join("version"), version).unwrap();
        }
        written(folder.path(), 1, 1);
        assert_eq!(found(folder.path()), [0]);
    }
}

#[test]
fn a_database_that_is_open_is_left_alone() {
    let folder = tempfile::tempdir().unwrap();
    let (_db, _rows) = open(folder.path()).unwrap();
    assert!(matches!(open(folder.path()), Err(fjall::Error::Locked)));
}

/// Every kind of batch that fjall writes must pass the journal check, also in a journal that fjall has rotated.
#[test]
fn batches_of_all_kinds_are_read_as_fjall_wrote_them() {
    let folder = tempfile::tempdir().unwrap();
    {
        let (db, rows) = open(folder.path()).unwrap();
        let other = db
            .keyspace("other", KeyspaceCreateOptions::default)
            .unwrap();
        // Long values are compressed.
        rows.insert("long", vec![7; 100_000]).unwrap();
        rows.insert("empty", "").unwrap();
        rows.remove("empty").unwrap();
        let mut batch = db.batch();
        batch.insert(&other, "a", "b");
        batch.remove(&rows, "long");
        batch.commit().unwrap();
        other.clear().unwrap();
        rows.insert("last", "one").unwrap();
        db.sync().unwrap();
    }
    // Reopening proves that every kind of batch is parsed: a single unreadable one would make the rest look like corruption.
    let (db, rows) = open(folder.path()).unwrap();
    assert_eq!(rows.get("last").unwrap().unwrap(), "one");
    assert_eq!(db.keyspace_count(), 2);
}
