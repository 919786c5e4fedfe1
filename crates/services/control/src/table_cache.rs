//! A cache of the decoded records of one catalog table.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use quorate_base::Revision;

use crate::error::CatalogError;
use crate::local_catalog_copy::View;
use crate::recently_changed_keys::{ChangedKeys, id_in};
use crate::record::{Record, StoredRecord, key_of};

/// All records of a table as a catalog view held them at the last refresh. A refresh decodes only what has changed.
#[derive(Debug, Clone)]
pub struct DecodedTableCache<R> {
    records: BTreeMap<String, Arc<StoredRecord<R>>>,
    /// The secondary index: record ids by each of their [`Record::index_keys`].
    index: BTreeMap<String, BTreeSet<String>>,
    /// A lower bound on the catalog view's revision at the last refresh; none before the first.
    seen: Option<Revision>,
}

impl<R> Default for DecodedTableCache<R> {
    fn default() -> DecodedTableCache<R> {
        DecodedTableCache {
            records: BTreeMap::new(),
            index: BTreeMap::new(),
            seen: None,
        }
    }
}

impl<R: Record> DecodedTableCache<R> {
    /// Updates the mirror from the catalog view. Returns whether anything changed.
    ///
    /// # Errors
    /// `Unreadable` when this build cannot read an entry; the mirror is then as it was before.
    pub fn refresh(&mut self, view: &View) -> Result<bool, CatalogError> {
        let mut has_changed = false;
        self.refresh_with(view, |_| has_changed = true)?;
        Ok(has_changed)
    }

    /// Updates this cached table from the catalog view. `on_change` gets the old and the new version of each record that changed.
    ///
    /// # Errors
    /// As [`DecodedTableCache::refresh`].
    pub fn refresh_with(
        &mut self,
        view: &View,
        mut on_change: impl FnMut(&StoredRecord<R>),
    ) -> Result<(), CatalogError> {
        let (revision, changes) = view.with_log(|store, log| {
            let prefix = key_of::<R>("");
            let ids: BTreeSet<&str> = match self.seen.and_then(|seen| log.since(seen)) {
                Some(keys) => keys.filter_map(id_in::<R>).collect(),
                None => {
                    let present = store.scan(&prefix).filter_map(|(key, _)| id_in::<R>(key));
                    present
                        .chain(self.records.keys().map(String::as_str))
                        .collect()
                }
            };
            let changes = ids
                .into_iter()
                .map(|id| Ok((id.to_owned(), store.read::<R>(id)?)));
            (
                store.revision(),
                changes.collect::<Result<Vec<_>, CatalogError>>(),
            )
        });
        for (id, new) in changes? {
            let old = self.records.get(&id).map(AsRef::as_ref);
            if old.map(|old| old.revision) != new.as_ref().map(|new| new.revision) {
                old.into_iter().chain(&new).for_each(&mut on_change);
                self.set(id, new);
            }
        }
        self.seen = Some(revision);
        Ok(())
    }

    /// Replaces a record in this cached table only, not in the catalog. The next refresh undoes that.
    pub fn overlay(&mut self, id: &str, record: R) {
        self.seen = None;
        self.set(
            id.to_owned(),
            Some(StoredRecord {
                id: id.to_owned(),
                revision: Revision::default(),
                record,
            }),
        );
    }

    fn set(&mut self, id: String, new: Option<StoredRecord<R>>) {
        let old = self.records.remove(&id);
        for key in old.iter().flat_map(|old| old.record.index_keys()) {
            if let Some(ids) = self.index.get_mut(key)
                && ids.remove(&id)
                && ids.is_empty()
            {
                self.index.remove(key);
            }
        }
        if let Some(new) = new {
            for key in new.record.index_keys() {
                self.index
                    .entry(key.to_owned())
                    .or_default()
                    .insert(id.clone());
            }
            self.records.insert(id, Arc::new(new));
        }
    }

    pub(crate) fn is_stale(&self, view: &View) -> bool {
        view.with_log(|_, log| {
            let keys = self.seen.and_then(|seen| log.since(seen));
            keys.is_none_or(|mut keys| keys.any(|key| id_in::<R>(key).is_some()))
        })
    }

