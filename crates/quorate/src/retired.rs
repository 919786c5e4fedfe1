//! Removes a node's retired copies: after their day, and earlier when the disk fills (`docs/design/damage.md`).

use std::path::PathBuf;
use std::time::Duration;

use quorate_base::{NodeId, UnixMillis};
use quorate_control::{Catalog, CatalogError, Lease, Txn, View, next_tick};
use quorate_disposal::{Owner, RetiredCopies, RetiredCopy};
use quorate_elasticache::events::add_event;
use quorate_elasticache::model::Cache;
use quorate_rds::agent::disk_of;
use quorate_rds::events::{ResourceOwner, instance_event};
use quorate_rds::model::{EventCategory, Instance};
use quorate_views::metrics::report_retired;

const POLL_EVERY: Duration = Duration::from_secs(1);

/// The upkeep of one node's retired copies.
pub(crate) struct RetiredUpkeep {
    pub(crate) folder: PathBuf,
    pub(crate) node: NodeId,
    pub(crate) owner: ResourceOwner,
    pub(crate) catalog: Catalog,
    pub(crate) lease: Lease,
}

impl RetiredUpkeep {
    /// Runs until the future is dropped.
    pub(crate) async fn run(self) {
        let mut has_failed = false;
        loop {
            let swept = self.sweep().await;
            if let (Err(error), false) = (&swept, has_failed) {
                tracing::warn!(%error, "retired copies are not removed yet");
            }
            has_failed = swept.is_err();
            next_tick(POLL_EVERY).await;
        }
    }

    async fn sweep(&self) -> anyhow::Result<()> {
        let retired = RetiredCopies::of_node(&self.folder);
        let (swept, folder) = (retired.clone(), self.folder.clone());
        let gave_way = tokio::task::spawn_blocking(move || {
            swept.expire(UnixMillis::now())?;
            // They go before the lack of space costs a copy its role.
            swept.give_way(|| disk_of(&folder).is_some_and(|disk| !disk.has_space_to_lead()))?;
            std::io::Result::Ok((swept.gave_way()?, swept.list()?.len()))
        });
        let (gave_way, kept) = gave_way.await??;
        report_retired(&self.lease, kept);
        for copy in gave_way {
            if let Some(event) = self.event_of(self.catalog.view(), &copy)? {
                self.catalog.commit(event).await?;
            }
            retired.forget(&copy)?;
        }
        Ok(())
    }

    /// The event about a copy that gave way; none if its resource is gone.
    fn event_of(&self, view: &View, copy: &RetiredCopy) -> Result<Option<Txn>, CatalogError> {
        let now = UnixMillis::now();
        let message = format!(
            "The copy that was retired on node {} at {} is removed early, because that node has no space for it",
            self.node, copy.at
        );
        Ok(match &copy.owner {
            Owner::Instance(id) => view.find(|it: &Instance| it.resource_id == *id)?.map(|it| {
                let (id, event) = instance_event(
                    now,
                    &self.owner,
                    &it.id,
                    &message,
                    EventCategory::LowStorage,
                );
                Txn::new().put(&id, &event)
            }),
            Owner::Cache(id) => view
                .find(|it: &Cache| it.resource_id == *id)?
                .map(|it| add_event(Txn::new(), now, &it.id, &it.record, &message)),
        })
    }
}
