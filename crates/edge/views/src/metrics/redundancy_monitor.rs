//! Emits events when a resource loses redundancy or backups for some time, and when it recovers. Tables have no events, and get
//! metrics for alarms instead.
//!
//! Every gateway polls. The event is committed together with a catalog record of the loss, so it is emitted only once.

use std::collections::{BTreeMap, BTreeSet};

use quorate_base::UnixMillis;
use quorate_control::{Catalog, CatalogError, Record, Txn, View};
use quorate_dynamodb::model::PartitionRecord;
use quorate_elasticache::model::Cache;
use quorate_metrics::{MetricRecorder, MetricSubject, SampleSummary};
use quorate_rds::events::{RegionAccount, cluster_event, instance_event};
use quorate_rds::model::EventCategory;
use serde::{Deserialize, Serialize};

use crate::metrics::backups::{BackupHealthMap, backups};
use crate::metrics::database_availability::ResourceMemberHealth;
use crate::status::RegionStatus;

const OVERDUE_MINUTES: u64 = 60;

/// Records that an event was emitted for a loss of redundancy or of backups. Id in the catalog: `KIND/RESOURCE/copies` or
/// `KIND/RESOURCE/backup`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct DegradationEventRecord {}

impl Record for DegradationEventRecord {
    const TABLE: &'static str = "region/lost-protection";
    const VERSION: u32 = 1;
}

pub(super) struct RedundancyLossNotifier {
    pub(super) catalog: Catalog,
    pub(super) owner: RegionAccount,
    pub(super) recorder: MetricRecorder,
    /// The losses of redundancy or backups that the last poll saw. One seen by a single poll is not reported, since it may be
    /// only a restart.
    pub(super) seen: BTreeSet<String>,
}

impl RedundancyLossNotifier {
    pub(super) async fn poll(&mut self, status: &RegionStatus) -> Result<(), CatalogError> {
        let view = self.catalog.view();
        let now = UnixMillis::now();
        let backups = backups(view, now)?;
        self.record_tables(view, status, &backups)?;
        let before = std::mem::take(&mut self.seen);
        let mut reported = BTreeMap::from_iter(
            view.list::<DegradationEventRecord>()?
                .into_iter()
                .map(|it| (it.id.clone(), it)),
        );
        for resource in ResourceMemberHealth::all(status, view)?
            .iter()
            .filter(|it| !it.is_at_rest())
        {
            let ready = resource.copies_ready();
            let all = resource.copies();
            let mut checks = vec![(
                "copies",
                ready < all,
                format!("{ready} of {all} copies are in sync"),
                ["Redundancy is reduced", "Redundancy is restored"],
            )];
            if let Some(latest) = backups
                .get(&(resource.kind, resource.id.clone()))
                .and_then(|it| it.latest)
            {
                let is_overdue =
                    now.millis_since(latest) / 1_000 > OVERDUE_MINUTES * self.recorder.minute_s();
                checks.push((
                    "backup",
                    is_overdue,
                    format!("no time after {latest} can be restored"),
                    ["The backup is overdue", "The backup has caught up"],
                ));
            }
            for (name, is_lost, detail, [begins, ends]) in checks {
                let id = format!("{}/{}/{name}", resource.kind, resource.id);
                self.seen.extend(is_lost.then(|| id.clone()));
                let txn = match reported.remove(&id) {
                    None if is_lost && before.contains(&id) => self.with_event(
                        Txn::new().insert(&id, &DegradationEventRecord {}),
                        resource,
                        &format!("{begins}: {detail}"),
                        EventCategory::Failure,
                    )?,
                    Some(stored) if !is_lost => self.with_event(
                        Txn::new().remove(&stored),
                        resource,
                        ends,
                        EventCategory::Recovery,
                    )?,
                    _ => continue,
                };
                self.commit(txn).await?;
            }
        }
        for gone in reported.values() {
            self.commit(Txn::new().remove(gone)).await?;
        }
        Ok(())
    }

    /// Commits a transaction, and ignores a conflict: it means that another gateway has written the same event.
    async fn commit(&self, txn: Txn) -> Result<(), CatalogError> {
        match self.catalog.commit(txn).await {
            Ok(_) | Err(CatalogError::Conflict { .. }) => Ok(()),
            Err(error) => Err(error),
        }
    }

    fn with_event(
        &self,
        txn: Txn,
        resource: &ResourceMemberHealth,
        message: &str,
        category: EventCategory,
    ) -> Result<Txn, CatalogError> {
        let now = UnixMillis::now();
        if resource.kind == "cache" {
            let cache = self.catalog.view().read::<Cache>(&resource.id)?;
            return Ok(cache.iter().fold(txn, |txn, it| {
                quorate_elasticache::events::add_event(txn, now, &it.id, &it.record, message)
            }));
        }
        let event_of = if resource.kind == "db-cluster" {
            cluster_event
        } else {
            instance_event
        };
        let (id, event) = event_of(now, &self.owner, &resource.id, message, category);
        Ok(txn.put(&id, &event))
    }

    fn record_tables(
        &self,
        view: &View,
        status: &RegionStatus,
        backups: &BackupHealthMap,
    ) -> Result<(), CatalogError> {
        let set = |name, unit, value: u64| {
            self.recorder.set(
                MetricSubject::new("Quorate/DynamoDB").metric(name),
                unit,
                self.recorder.period().0,
                SampleSummary::of(value as f64, 1.0),
            );
        };
        let partitions = view.table::<PartitionRecord>()?;
        let alive =
            BTreeSet::from_iter(status.nodes.iter().filter(|it| it.alive).map(|it| &it.node));
        let lacks_replica = |it: &PartitionRecord| {
            it.moving.is_some() || it.replicas.iter().any(|node| !alive.contains(node))
        };
        if let Some(count) = partitions
            .iter()
            .map(|it| u64::from(lacks_replica(&it.record)))
            .reduce(|a, b| a + b)
        {
            set("UnderReplicatedPartitions", "Count", count);
        }
        if let Some(oldest) = backups
            .iter()
            .filter(|((kind, _), _)| *kind == "table")
            .filter_map(|(_, it)| it.latest)
            .min()
        {
            set(
                "BackupLag",
                "Seconds",
                UnixMillis::now().millis_since(oldest) / 1_000,
            );
        }
        Ok(())
    }
}
