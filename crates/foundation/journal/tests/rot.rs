//! Corrupts each file of a database by seeded bit flips, truncation and deletion. Either the rows read back correctly, or
//! corruption is reported.

#![allow(clippy::unwrap_used)]

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use fjall::KeyspaceCreateOptions;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use quorate_journal::{SyncedDatabase, damage_in, scrub};

type ExpectedRows = BTreeMap<Vec<u8>, Vec<u8>>;

fn open(folder: &Path) -> fjall::Result<SyncedDatabase> {
    SyncedDatabase::open(folder, |builder| builder)
}

fn rows(db: &SyncedDatabase) -> fjall::Result<ExpectedRows> {
    let keyspace = db.keyspace("rows", KeyspaceCreateOptions::default)?;
    let pairs = keyspace.iter().map(|row| row.into_inner());
    pairs
        .map(|pair| pair.map(|(key, value)| (key.to_vec(), value.to_vec())))
        .collect()
}

/// Fills a database with ingested rows, flushed rows, and newer values that are only in the journal.
fn write(folder: &Path) -> ExpectedRows {
    let db = open(folder).unwrap();
    let keyspace = db.keyspace("rows", KeyspaceCreateOptions::default).unwrap();
    let mut ingestion = keyspace.start_ingestion().unwrap();
    for key in 0..200_u8 {
        ingestion.write([key], [key; 20]).unwrap();
    }
    ingestion.finish().unwrap();
    for value in 0..12_u8 {
        keyspace.insert([value % 3], [value]).unwrap();
        if value == 5 {
            keyspace.rotate_memtable_and_wait().unwrap();
        }
    }
    db.sync().unwrap();
    assert_eq!(scrub(folder).unwrap(), None);
    rows(&db).unwrap()
}

fn files(folder: &Path) -> Vec<PathBuf> {
    let paths = std::fs::read_dir(folder)
        .unwrap()
        .map(|entry| entry.unwrap().path());
    paths
        .flat_map(|path| {
            if path.is_dir() {
                files(&path)
            } else {
                vec![path]
            }
        })
        .collect()
}

fn harm(path: &Path, seed: u64) {
    let file = File::options().read(true).write(true).open(path).unwrap();
    let mut bytes = Vec::new();
    (&file).take(1 << 16).read_to_end(&mut bytes).unwrap();
    // A journal file ends in preallocated zeros, so corrupt only the bytes before those.
    let used = bytes.iter().rposition(|byte| *byte != 0).unwrap_or(0) + 1;
    let random = xxh3_64_with_seed(path.file_name().unwrap().as_encoded_bytes(), seed);
    let at = (random >> 3) as usize % used;
    match (seed, bytes.get(at)) {
        (0, _) | (_, None) => std::fs::remove_file(path).unwrap(),
        (1, _) => file.set_len(0).unwrap(),
        (2 | 3, _) => file.set_len(at as u64).unwrap(),
        (_, Some(byte)) => file
            .write_all_at(&[byte ^ (1 << (random & 7))], at as u64)
            .unwrap(),
    }
}

#[test]
fn a_damaged_file_never_gives_wrong_rows() {
    let seeds = std::env::var("SEEDS").map_or(12, |seeds| seeds.parse().unwrap());
    let folder = tempfile::tempdir().unwrap();
    let whole = folder.path().join("whole");
    harm_each_file(&whole, &write(&whole), seeds);
}

/// Neither file is synced with the journal, so a power cut leaves them from different times.
#[test]
fn damage_is_found_although_a_record_of_the_syncs_is_behind() {
    for record in ["synced", "extent"] {
        let folder = tempfile::tempdir().unwrap();
        let whole = folder.path().join("whole");
        let right = write(&whole);
        let db = open(&whole).unwrap();
        let earlier = std::fs::read(whole.join(record)).unwrap();
        let keyspace = db.keyspace("rows", KeyspaceCreateOptions::default);
        keyspace.unwrap().remove("no row").unwrap();
        db.sync().unwrap();
        drop(db);
        std::fs::write(whole.join(record), earlier).unwrap();
        harm_each_file(&whole, &right, 4);
    }
}

#[test]
fn a_keyspace_with_tables_is_not_taken_for_unfinished_without_any_record() {
    for keyspace in ["keyspaces/0", "keyspaces/1"] {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path();
        write(folder);
        for lost in ["synced", "extent", &format!("{keyspace}/current")] {
            std::fs::remove_file(folder.join(lost)).unwrap();
        }
        let before = files(&folder.join("keyspaces"));
        assert!(open(folder).is_err() && damage_in(folder).is_some());
        assert_eq!(files(&folder.join("keyspaces")), before);
    }
}

