//! Removes a node's retired copies: after their day if another copy was read, and earlier when the disk fills (`docs/design/damage.md`).

use std::path::PathBuf;
use std::time::Duration;

use quorate_base::{NodeId, UnixMillis};
use quorate_control::{CatalogError, NodeLeaseHandle, Txn, View, next_tick};
use quorate_disposal::{CopyOwner, RetiredCopy, RetiredCopyStore};
use quorate_elasticache::events::add_event;
use quorate_elasticache::model::Cache;
use quorate_rds::events::{RegionAccount, instance_event};
use quorate_rds::model::{EventCategory, Instance};
use quorate_rds_agent::{disk_of, has_failed};
use quorate_views::metrics::report_retired;

use crate::node_keys_and_stores::NodeContext;
use crate::operator_copy_tools::{CopyRepairRegionContext, evidence_for};

const POLL_EVERY: Duration = Duration::from_secs(1);
const EXPIRE_EVERY: Duration = Duration::from_secs(60);

/// The upkeep of one node's retired copies.
pub(crate) struct RetiredCopyCleaner {
    pub(crate) folder: PathBuf,
    pub(crate) own: NodeContext,
    pub(crate) owner: RegionAccount,
    pub(crate) catalog: quorate_control::Catalog,
    pub(crate) lease: NodeLeaseHandle,
}

/// Takes a step in each period, and logs the first of a series of failures.
async fn repeat<F: Future<Output = anyhow::Result<()>>>(every: Duration, step: impl Fn() -> F) {
    let mut has_failed = false;
    loop {
        let done = step().await;
        if let (Err(error), false) = (&done, has_failed) {
            tracing::warn!(%error, "retired copies are not removed yet");
        }
        has_failed = done.is_err();
        next_tick(every).await;
    }
}

impl RetiredCopyCleaner {
    /// Runs until the future is dropped.
    pub(crate) async fn run(self) {
        tokio::join!(
            repeat(POLL_EVERY, || self.give_way()),
            repeat(EXPIRE_EVERY, || self.expire())
        );
    }

    fn node(&self) -> &NodeId {
        &self.own.info.id
    }

    async fn with_copies<T: Send + 'static>(
        &self,
        work: impl FnOnce(RetiredCopyStore) -> std::io::Result<T> + Send + 'static,
    ) -> anyhow::Result<T> {
        let retired = RetiredCopyStore::of_node(&self.folder);
        Ok(tokio::task::spawn_blocking(move || work(retired)).await??)
    }

    async fn expire(&self) -> anyhow::Result<()> {
        let now = UnixMillis::now();
        let listed = self.with_copies(move |retired| {
            retired.remove_leftovers(now).and_then(|()| retired.list())
        });
        let due = Vec::from_iter(listed.await?.into_iter().filter(|copy| copy.is_due(now)));
        if due.is_empty() {
            return Ok(());
        }
        let nodes = CopyRepairRegionContext::read(&self.own.region(), &self.owner.account).await?;
        for copy in due {
            if let Some(evidence) = evidence_for(&nodes, self.node(), &copy).await? {
                self.with_copies(move |retired| retired.expire(&copy, evidence, now))
                    .await?;
            }
        }
        Ok(())
    }

    async fn give_way(&self) -> anyhow::Result<()> {
        let (folder, view) = (self.folder.clone(), self.catalog.view().clone());
        let listed = self.with_copies(move |retired| {
            // They go before the lack of space costs a copy its role.
            let lacks_space =
                || disk_of(&folder).is_some_and(|disk| !disk.has_space_for_promotion());
            retired.evict_for_space(lacks_space, |owner| has_failed(&view, owner))?;
            Ok((retired.evicted_early()?, retired.list()?))
        });
        let (gave_way, kept) = listed.await?;
        report_retired(&self.lease, kept.len());
        let store = kept
            .iter()
            .find(|copy| matches!(copy.owner, CopyOwner::Store(_)));
        let warning = store.map(|copy| {
            format!(
                "A damaged copy was set aside. Remove {} once `quorate wait` returns.",
                copy.files.display()
            )
        });
        self.lease.warn("set aside", warning);
        for copy in gave_way {
            if let Some(event) = self.event_of(self.catalog.view(), &copy)? {
                self.catalog.commit(event).await?;
            }
            self.with_copies(move |retired| retired.forget(&copy))
                .await?;
        }
        Ok(())
    }

    /// The event about a copy that gave way; none if its resource is gone.
    fn event_of(&self, view: &View, copy: &RetiredCopy) -> Result<Option<Txn>, CatalogError> {
        let now = UnixMillis::now();
        let message = format!(
            "The copy that was retired on node {} at {} is removed early, because that node has no space for it",
            self.node(),
            copy.at
        );
        Ok(match &copy.owner {
            CopyOwner::Instance(id) => {
                view.find(|it: &Instance| it.resource_id == *id)?.map(|it| {
                    let (id, event) = instance_event(
                        now,
                        &self.owner,
                        &it.id,
                        &message,
                        EventCategory::LowStorage,
                    );
                    Txn::new().put(&id, &event)
                })
            }
            CopyOwner::Cache(id) => view
                .find(|it: &Cache| it.resource_id == *id)?
                .map(|it| add_event(Txn::new(), now, &it.id, &it.record, &message)),
            CopyOwner::Store(_) => None,
        })
    }
}
