//! Reads the files of an open database again, to find damage before a row is needed.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use fjall::{AbstractTree, KeyspaceCreateOptions};
use xxhash_rust::xxh3::Xxh3;

use crate::damage::{damage_in, damage_of, damaged};
use crate::metadata_file_check::{check_format, check_manifest, check_meta_keyspace};
use crate::startup_check::check_journals;
use crate::synced_extent::check_length;

const CHUNK_BYTES: usize = 1 << 20;
/// The pause after each full chunk, which throttles a scrub to below 100 MB/s.
const CHUNK_REST: Duration = Duration::from_millis(10);

type DatabaseScrubRegistry = BTreeMap<PathBuf, Weak<fjall::Database>>;

/// A process-wide registry of open databases. The node decides when to scrub them, but has no direct handle on them.
static OPEN: Mutex<DatabaseScrubRegistry> = Mutex::new(BTreeMap::new());

fn open() -> MutexGuard<'static, DatabaseScrubRegistry> {
    OPEN.lock().unwrap_or_else(PoisonError::into_inner)
}

pub(crate) fn register(folder: &Path, db: &Arc<fjall::Database>) {
    let mut open = open();
    open.retain(|_, db| db.strong_count() > 0);
    open.insert(folder.to_owned(), Arc::downgrade(db));
}

/// Compares the manifests, tables and journals of the database that is open in `folder`, if one is, with their checksums. Returns
/// the damage that it finds. Blocks.
///
/// # Errors
/// When a file cannot be read for another reason than damage.
pub fn scrub(folder: &Path) -> fjall::Result<Option<String>> {
    let Some(db) = open().get(folder).and_then(Weak::upgrade) else {
        return Ok(None);
    };
    match check_files(&db, folder) {
        Ok(()) => Ok(damage_in(folder)),
        Err(error) => damage_of(&error).map(Some).ok_or(error),
    }
}

fn check_files(db: &fjall::Database, folder: &Path) -> fjall::Result<()> {
    check_format(folder)?;
    check_meta_keyspace(folder)?;
    check_tables(db)?;
    check_length(folder)?;
    Ok(check_journals(folder)?)
}

fn check_tables(db: &fjall::Database) -> fjall::Result<()> {
    for name in db.list_keyspace_names() {
        let keyspace = db.keyspace(&name, KeyspaceCreateOptions::default)?;
        check_manifest(keyspace.path())?;
        // Holding a table's handle keeps its file on disk, even if it is compacted meanwhile.
        let tables: Vec<_> = keyspace
            .tree
            .current_version()
            .iter_tables()
            .cloned()
            .collect();
        for table in tables {
            if checksum_of(&table.path)? != table.checksum().into_u128() {
                let why = format!(
                    "the table {} does not match its checksum",
                    table.path.display()
                );
                return Err(damaged(why).into());
            }
        }
    }
    Ok(())
}

fn checksum_of(path: &Path) -> io::Result<u128> {
    let mut file = File::open(path)?;
    let mut sum = Xxh3::new();
    let mut chunk = vec![0; CHUNK_BYTES];
    loop {
        let read = file.read(&mut chunk)?;
        sum.update(&chunk[..read]);
        match read {
            0 => return Ok(sum.digest128()),
            CHUNK_BYTES => std::thread::sleep(CHUNK_REST),
            _ => {}
        }
    }
}
