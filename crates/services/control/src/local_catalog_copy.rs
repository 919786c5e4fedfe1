//! A local copy of the catalog that watches keep up to date.

use std::any::{Any, TypeId};
use std::collections::HashMap;
use std::sync::{Arc, Mutex, RwLock};

use tokio::sync::watch;

use quorate_base::Revision;

use crate::catalog::{list_from, read_from};
use crate::error::CatalogError;
use crate::key_value_map::{CatalogEntry, CatalogKeyValueMap, KeyChange, TxnOutcome};
use crate::recently_changed_keys::{ChangedKeyLog, ChangedKeys};
use crate::record::{Record, StoredRecord, key_of};
use crate::table_cache::DecodedTableCache;
use crate::txn::Txn;
use crate::watchers::KeyWatchers;

/// A shared copy of the catalog, with change notifications. Cheap to clone.
#[derive(Clone)]
pub struct View {
    state: Arc<RwLock<(CatalogKeyValueMap, ChangedKeyLog)>>,
    /// The cache of decoded tables: an `Arc<DecodedTableCache<R>>` for each record type `R` that [`View::table`] was called with.
    tables: Arc<Mutex<HashMap<TypeId, Box<dyn Any + Send>>>>,
    wakeup: watch::Sender<Revision>,
    watchers: Arc<KeyWatchers>,
}

impl Default for View {
    fn default() -> View {
        View {
            state: Arc::default(),
            tables: Arc::default(),
            wakeup: watch::Sender::new(Revision::default()),
            watchers: Arc::default(),
        }
    }
}

impl View {
    /// Reads one record; possibly behind the newest commit.
    ///
    /// # Errors
    /// `Unreadable` when this build cannot read the entry.
    pub fn read<R: Record>(&self, id: &str) -> Result<Option<StoredRecord<R>>, CatalogError> {
        self.with(|store| read_from(store, id))
    }

    /// Reads all records of a table in the order of their ids; possibly behind the newest commit.
    ///
    /// # Errors
    /// `Unreadable` when this build cannot read an entry.
    pub fn list<R: Record>(&self) -> Result<Vec<StoredRecord<R>>, CatalogError> {
        self.with(list_from)
    }

    /// A snapshot of a table, shared with other readers. It costs only the changes since the last call.
    ///
    /// # Errors
    /// As [`View::list`].
    ///
    /// # Panics
    /// When a holder of the lock has panicked.
    pub fn table<R: Record>(&self) -> Result<Arc<DecodedTableCache<R>>, CatalogError> {
        let mut tables = self.tables.lock().expect("no holder of the lock panics");
        let kept = tables
            .entry(TypeId::of::<R>())
            .or_insert_with(|| Box::new(Arc::<DecodedTableCache<R>>::default()));
        let table: &mut Arc<DecodedTableCache<R>> =
            kept.downcast_mut().expect("it is kept by its type");
        // A snapshot that somebody still holds is copied only if it has to change.
        if Arc::strong_count(table) == 1 || table.is_stale(self) {
            Arc::make_mut(table).refresh(self)?;
        }
        Ok(table.clone())
    }

    /// Copies the records that have `key` in their [`Record::index_keys`], and that `is_wanted` accepts.
    ///
    /// # Errors
    /// As [`View::list`].
    pub fn lookup<R: Record>(
        &self,
        key: &str,
        is_wanted: impl Fn(&R) -> bool,
    ) -> Result<Vec<StoredRecord<R>>, CatalogError> {
        Ok(self
            .table()?
            .indexed(key)
            .filter(|stored| is_wanted(&stored.record))
            .cloned()
            .collect())
    }

    /// The keys that changed after `revision`; none if that is too long ago.
    #[must_use]
    pub fn changed_since(&self, revision: Revision) -> Option<ChangedKeys> {
        self.with_log(|_, log| {
            Some(ChangedKeys(
                log.since(revision)?.map(str::to_owned).collect(),
            ))
        })
    }

    /// As [`View::list`], but copies only the records that are wanted. `is_wanted` must not use the view.
    ///
    /// # Errors
    /// As [`View::list`].
    pub fn select<R: Record>(
        &self,
        is_wanted: impl Fn(&R) -> bool,
    ) -> Result<Vec<StoredRecord<R>>, CatalogError> {
        let mut found = Vec::new();
        self.visit(|id, revision, record: &R| {
            if is_wanted(record) {
                found.push(StoredRecord {
                    id: id.to_owned(),
                    revision,
                    record: record.clone(),
                });
            }
        })?;
        Ok(found)
    }