fn harm_each_file(whole: &Path, right: &ExpectedRows, seeds: u64) {
    let harmed = whole.with_file_name("harmed");
    for file in files(whole) {
        let name = file.strip_prefix(whole).unwrap();
        for seed in 0..seeds {
            let copied = Command::new("cp").arg("-r").args([whole, &harmed]).status();
            assert!(copied.unwrap().success());
            harm(&harmed.join(name), seed);
            let case = format!("{}, seed {seed}", name.display());
            match open(&harmed).map(|db| (rows(&db), db)) {
                Ok((Ok(found), _)) => assert!(found == *right, "{case}: wrong rows"),
                Ok((Err(_), _db)) => assert!(scrub(&harmed).unwrap().is_some(), "{case}"),
                Err(error) => assert!(damage_in(&harmed).is_some(), "{case}: {error}"),
            }
            std::fs::remove_dir_all(&harmed).unwrap();
        }
    }
}

#[test]
fn a_database_whose_scrub_is_clean_opens_again() {
    let folder = tempfile::tempdir().unwrap();
    let (whole, harmed) = (folder.path().join("whole"), folder.path().join("harmed"));
    let right = write(&whole);
    // An opening removes the manifests that are outdated.
    drop(open(&whole).unwrap());
    let mut missed = Vec::new();
    for (file, seed) in files(&whole)
        .iter()
        .flat_map(|file| (0..6).map(move |seed| (file, seed)))
    {
        let copied = Command::new("cp")
            .arg("-r")
            .args([&whole, &harmed])
            .status();
        assert!(copied.unwrap().success());
        let (name, db) = (file.strip_prefix(&whole).unwrap(), open(&harmed).unwrap());
        db.sync().unwrap();
        harm(&harmed.join(name), seed);
        let is_clean = scrub(&harmed).unwrap().is_none();
        drop(db);
        let found = open(&harmed).and_then(|db| rows(&db)).ok();
        if is_clean && found.as_ref() != Some(&right) {
            missed.push(format!("{}, seed {seed}", name.display()));
        }
        std::fs::remove_dir_all(&harmed).unwrap();
    }
    assert_eq!(missed, [""; 0]);
}

#[test]
fn a_journal_that_goes_back_under_its_open_database_is_damaged() {
    // The next batch is shorter than what was lost, or longer.
    for next_bytes in [1, 5_000] {
        let folder = tempfile::tempdir().unwrap();
        write(folder.path());
        let db = open(folder.path()).unwrap();
        let keyspace = db.keyspace("rows", KeyspaceCreateOptions::default).unwrap();
        let put = |key: u8, bytes: u64| {
            let noise = (0..bytes).map(|at| xxh3_64_with_seed(&[key], at).to_le_bytes()[0]);
            keyspace.insert([key], Vec::from_iter(noise)).unwrap();
            db.sync().unwrap();
        };
        let journal = File::options()
            .write(true)
            .open(folder.path().join("0.jnl"))
            .unwrap();
        put(1, 100);
        let earlier = journal.metadata().unwrap().len();
        put(2, 100);
        assert_eq!(scrub(folder.path()).unwrap(), None);
        journal.set_len(earlier).unwrap();
        put(3, next_bytes);
        let found = scrub(folder.path()).unwrap().unwrap();
        assert!(found.contains("has lost synced batches"), "{found}");
        assert_eq!(damage_in(folder.path()), Some(found));
    }
}

#[test]
fn an_older_journal_may_go_only_once_its_rows_are_in_tables() {
    for is_flushed in [false, true] {
        let folder = tempfile::tempdir().unwrap();
        let (folder, older) = (folder.path(), folder.path().join("0.jnl"));
        let db = open(folder).unwrap();
        let [quiet, busy] =
            ["rows", "busy"].map(|name| db.keyspace(name, KeyspaceCreateOptions::default).unwrap());
        quiet.insert("key", "value").unwrap();
        db.sync().unwrap();
        // fjall rotates its journal at a flush once it has written 64 MB. Use random data, which does not compress.
        let noise = (0..1_u64 << 17).flat_map(|n| xxh3_64_with_seed(&[], n).to_le_bytes());
        let noise: Vec<u8> = noise.collect();
        for key in 0..63_u8 {
            busy.insert([key], &noise[..]).unwrap();
        }
        busy.rotate_memtable_and_wait().unwrap();
        db.sync().unwrap();
        assert!(older.exists() && folder.join("1.jnl").exists());
        if is_flushed {
            quiet.rotate_memtable_and_wait().unwrap();
        }
        drop((quiet, busy, db));
        if older.exists() {
            std::fs::remove_file(older).unwrap();
        }
        let found = open(folder).map(|db| rows(&db).unwrap().len());
        assert_eq!(found.ok(), is_flushed.then_some(1));
        assert_eq!(damage_in(folder).is_none(), is_flushed);
    }
}