    /// The records that have `key` in their [`Record::index_keys`], in the order of their ids.
    pub fn indexed<'a>(
        &'a self,
        key: &str,
    ) -> impl Iterator<Item = &'a StoredRecord<R>> + use<'a, R> {
        self.index
            .get(key)
            .into_iter()
            .flatten()
            .map(|id| &*self.records[id])
    }

    /// The records whose ids begin with `prefix`.
    pub fn with_prefix<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = &'a StoredRecord<R>> {
        let from = self
            .records
            .range::<str, _>((Bound::Included(prefix), Bound::Unbounded));
        from.map(|(_, stored)| &**stored)
            .take_while(move |stored| stored.id.starts_with(prefix))
    }

    /// The cached table's records whose keys are in `changed`, and that still exist.
    pub fn among<'a>(
        &'a self,
        changed: &'a ChangedKeys,
    ) -> impl Iterator<Item = &'a StoredRecord<R>> {
        changed.ids::<R>().filter_map(|id| self.get(id))
    }

    /// Whether the table has no record.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    /// The record of that id.
    #[must_use]
    pub fn get(&self, id: &str) -> Option<&StoredRecord<R>> {
        self.records.get(id).map(AsRef::as_ref)
    }

    /// A shared handle to the record with this id, which outlives the next refresh.
    #[must_use]
    pub fn shared(&self, id: &str) -> Option<Arc<StoredRecord<R>>> {
        self.records.get(id).cloned()
    }

    /// All records in the order of their ids.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = &StoredRecord<R>> + Clone {
        self.records.values().map(AsRef::as_ref)
    }
}

#[cfg(test)]
mod tests {
    use serde::{Deserialize, Serialize};

    use super::*;
    use crate::catalog::Catalog;
    use crate::txn::Txn;

    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    struct TestColourRecord(String);

    impl Record for TestColourRecord {
        const TABLE: &'static str = "test/colour";
        const VERSION: u32 = 1;

        fn index_keys(&self) -> Vec<&str> {
            vec![&self.0]
        }
    }

    async fn put(catalog: &Catalog, id: &str, colour: &str) {
        let txn = Txn::new().put(id, &TestColourRecord(colour.to_owned()));
        catalog.commit(txn).await.unwrap();
    }

    #[tokio::test]
    async fn a_refresh_takes_over_changes_and_keeps_the_rest() {
        let catalog = Catalog::in_memory();
        put(&catalog, "a", "red").await;
        put(&catalog, "b", "blue").await;
        let mut mirror = DecodedTableCache::<TestColourRecord>::default();
        assert!(mirror.refresh(catalog.view()).unwrap());
        let kept = mirror.shared("a").unwrap();
        assert!(!mirror.refresh(catalog.view()).unwrap());
        put(&catalog, "b", "green").await;
        assert!(mirror.refresh(catalog.view()).unwrap());
        assert!(Arc::ptr_eq(&kept, &mirror.shared("a").unwrap()));
        assert_eq!(mirror.get("b").unwrap().record.0, "green");
        let txn = Txn::new().discard::<TestColourRecord>("a");
        catalog.commit(txn).await.unwrap();
        assert!(mirror.refresh(catalog.view()).unwrap());
        assert!(mirror.get("a").is_none());
    }

    #[tokio::test]
    async fn a_table_and_its_index_follow_the_catalog_also_beyond_the_change_log() {
        let catalog = Catalog::in_memory();
        let ids = |table: &DecodedTableCache<TestColourRecord>, colour| -> Vec<String> {
            table
                .indexed(colour)
                .map(|stored| stored.id.clone())
                .collect()
        };
        for later_changes in [0, 5_000] {
            put(&catalog, "a", "red").await;
            put(&catalog, "b", "red").await;
            let before = catalog.view().table().unwrap();
            put(&catalog, "a", "blue").await;
            catalog
                .commit(Txn::new().discard::<TestColourRecord>("b"))
                .await
                .unwrap();
            for _ in 0..later_changes {
                put(&catalog, "c", "grey").await;
            }
            let after = catalog.view().table().unwrap();
            assert_eq!(ids(&before, "red"), ["a", "b"]);
            assert_eq!(ids(&after, "blue"), ["a"]);
            assert!(ids(&after, "red").is_empty() && after.get("b").is_none());
        }
    }
}