    /// Shows each record of a table to `visitor`, with its id and revision, and copies none. `visitor` must not use the view.
    ///
    /// # Errors
    /// As [`View::list`].
    pub fn visit<R: Record>(
        &self,
        mut visitor: impl FnMut(&str, Revision, &R),
    ) -> Result<(), CatalogError> {
        let prefix = key_of::<R>("");
        self.with(|store| {
            store.scan(&prefix).try_for_each(|(key, entry)| {
                entry.inspect(key, |record| {
                    visitor(&key[prefix.len()..], entry.revision, record)
                })
            })
        })
    }

    /// The revision of one record, if it is there.
    #[must_use]
    pub fn revision_of<R: Record>(&self, id: &str) -> Option<Revision> {
        self.with(|store| store.get(&key_of::<R>(id)).map(|entry| entry.revision))
    }

    /// Finds one record that matches a predicate.
    ///
    /// # Errors
    /// As [`View::list`].
    pub fn find<R: Record>(
        &self,
        is_wanted: impl Fn(&R) -> bool,
    ) -> Result<Option<StoredRecord<R>>, CatalogError> {
        Ok(self.select(is_wanted)?.pop())
    }

    /// The entry under a key, undecoded.
    #[must_use]
    pub fn entry(&self, key: &str) -> Option<CatalogEntry> {
        self.with(|store| store.get(key).cloned())
    }

    /// The newest change that the catalog view holds.
    #[must_use]
    pub fn revision(&self) -> Revision {
        self.with(CatalogKeyValueMap::revision)
    }

    /// A receiver that changes with each change of the catalog. Mark it seen *before* reading.
    #[must_use]
    pub fn subscribe(&self) -> watch::Receiver<Revision> {
        self.wakeup.subscribe()
    }

    /// As [`View::subscribe`], for these keys only. A key that ends in `/` stands for all keys below it.
    #[must_use]
    pub fn watch(&self, keys: &[String]) -> watch::Receiver<()> {
        self.watchers.add(keys)
    }

    /// Waits until the catalog view holds the change at `revision`.
    pub async fn reach(&self, revision: Revision) {
        let mut wakeup = self.subscribe();
        // The sender lives in this catalog view, so the channel cannot close while we wait.
        let _ = wakeup.wait_for(|seen| *seen >= revision).await;
    }

    /// A copy of the whole store.
    #[must_use]
    pub fn snapshot(&self) -> CatalogKeyValueMap {
        self.with(CatalogKeyValueMap::clone)
    }

    /// Applies a transaction; `note` is given its changes before anybody can see them.
    pub(crate) fn apply(
        &self,
        revision: Revision,
        txn: &Txn,
        note: impl FnOnce(Vec<KeyChange>),
    ) -> TxnOutcome {
        self.change(|store, log| {
            let (outcome, changes) = store.apply(revision, txn);
            log.append(revision, &changes);
            self.watchers.notify(&changes);
            note(changes);
            outcome
        })
    }

    pub(crate) fn advance(&self, revision: Revision) {
        self.change(|store, _| store.advance(revision));
    }

    /// Applies changes that lead from `since` to `revision`; does nothing when the catalog view does not lie between the two.
    pub(crate) fn follow(&self, since: Revision, revision: Revision, changes: &[KeyChange]) {
        self.change(|store, log| {
            if since <= store.revision() && store.revision() < revision {
                store.follow(revision, changes);
                log.append(revision, changes);
                self.watchers.notify(changes);
            }
        });
    }

    /// Replaces the view with a full catalog, unless that is older.
    pub(crate) fn replace(&self, with: CatalogKeyValueMap) {
        self.change(|store, log| {
            if with.revision() > store.revision() {
                *log = ChangedKeyLog::starting_at(with.revision());
                *store = with;
                self.watchers.notify_all();
            }
        });
    }

    /// Calls `read` on the catalog view's store, without copying it.
    pub(crate) fn with<T>(&self, read: impl FnOnce(&CatalogKeyValueMap) -> T) -> T {
        self.with_log(|store, _| read(store))
    }

    pub(crate) fn with_log<T>(
        &self,
        read: impl FnOnce(&CatalogKeyValueMap, &ChangedKeyLog) -> T,
    ) -> T {
        let (store, log) = &*self.state.read().expect("no holder of the lock panics");
        read(store, log)
    }

    fn change<T>(&self, write: impl FnOnce(&mut CatalogKeyValueMap, &mut ChangedKeyLog) -> T) -> T {
        let (result, revision) = {
            let (store, log) = &mut *self.state.write().expect("no holder of the lock panics");
            (write(store, log), store.revision())
        };
        self.wakeup.send_replace(revision);
        result
    }
}
