//! Where the shared log is kept: a fjall database, or a simulated disk.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use fjall::KeyspaceCreateOptions;

use quorate_cipher::Cipher;
use quorate_journal::encrypted::{self, EncryptedDatabase, EncryptedKeyspace};

use crate::host::openraft_type_config::GroupId;

/// Memory that entries take before fjall writes them out as a table.
const MEMTABLE_BYTES: u64 = 32 << 20;

/// A keyspace of the shared Raft log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum LogKeyspace {
    /// Raft log entries, keyed by the group's number and the entry's index.
    Entries,
    /// The Raft groups' metadata, such as votes, keyed by the group's number and the kind of metadata.
    Meta,
}

/// A write or deletion of one row of the shared Raft log, on a simulated disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SimulatedRowChange {
    /// The keyspace of the shared Raft log that the row is in.
    pub space: LogKeyspace,
    /// The row's key.
    pub key: Vec<u8>,
    /// The new value; none for a deletion.
    pub value: Option<Vec<u8>>,
}

/// Rows in the order of their keys.
pub type LogRows = Vec<(Vec<u8>, Vec<u8>)>;

/// A simulated disk. Writes are readable at once, but a crash may lose them until they are synced.
pub trait SimulatedLogDisk: Send + Sync {
    /// Reads the value stored under a key; none if there is no such row.
    fn get(&self, space: LogKeyspace, key: &[u8]) -> Option<Vec<u8>>;
    /// The rows from one key to before another.
    fn range(&self, space: LogKeyspace, from: &[u8], to: &[u8]) -> LogRows;
    /// Writes changes together: after a crash all of them are there or none.
    fn write(&self, changes: Vec<SimulatedRowChange>);
    /// The simulated duration of this disk's next fsync.
    fn sync_time(&self) -> Duration;
    /// Makes all that was written durable.
    ///
    /// # Errors
    /// When the disk is made to fail.
    fn sync(&self) -> io::Result<()>;
}

/// The storage of the shared Raft log: a fjall database, or a simulated disk.
#[derive(Clone)]
pub(crate) enum SharedLogDisk {
    Fjall {
        db: EncryptedDatabase,
        entries: EncryptedKeyspace,
        meta: EncryptedKeyspace,
    },
    Simulated(Arc<dyn SimulatedLogDisk>),
}

/// A batch of row changes that is written to the shared Raft log atomically.
pub(crate) enum LogWriteBatch {
    Fjall(encrypted::EncryptedWriteBatch),
    Simulated(Vec<SimulatedRowChange>),
}

impl LogWriteBatch {
    pub(crate) fn len(&self) -> usize {
        match self {
            LogWriteBatch::Fjall(batch) => batch.len(),
            LogWriteBatch::Simulated(changes) => changes.len(),
        }
    }
}

/// The exclusive upper bound of a group's keys.
fn end_of(group: GroupId) -> Vec<u8> {
    match group.0.checked_add(1) {
        Some(next) => next.to_be_bytes().to_vec(),
        None => vec![0xFF; 17],
    }
}

impl SharedLogDisk {
    /// Opens the database in `folder`, or makes it there.
    pub(crate) fn open(folder: &Path, cipher: &Cipher) -> fjall::Result<SharedLogDisk> {
        let db = EncryptedDatabase::open(folder, cipher, |builder| builder)?;
        let options = || KeyspaceCreateOptions::default().max_memtable_size(MEMTABLE_BYTES);
        let entries = db.keyspace("entries", options)?;
        let meta = db.keyspace("meta", KeyspaceCreateOptions::default)?;
        Ok(SharedLogDisk::Fjall { db, entries, meta })
    }

    pub(crate) fn batch(&self) -> LogWriteBatch {
        match self {
            SharedLogDisk::Fjall { db, .. } => LogWriteBatch::Fjall(db.batch()),
            SharedLogDisk::Simulated(_) => LogWriteBatch::Simulated(Vec::new()),
        }
    }

    pub(crate) fn insert(
        &self,
        batch: &mut LogWriteBatch,
        space: LogKeyspace,
        key: &[u8],
        value: Vec<u8>,
    ) {
        match batch {
            LogWriteBatch::Fjall(batch) => {
                if let Some(keyspace) = self.keyspace(space) {
                    batch.insert(keyspace, key, value);
                }
            }
            LogWriteBatch::Simulated(changes) => changes.push(SimulatedRowChange {
                space,
                key: key.to_vec(),
                value: Some(value),
            }),
        }
    }

    pub(crate) fn remove(&self, batch: &mut LogWriteBatch, space: LogKeyspace, key: &[u8]) {
        match batch {
            LogWriteBatch::Fjall(batch) => {
                if let Some(keyspace) = self.keyspace(space) {
                    batch.remove(keyspace, key);
                }
            }
            LogWriteBatch::Simulated(changes) => changes.push(SimulatedRowChange {
                space,
                key: key.to_vec(),
                value: None,
            }),
        }
    }

