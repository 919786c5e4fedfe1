//! The catalog as services use it: typed records over any backend.

use std::sync::Arc;
use std::time::Duration;

use quorate_base::{NodeId, Revision};

use crate::conflict_retry::retry;
use crate::error::CatalogError;
use crate::key_value_map::{CatalogKeyValueMap, TxnOutcome};
use crate::local_catalog_copy::View;
use crate::memory_backend::MemoryBackend;
use crate::messages::{NodeSessionStatus, NodeSessions};
use crate::record::{Record, StoredRecord, key_of};
use crate::txn::Txn;

pub use quorate_base::BoxedFuture;

/// A catalog's backend: memory in tests, a Raft replica in a voter, and RPCs to the leader elsewhere.
pub trait CatalogBackend: Send + Sync {
    /// Commits a transaction.
    fn commit(&self, txn: Txn) -> BoxedFuture<'_, Result<TxnOutcome, CatalogError>>;
    /// Waits until the local catalog view holds all that was committed before this call.
    fn read_barrier(&self) -> BoxedFuture<'_, Result<(), CatalogError>>;
    /// The local copy of the catalog. It may be stale, but holds only committed state.
    fn view(&self) -> &View;
    /// The nodes' sessions, from the catalog's leader.
    fn sessions(&self, _within: Duration) -> BoxedFuture<'_, Result<NodeSessions, CatalogError>> {
        let why = String::from("this catalog has no leader");
        Box::pin(std::future::ready(Err(CatalogError::Unavailable(why))))
    }
}

/// A handle on one region's catalog. Cheap to clone.
#[derive(Clone)]
pub struct Catalog {
    backend: Arc<dyn CatalogBackend>,
}

impl Catalog {
    /// Creates a catalog handle that reads and commits through this backend.
    #[must_use]
    pub fn new(backend: Arc<dyn CatalogBackend>) -> Catalog {
        Catalog { backend }
    }

    /// Returns once the catalog's leader says that the node's session has ended. It asks again and again, so it is for a node that
    /// is already suspected.
    pub async fn session_ended(&self, node: &NodeId) {
        const ASK_EVERY: Duration = Duration::from_millis(50);
        const ASK_WITHIN: Duration = Duration::from_millis(600);
        let has_ended = |session: &NodeSessionStatus| session.node == *node && !session.alive;
        loop {
            match self.backend.sessions(ASK_WITHIN).await {
                Ok(all) if all.sessions.iter().any(has_ended) => return,
                Ok(_) => {}
                Err(error) => tracing::debug!(%error, "no leader has reported the sessions"),
            }
            tokio::time::sleep(ASK_EVERY).await;
        }
    }

    /// A catalog in memory, for tests: every commit is seen at once.
    #[must_use]
    pub fn in_memory() -> Catalog {
        Catalog::new(Arc::new(MemoryBackend::default()))
    }

    /// The local catalog view, for watching and for reads that may be slightly stale.
    #[must_use]
    pub fn view(&self) -> &View {
        self.backend.view()
    }

    /// Reads the newest committed version of one record.
    ///
    /// # Errors
    /// `Unavailable` without a quorum, `Unreadable` when this build cannot read the entry.
    pub async fn read<R: Record>(&self, id: &str) -> Result<Option<StoredRecord<R>>, CatalogError> {
        self.backend.read_barrier().await?;
        self.view().read(id)
    }

    /// Reads the newest committed version of all records of a table, in the order of their ids.
    ///
    /// # Errors
    /// As `read`.
    pub async fn list<R: Record>(&self) -> Result<Vec<StoredRecord<R>>, CatalogError> {
        self.backend.read_barrier().await?;
        self.view().list()
    }

    /// The catalog view, once it has all that was committed before the call.
    ///
    /// # Errors
    /// `Unavailable` without a quorum.
    pub async fn current_view(&self) -> Result<&View, CatalogError> {
        self.backend.read_barrier().await?;
        Ok(self.view())
    }

    /// Commits a transaction atomically; on success the local catalog view holds it.
    ///
    /// # Errors
    /// `Conflict` when a condition did not hold. After `Unavailable` the transaction may or may not
    /// have been made: conditional writes can be tried again after a new read.
    pub async fn commit(&self, txn: Txn) -> Result<Revision, CatalogError> {
        match self.backend.commit(txn).await? {
            TxnOutcome::Committed(revision) => Ok(revision),
            TxnOutcome::Conflict(key) => Err(CatalogError::Conflict { key }),
        }
    }

    /// Reads a record, lets `change` alter it, and writes it back; retries on a write conflict. `change` returning false means
    /// that nothing needs to be written.
    ///
    /// # Errors
    /// As `read` and `commit`; `Conflict` when the record is not there, or the retries are exhausted.
    pub async fn update<R: Record>(
        &self,
        id: &str,
        change: impl Fn(&mut R) -> bool,
    ) -> Result<StoredRecord<R>, CatalogError> {
        let updated = retry(|| async {
            let Some(read) = self.read::<R>(id).await? else {
                return Ok(None);
            };
            let mut record = read.record.clone();
            if !change(&mut record) {
                return Ok(Some(read));
            }
            let revision = self.commit(Txn::new().replace(&read, &record)).await?;
            Ok(Some(StoredRecord {
                id: read.id,
                revision,
                record,
            }))
        });
        updated.await?.ok_or_else(|| CatalogError::Conflict {
            key: key_of::<R>(id),
        })
    }
}

/// Reads one record out of a store.
pub(crate) fn read_from<R: Record>(
    store: &CatalogKeyValueMap,
    id: &str,
) -> Result<Option<StoredRecord<R>>, CatalogError> {
    let key = key_of::<R>(id);
    store
        .get(&key)
        .map(|entry| {
            let record = entry.record(&key)?;
            Ok(StoredRecord {
                id: id.to_owned(),
                revision: entry.revision,
                record,
            })
        })
        .transpose()
}

/// Reads all records of a table out of a store.
pub(crate) fn list_from<R: Record>(
    store: &CatalogKeyValueMap,
) -> Result<Vec<StoredRecord<R>>, CatalogError> {
    let prefix = key_of::<R>("");
    store
        .scan(&prefix)
        .map(|(key, entry)| {
            let record = entry.record(key)?;
            let id = key[prefix.len()..].to_owned();
            Ok(StoredRecord {
                id,
                revision: entry.revision,
                record,
            })
        })
        .collect()
}
