//! Queues audit records and writes them to a region's catalog.
//!
//! Invariants
//! - A record leaves the queue only after its commit. Its id is fixed, so a repeated commit adds nothing.
//! - The transaction that adds records evicts those beyond their class's quota.
//! - A record that finds the queue full is counted, and the count becomes a record.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use quorate_wire::call_permissions::AuditCategory;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;

use quorate_base::{RegionName, UnixMillis};
use quorate_control::{Catalog, CatalogError, Record, Txn};
use quorate_policy::GlobalConditionContext;
use quorate_wire::call_permissions::AuditedOperation;

use crate::event::{AuditEventBuilder, AuditQuotaClass};

/// The retention period, as in CloudTrail's event history.
pub(crate) const KEPT_MS: u64 = 90 * 24 * 3_600_000;
/// The batching interval for audit records of refused calls: they cause at most one commit in this time.
const GATHER: Duration = Duration::from_secs(1);
/// How long the response to a mutating API call waits for the call's audit record to commit.
const COMMIT_WAIT: Duration = Duration::from_secs(2);

/// An audit record as the catalog stores it. Its id sorts by time.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct StoredAuditEvent {
    pub(crate) at: UnixMillis,
    class: AuditQuotaClass,
    pub(crate) json: Arc<str>,
}

impl Record for StoredAuditEvent {
    const TABLE: &'static str = "cloudtrail/event";
    const VERSION: u32 = 1;
}

#[derive(Default)]
struct AuditQueue {
    records: Vec<(String, StoredAuditEvent)>,
    dropped: BTreeMap<AuditQuotaClass, u64>,
    serial: u64,
}

impl AuditQueue {
    fn push(&mut self, event: &AuditEventBuilder) {
        let at = UnixMillis::now();
        self.serial += 1;
        let id = format!(
            "{:013}{:010x}{:08x}",
            at.0,
            self.serial,
            rand::random::<u32>()
        );
        self.records.push((
            id,
            StoredAuditEvent {
                at,
                class: event.class,
                json: event.body.to_string().into(),
            },
        ));
    }
}

pub(crate) struct RegionAuditWriter {
    pub(crate) name: RegionName,
    pub(crate) catalog: Catalog,
    queue: Mutex<AuditQueue>,
    writing: tokio::sync::Mutex<()>,
    filled: Notify,
}

/// The CloudTrail audit trails of all regions that this process serves.
pub struct AllRegionsAuditTrail {
    pub(crate) regions: Vec<Arc<RegionAuditWriter>>,
}

impl AllRegionsAuditTrail {
    /// Starts an audit writer task for each region, of which there is at least one. The first region also gets the records of
    /// unknown regions.
    pub fn start(regions: impl IntoIterator<Item = (RegionName, Catalog)>) -> AllRegionsAuditTrail {
        let start = |(name, catalog)| {
            let trail = Arc::new(RegionAuditWriter {
                name,
                catalog,
                queue: Mutex::default(),
                writing: Default::default(),
                filled: Notify::new(),
            });
            tokio::spawn(trail.clone().run());
            trail
        };
        AllRegionsAuditTrail {
            regions: regions.into_iter().map(start).collect(),
        }
    }

    fn of(&self, event: &AuditEventBuilder) -> &RegionAuditWriter {
        let own = self
            .regions
            .iter()
            .find(|region| event.body["awsRegion"] == region.name.as_str());
        own.unwrap_or(&self.regions[0])
    }

    /// Queues a record. False if the queue is full.
    pub fn note(&self, event: &AuditEventBuilder) -> bool {
        let region = self.of(event);
        let mut queue = region.queue();
        let of_class = queue
            .records
            .iter()
            .filter(|(_, kept)| kept.class == event.class);
        let has_space =
            of_class.map(|(_, kept)| kept.json.len()).sum::<usize>() < event.class.bytes_max() / 4;
        if has_space {
            queue.push(event);
        } else {
            *queue.dropped.entry(event.class).or_default() += 1;
        }
        region.filled.notify_one();
        has_space
    }

    /// Queues an audit record. For a successful change, it also waits until the record is committed, with a timeout.
    pub async fn keep(&self, event: &AuditEventBuilder) {
        self.note(event);
        if event.class == AuditQuotaClass::Change {
            let outcome = tokio::time::timeout(COMMIT_WAIT, self.of(event).flush()).await;
            if !matches!(outcome, Ok(Ok(()))) {
                tracing::warn!(
                    ?outcome,
                    "a change is answered before its audit record is stored"
                );
            }
        }
    }
}