    /// The fjall keyspace; none on a simulated disk.
    fn keyspace(&self, space: LogKeyspace) -> Option<&EncryptedKeyspace> {
        match (self, space) {
            (SharedLogDisk::Fjall { entries, .. }, LogKeyspace::Entries) => Some(entries),
            (SharedLogDisk::Fjall { meta, .. }, LogKeyspace::Meta) => Some(meta),
            (SharedLogDisk::Simulated(_), _) => None,
        }
    }

    /// Writes a batch; with `durable` it and all before it are synced.
    pub(crate) fn commit(&self, batch: LogWriteBatch, durable: bool) -> Result<(), String> {
        match (self, batch) {
            (SharedLogDisk::Fjall { db, .. }, LogWriteBatch::Fjall(batch)) => {
                batch.commit().map_err(|e| e.to_string())?;
                if durable {
                    return db.sync().map_err(|e| e.to_string());
                }
                Ok(())
            }
            (SharedLogDisk::Simulated(disk), LogWriteBatch::Simulated(changes)) => {
                if !changes.is_empty() {
                    disk.write(changes);
                }
                if durable {
                    return disk.sync().map_err(|e| e.to_string());
                }
                Ok(())
            }
            (SharedLogDisk::Fjall { .. }, LogWriteBatch::Simulated(_))
            | (SharedLogDisk::Simulated(_), LogWriteBatch::Fjall(_)) => {
                Err(String::from("a batch of another disk"))
            }
        }
    }

    /// Reads the value under a key in the keyspace of the Raft groups' metadata.
    pub(crate) fn meta(&self, key: &[u8]) -> fjall::Result<Option<Vec<u8>>> {
        match self {
            SharedLogDisk::Fjall { meta, .. } => meta.get(key),
            SharedLogDisk::Simulated(disk) => Ok(disk.get(LogKeyspace::Meta, key)),
        }
    }

    /// The last entry of a group.
    pub(crate) fn last_entry(&self, group: GroupId) -> fjall::Result<Option<Vec<u8>>> {
        let prefix = group.0.to_be_bytes();
        match self {
            SharedLogDisk::Fjall { entries, .. } => {
                let last = entries.prefix(prefix).next_back();
                last.map(encrypted::EncryptedRow::value).transpose()
            }
            SharedLogDisk::Simulated(disk) => {
                let mut rows = disk.range(LogKeyspace::Entries, &prefix, &end_of(group));
                Ok(rows.pop().map(|(_, value)| value))
            }
        }
    }

    /// Visits the entries of a half-open key range, until `take` stops it.
    pub(crate) fn entries<E: From<fjall::Error>>(
        &self,
        from: [u8; 16],
        to: [u8; 16],
        mut take: impl FnMut(&[u8]) -> Result<bool, E>,
    ) -> Result<(), E> {
        match self {
            SharedLogDisk::Fjall { entries, .. } => {
                for item in entries.range(from..to) {
                    if !take(&item.value()?)? {
                        break;
                    }
                }
            }
            SharedLogDisk::Simulated(disk) => {
                for (_, value) in disk.range(LogKeyspace::Entries, &from, &to) {
                    if !take(&value)? {
                        break;
                    }
                }
            }
        }
        Ok(())
    }

    /// The keys of all rows of a group.
    pub(crate) fn keys_of(
        &self,
        group: GroupId,
        space: LogKeyspace,
    ) -> fjall::Result<Vec<Vec<u8>>> {
        let prefix = group.0.to_be_bytes();
        match (self, self.keyspace(space)) {
            (_, Some(keyspace)) => keyspace
                .prefix(prefix)
                .map(|item| Ok(item.key()?.to_vec()))
                .collect(),
            (SharedLogDisk::Simulated(disk), None) => {
                let rows = disk.range(space, &prefix, &end_of(group));
                Ok(rows.into_iter().map(|(key, _)| key).collect())
            }
            (SharedLogDisk::Fjall { .. }, None) => Ok(Vec::new()),
        }
    }

    /// All keys of the metadata keyspace.
    pub(crate) fn meta_keys(&self) -> fjall::Result<Vec<Vec<u8>>> {
        match self {
            SharedLogDisk::Fjall { meta, .. } => {
                meta.iter().map(|row| Ok(row.key()?.to_vec())).collect()
            }
            SharedLogDisk::Simulated(disk) => {
                let rows = disk.range(LogKeyspace::Meta, &[], &[0xFF; 17]);
                Ok(rows.into_iter().map(|(key, _)| key).collect())
            }
        }
    }
}
