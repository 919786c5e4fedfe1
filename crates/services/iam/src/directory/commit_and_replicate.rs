//! Changes of entities: committed in one region, and then copied to the others, whose nodes check logins.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use quorate_base::UnixMillis;
use quorate_control::{Catalog, CatalogError, Txn, retry};

use crate::account_snapshot::AccountSnapshot;
use crate::directory::IamDirectory;
use crate::error::{Result, within};
use crate::model::{ChangeLockRecord, EntityRecord};

const TURN: &str = "turn";
/// The size limit of all IAM entities. Every process of a region holds a copy of the catalog.
const BYTES_MAX: usize = 8 << 20;
/// The number of tombstones kept for deleted IAM entities. A region that misses more deletions than this resurrects the oldest
/// deleted entities.
const DELETIONS_KEPT: usize = 5_000;
const COPY_WAIT: Duration = Duration::from_secs(2);
const COPY_EVERY: Duration = Duration::from_secs(5);

/// Begins a transaction that conflicts with any concurrent IAM change. The local catalog view is up to date afterwards.
async fn begin_serialized_txn(catalog: &Catalog) -> Result<Txn, CatalogError> {
    Ok(match catalog.read::<ChangeLockRecord>(TURN).await? {
        Some(turn) => Txn::new().replace(&turn, &ChangeLockRecord(turn.record.0.wrapping_add(1))),
        None => Txn::new().insert(TURN, &ChangeLockRecord(0)),
    })
}

impl IamDirectory {
    async fn first_available(&self) -> Result<(&Catalog, Txn), CatalogError> {
        let mut failure = CatalogError::Unavailable("there is no region".into());
        for catalog in &self.catalogs {
            match begin_serialized_txn(catalog).await {
                Ok(txn) => return Ok((catalog, txn)),
                Err(error) => failure = error,
            }
        }
        Err(failure)
    }

    /// Runs `edit` on the account's latest IAM entities, and commits its changes.
    ///
    /// # Errors
    /// If `edit` fails, no region has a quorum, or the account's size limit is reached.
    pub async fn change<T>(&self, edit: impl Fn(&mut AccountSnapshot) -> Result<T>) -> Result<T> {
        let (answer, has_changed) = retry(|| async {
            let (catalog, txn) = self.first_available().await?;
            let before = self.account()?;
            let mut after = AccountSnapshot::clone(&before);
            let answer = edit(&mut after)?;
            let Some(txn) = self.difference(txn, &before, &after)? else {
                return Result::<_>::Ok((answer, false));
            };
            catalog.commit(txn).await?;
            Ok((answer, true))
        })
        .await?;
        if has_changed {
            self.copy().await;
        }
        Ok(answer)
    }

    fn difference(
        &self,
        mut txn: Txn,
        before: &AccountSnapshot,
        after: &AccountSnapshot,
    ) -> Result<Option<Txn>> {
        let differs = |id: &&String| {
            before.entities.get(*id).map(Arc::as_ptr) != after.entities.get(*id).map(Arc::as_ptr)
        };
        let changed = BTreeSet::from_iter(
            before
                .entities
                .keys()
                .chain(after.entities.keys())
                .filter(differs),
        );
        if changed.is_empty() {
            return Ok(None);
        }
        let bytes = |account: &AccountSnapshot| {
            serde_json::to_vec(&account.entities)
                .expect("plain data")
                .len()
        };
        // Allow one byte beyond the size limit, so that a full account can still deactivate a key, which adds one byte.
        within(bytes(after), "BytesPerAccount", BYTES_MAX).or_else(|full| {
            if bytes(after) <= bytes(before) + 1 {
                Ok(())
            } else {
                Err(full)
            }
        })?;
        let state = self.state()?;
        for id in changed {
            let earliest = UnixMillis(state.newest.get(id).map_or(0, |entry| entry.stamp.0.0 + 1));
            let stamp = (UnixMillis::now().max(earliest), rand::random());
            txn = txn.put(
                id,
                &EntityRecord {
                    stamp,
                    entity: after.entities.get(id).cloned(),
                },
            );
        }
        Ok(Some(txn))
    }

    /// Replicates IAM changes to regions that missed them, until the future is dropped.
    pub async fn keep_copying(self: Arc<Self>) {
        while self.catalogs.len() > 1 {
            tokio::time::sleep(COPY_EVERY).await;
            self.copy().await;
        }
    }

    pub(super) async fn copy(&self) {
        for catalog in &self.catalogs {
            let copy =
                retry(|| async {
                    if !self.add_catch_up_writes(catalog, Txn::new())?.is_empty() {
                        catalog
                            .commit(self.add_catch_up_writes(
                                catalog,
                                begin_serialized_txn(catalog).await?,
                            )?)
                            .await?;
                    }
                    Ok::<_, CatalogError>(())
                });
            let outcome = tokio::time::timeout(COPY_WAIT, copy).await;
            if !matches!(outcome, Ok(Ok(()))) {
                tracing::warn!(
                    ?outcome,
                    "a region lacks the latest changes of IAM, and gets them when it answers"
                );
            }
        }
    }

    /// Adds the writes that bring this region's catalog up to the newest IAM entries, without the oldest deletion tombstones.
    fn add_catch_up_writes(&self, catalog: &Catalog, mut txn: Txn) -> Result<Txn, CatalogError> {
        let mut newest = Vec::from_iter(self.state()?.newest.clone());
        newest.sort_by_key(|(_, entry)| std::cmp::Reverse(entry.stamp));
        let mut deletions = 0;
        for (id, entry) in newest {
            deletions += usize::from(entry.entity.is_none());
            let is_forgotten = entry.entity.is_none() && deletions > DELETIONS_KEPT;
            match catalog
                .view()
                .read::<EntityRecord>(&id)?
                .map(|own| own.record.stamp)
            {
                Some(_) if is_forgotten => txn = txn.discard::<EntityRecord>(&id),
                own if !is_forgotten && own < Some(entry.stamp) => txn = txn.put(&id, &entry),
                _ => {}
            }
        }
        Ok(txn)
    }
}
