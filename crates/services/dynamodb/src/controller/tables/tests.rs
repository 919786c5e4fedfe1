//! Tests of the controller's decisions about tables, on an in-memory catalog.

use quorate_base::NodeId;
use quorate_control::Catalog;
use quorate_dynamo_lang::ScalarType;

use super::*;
use crate::model::{
    AttributeDefinition, KeyRole, KeySchemaEntry, Projection, TableBillingMode, TableClass,
    TableNumber, TtlSetting,
};

const NAME: &str = "orders";

fn key(name: &str, role: KeyRole) -> KeySchemaEntry {
    KeySchemaEntry {
        name: name.into(),
        role,
    }
}

fn table(status: TableStatus) -> TableRecord {
    TableRecord {
        number: TableNumber(7),
        table_id: "id".into(),
        status,
        created_at: UnixMillis(0),
        attributes: vec![AttributeDefinition {
            name: "a".into(),
            scalar: ScalarType::S,
        }],
        keys: vec![key("a", KeyRole::Hash)],
        local_indexes: Vec::new(),
        global_indexes: Vec::new(),
        last_index: IndexNumber(0),
        billing: TableBillingMode::Provisioned,
        on_demand_since: None,
        throughput: TableOrIndexThroughput {
            read: 6000,
            ..TableOrIndexThroughput::default()
        },
        class: TableClass::Standard,
        class_changed_at: None,
        sse_key_arn: None,
        deletion_protection: false,
        tags: std::collections::BTreeMap::new(),
        ttl: None,
        resource_policy: None,
        former_key_regions: Vec::new(),
        contributor_insights: Vec::new(),
        resource_policy_revision: 0,
        taps: Default::default(),
        filling: None,
        global: None,
    }
}

fn index(number: u16, status: IndexStatus) -> GsiCatalogDefinition {
    GsiCatalogDefinition {
        number: IndexNumber(number),
        name: format!("index{number}"),
        keys: vec![key(&format!("k{number}"), KeyRole::Hash)],
        projection: Projection::All,
        status,
        backfilling: false,
        fill: Default::default(),
        throughput: TableOrIndexThroughput::default(),
    }
}

fn nodes() -> Vec<NodeId> {
    ["a", "b", "c"]
        .iter()
        .map(|zone| format!("us-east-1{zone}-1").parse().unwrap())
        .collect()
}

/// The test fixture: a catalog with one DynamoDB table, on which tests run the controller's steps.
struct ControllerFixture {
    catalog: Catalog,
    alive: Vec<NodeId>,
}

impl ControllerFixture {
    async fn new(record: TableRecord) -> ControllerFixture {
        let catalog = Catalog::in_memory();
        let txn = Txn::new().insert(NAME, &record);
        catalog.commit(txn).await.unwrap();
        ControllerFixture {
            catalog,
            alive: nodes(),
        }
    }

    fn table(&self) -> Option<StoredRecord<TableRecord>> {
        self.catalog.view().read(NAME).unwrap()
    }

    fn partitions(&self) -> Vec<StoredRecord<PartitionRecord>> {
        self.catalog.view().list().unwrap()
    }

    fn decide(&self) -> TableControllerPlan {
        let partitions = self.partitions();
        let placement = ReplicaPlacer::new(&self.alive, partitions.iter().map(|p| &p.record));
        let table = self.table().unwrap();
        decide_table(&table, &partitions, &placement, UnixMillis(10_000))
    }

    /// Runs one controller decision. Returns whether it changed anything.
    async fn step(&self) -> bool {
        let decision = self.decide();
        if decision.is_empty() {
            return false;
        }
        let counter = self.catalog.read(TableNumberCounters::ID).await.unwrap();
        let txn = decision.txn(&self.table().unwrap(), counter.as_ref());
        self.catalog.commit(txn).await.unwrap();
        true
    }

    async fn change_partitions(&self, change: impl Fn(&mut PartitionRecord)) {
        for partition in self.partitions() {
            let mut record = partition.record.clone();
            change(&mut record);
            let txn = Txn::new().replace(&partition, &record);
            self.catalog.commit(txn).await.unwrap();
        }
    }

    async fn change(&self, change: impl Fn(&mut TableRecord)) {
        let change = |record: &mut TableRecord| {
            change(record);
            true
        };
        self.catalog
            .update::<TableRecord>(NAME, change)
            .await
            .unwrap();
    }

    async fn all_serve(&self) {
        self.change_partitions(|p| p.state = PartitionState::Serving)
            .await;
    }

    fn status(&self) -> TableStatus {
        self.table().unwrap().record.status
    }

    fn index(&self) -> GsiCatalogDefinition {
        self.table().unwrap().record.global_indexes[0].clone()
    }
}

#[tokio::test]
async fn a_new_table_is_placed_and_active_once_all_partitions_serve() {
    let mut record = table(TableStatus::Creating);
    record.global_indexes.push(index(1, IndexStatus::Creating));
    let world = ControllerFixture::new(record).await;
    assert!(world.step().await);
    let partitions = world.partitions();
    let own: Vec<_> = of_index(&partitions, IndexNumber::TABLE).collect();
    assert_eq!(own.len(), 2);
    assert_eq!(own[0].record.range.first, 0);
    assert_eq!(own[1].record.range.last, u64::MAX);
    assert_eq!(of_index(&partitions, IndexNumber(1)).count(), 1);
    assert!(partitions.iter().all(|p| p.record.replicas.len() == 3));
    assert_eq!(partitions.len(), 3, "numbers are all different");
    // The controller makes no further change until the new partitions are serving.
    assert!(!world.step().await);
    world.all_serve().await;
    assert!(world.step().await);
    assert_eq!(world.status(), TableStatus::Active);
    assert_eq!(world.index().status, IndexStatus::Active);
    assert!(!world.step().await);
}