impl RegionAuditWriter {
    fn queue(&self) -> MutexGuard<'_, AuditQueue> {
        self.queue.lock().expect("no holder panics")
    }

    async fn run(self: Arc<Self>) {
        loop {
            self.filled.notified().await;
            tokio::time::sleep(GATHER).await;
            while let Err(error) = self.flush().await {
                tracing::warn!(region = %self.name, %error, "audit records wait in memory");
                tokio::time::sleep(GATHER * 5).await;
            }
            self.report_dropped();
        }
    }

    fn report_dropped(&self) {
        let mut queue = self.queue();
        for (class, count) in std::mem::take(&mut queue.dropped) {
            let now = GlobalConditionContext {
                now_s: UnixMillis::now().seconds(),
                region: self.name.as_str(),
                ..GlobalConditionContext::default()
            };
            let mut event = AuditEventBuilder {
                class,
                ..AuditEventBuilder::new(
                    "cloudtrail",
                    &AuditedOperation::new("EventsDropped", AuditCategory::Change),
                    &now,
                    "",
                )
            };
            event.remark("count", &count.to_string());
            queue.push(&event);
            self.filled.notify_one();
        }
    }

    pub(crate) async fn flush(&self) -> Result<(), CatalogError> {
        let _alone = self.writing.lock().await;
        let records = self.queue().records.clone();
        if records.is_empty() {
            return Ok(());
        }
        let view = self.catalog.view();
        let now = UnixMillis::now();
        let mut bytes = BTreeMap::<AuditQuotaClass, usize>::new();
        let mut count =
            |kept: &StoredAuditEvent| *bytes.entry(kept.class).or_default() += kept.json.len();
        records.iter().for_each(|(_, kept)| count(kept));
        view.visit(|_, _, kept| count(kept))?;
        let mut old = Vec::new();
        view.visit(|id, _, kept: &StoredAuditEvent| {
            let held = bytes.entry(kept.class).or_default();
            if *held > kept.class.bytes_max() || now.millis_since(kept.at) > KEPT_MS {
                *held = held.saturating_sub(kept.json.len());
                old.push(id.to_owned());
            }
        })?;
        let txn = old
            .iter()
            .fold(Txn::new(), |txn, id| txn.discard::<StoredAuditEvent>(id));
        self.catalog
            .commit(
                records
                    .iter()
                    .fold(txn, |txn, (id, kept)| txn.put(id, kept)),
            )
            .await?;
        self.queue().records.drain(..records.len());
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_flood_is_bounded_and_counted_and_pushes_out_no_change() {
        let catalog = Catalog::in_memory();
        let trail = AllRegionsAuditTrail::start([("us-east-1".parse().unwrap(), catalog.clone())]);
        let change = AuditEventBuilder::new(
            "rds",
            &AuditedOperation::new("DeleteDBInstance", AuditCategory::Change),
            &GlobalConditionContext::default(),
            "",
        );
        trail.keep(&change).await;
        let flood = change.clone().by("AKIA", None);
        let region = &trail.regions[0];
        let mut dropped = 0;
        for _ in 0..8 {
            dropped += (0..300).filter(|_| !trail.note(&flood)).count();
            region.flush().await.unwrap();
        }
        region.report_dropped();
        region.flush().await.unwrap();
        let all = catalog.list::<StoredAuditEvent>().await.unwrap();
        assert_eq!(all[0].record.class, AuditQuotaClass::Change);
        let bytes: usize = all[1..].iter().map(|kept| kept.record.json.len()).sum();
        assert!((250 << 10..=256 << 10).contains(&bytes), "{bytes}");
        assert!(
            all.last()
                .unwrap()
                .record
                .json
                .contains(&format!(r#""count":"{dropped}""#))
        );
    }

    #[tokio::test]
    async fn released_records_are_found_by_their_attributes() {
        let event = r#"{"eventName":"DeleteTable",
            "userIdentity":{"accessKeyId":"AKIAFAKE","arn":"arn:aws:iam::123456789012:user/app"},
            "resources":[{"ARN":"arn:aws:dynamodb:us-east-1:123456789012:table/orders"}]}"#;
        assert_eq!(
            (StoredAuditEvent::TABLE, StoredAuditEvent::VERSION),
            ("cloudtrail/event", 1)
        );
        let catalog = Catalog::in_memory();
        for class in ["Change", "Refusal", "Unauthenticated", "Bulk"] {
            // Date the test record in the year 2200, because a lookup omits records that are older than 90 days.
            let stored =
                serde_json::json!({"at": 7_260_000_000_000_u64, "class": class, "json": event});
            let kept = StoredAuditEvent::deserialize(&stored).unwrap();
            assert_eq!(serde_json::json!(kept), stored);
            catalog.commit(Txn::new().put(class, &kept)).await.unwrap();
        }
        for (name, value, count) in [
            ("EventName", "DeleteTable", 4),
            ("AccessKeyId", "AKIAFAKE", 4),
            ("ResourceName", "orders", 4),
            ("ResourceType", "AWS::DynamoDB::Table", 4),
            ("Username", "app", 4),
            ("Username", "other", 0),
        ] {
            let lookup = crate::AuditLookupFilter {
                attributes: vec![(name.into(), value.into())],
                limit: 9,
                ..Default::default()
            };
            assert_eq!(lookup.find(&catalog).await.unwrap().len(), count, "{name}");
        }
    }
}