#[tokio::test]
async fn nothing_is_placed_while_no_node_is_alive() {
    let mut world = ControllerFixture::new(table(TableStatus::Creating)).await;
    world.alive.clear();
    assert!(!world.step().await);
    assert_eq!(world.status(), TableStatus::Creating);
}

#[tokio::test]
async fn an_added_index_is_placed_then_filled_then_active() {
    let world = ControllerFixture::new(table(TableStatus::Creating)).await;
    world.step().await;
    world.all_serve().await;
    world.step().await;
    world
        .change(|record| {
            record.status = TableStatus::Updating;
            record.global_indexes.push(index(1, IndexStatus::Creating));
        })
        .await;
    assert!(world.step().await);
    assert_eq!(world.status(), TableStatus::Updating);
    assert_eq!(world.partitions().len(), 3);
    world.all_serve().await;
    assert!(world.step().await);
    assert_eq!(world.status(), TableStatus::Active);
    assert_eq!(
        (world.index().status, world.index().backfilling),
        (IndexStatus::Creating, true)
    );
    assert!(!world.step().await, "not filled yet");
    world
        .change_partitions(|p| {
            p.backfilled.insert(IndexNumber(1));
        })
        .await;
    assert!(world.step().await);
    assert_eq!(
        (world.index().status, world.index().backfilling),
        (IndexStatus::Active, false)
    );
    assert!(!world.step().await);
}

#[tokio::test]
async fn a_removed_index_loses_its_partitions_first_and_its_attributes_last() {
    let mut record = table(TableStatus::Creating);
    record.global_indexes.push(index(1, IndexStatus::Creating));
    record.attributes.push(AttributeDefinition {
        name: "k1".into(),
        scalar: ScalarType::S,
    });
    let world = ControllerFixture::new(record).await;
    world.step().await;
    world.all_serve().await;
    world.step().await;
    world
        .change(|record| {
            record.status = TableStatus::Updating;
            record.global_indexes[0].status = IndexStatus::Deleting;
        })
        .await;
    assert!(world.step().await);
    assert_eq!(world.partitions().len(), 2);
    assert_eq!(world.status(), TableStatus::Updating);
    assert!(world.step().await);
    let record = world.table().unwrap().record;
    assert_eq!(record.status, TableStatus::Active);
    assert!(record.global_indexes.is_empty());
    assert_eq!(record.attributes.len(), 1);
    assert!(!world.step().await);
}

#[tokio::test]
async fn an_update_without_anything_to_wait_for_is_done_at_once() {
    let mut record = table(TableStatus::Updating);
    record.global_indexes.push(index(1, IndexStatus::Updating));
    let world = ControllerFixture::new(record).await;
    assert!(world.step().await);
    assert_eq!(world.status(), TableStatus::Active);
    assert_eq!(world.index().status, IndexStatus::Active);
    assert!(!world.step().await);
}

#[tokio::test]
async fn a_deleted_table_goes_after_its_partitions() {
    let world = ControllerFixture::new(table(TableStatus::Creating)).await;
    world.step().await;
    world
        .change(|record| record.status = TableStatus::Deleting)
        .await;
    assert!(world.step().await);
    assert!(world.partitions().is_empty());
    assert!(world.table().is_some());
    assert!(world.step().await);
    assert!(world.table().is_none());
}

#[tokio::test]
async fn ttl_is_switched_after_a_delay() {
    for (from, to) in [
        (TtlStatus::Enabling, TtlStatus::Enabled),
        (TtlStatus::Disabling, TtlStatus::Disabled),
    ] {
        for (changed_at, expected) in [(9_500, from), (8_000, to)] {
            let mut record = table(TableStatus::Active);
            record.ttl = Some(TtlSetting {
                attribute: "expires".into(),
                status: from,
                changed_at: UnixMillis(changed_at),
            });
            let world = ControllerFixture::new(record).await;
            world.step().await;
            let ttl = world.table().unwrap().record.ttl.unwrap();
            assert_eq!(ttl.status, expected);
        }
    }
}

#[tokio::test]
async fn a_step_is_not_made_on_records_that_changed_since() {
    let world = ControllerFixture::new(table(TableStatus::Creating)).await;
    let read = world.table().unwrap();
    let decision = world.decide();
    world
        .change(|record| record.deletion_protection = true)
        .await;
    let stale = decision.txn(&read, None);
    world.catalog.commit(stale).await.unwrap_err();
    assert!(world.partitions().is_empty());
    // Two controllers create partitions concurrently. The second commit must fail, because the partition id counter has changed.
    let read = world.table().unwrap();
    let decision = world.decide();
    let first = decision.txn(&read, None);
    let second = decision.txn(&read, None);
    world.catalog.commit(first).await.unwrap();
    world.catalog.commit(second).await.unwrap_err();
    assert_eq!(world.partitions().len(), 2);
}
