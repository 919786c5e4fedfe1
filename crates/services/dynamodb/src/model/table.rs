//! A table's definition in the catalog.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use quorate_base::UnixMillis;
use quorate_control::{Record, StoredRecord, Txn};
use quorate_dynamo_lang::ScalarType;

use crate::model::contributor_insights::ContributorInsightsSetting;
use crate::model::ids::{IndexNumber, TableNumber, TableNumberCounters};
use crate::model::{GlobalTableMembersAndSettings, NewTableDataSource, TableChangeConsumers};

/// AWS's `TableStatus`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum TableStatus {
    /// The table's partitions are being created.
    Creating,
    /// A change of the table is in progress.
    Updating,
    /// The table is being deleted.
    Deleting,
    /// The table is available.
    Active,
}

/// AWS's `IndexStatus`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum IndexStatus {
    /// The index is being created or backfilled.
    Creating,
    /// A change of the index is in progress.
    Updating,
    /// The index is being deleted.
    Deleting,
    /// The index is available.
    Active,
}

/// How a GSI that is added to a table is backfilled.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum IndexBackfillState {
    /// The table's partitions backfill the GSI by sending their existing items as ordinary index updates.
    #[default]
    Logged,
    /// A background job is to bulk-load the GSI, or to fall back to an ordinary backfill. Until then, the table's partitions keep
    /// the GSI's updates queued.
    AwaitsSeeds,
    /// The GSI was bulk-loaded, and lacks only the updates that the table's partitions have queued meanwhile.
    Seeded,
}

impl IndexBackfillState {
    fn is_logged(&self) -> bool {
        *self == IndexBackfillState::Logged
    }
}

/// An attribute that a key names, and its type.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AttributeDefinition {
    /// The attribute's name.
    pub name: String,
    /// The attribute's type.
    pub scalar: ScalarType,
}

/// AWS's `KeyType`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum KeyRole {
    /// Part of the partition key.
    Hash,
    /// Part of the sort key.
    Range,
}

/// One element of a key schema.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeySchemaEntry {
    /// The attribute's name.
    pub name: String,
    /// Whether it is part of the partition key or of the sort key.
    pub role: KeyRole,
}

/// The attributes that an index projects, besides its own keys and the table's.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Projection {
    /// The index projects only the key attributes.
    KeysOnly,
    /// The index projects these attributes, besides the keys.
    Include(Vec<String>),
    /// The index projects all of an item's attributes.
    All,
}

/// A local secondary index.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LocalSecondaryIndexSpec {
    /// The LSI's number within its table.
    pub number: IndexNumber,
    /// The LSI's name.
    pub name: String,
    /// The table's partition key and another sort key.
    pub keys: Vec<KeySchemaEntry>,
    /// The attributes that the LSI projects.
    pub projection: Projection,
}

/// A global secondary index.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GsiCatalogDefinition {
    /// The GSI's number within its table.
    pub number: IndexNumber,
    /// The GSI's name.
    pub name: String,
    /// The key schema: up to four partition key and four sort key attributes.
    pub keys: Vec<KeySchemaEntry>,
    /// The attributes that the GSI projects.
    pub projection: Projection,
    /// The GSI's status.
    pub status: IndexStatus,
    /// Whether existing items are still being backfilled.
    pub backfilling: bool,
    /// The backfill method. It matters only while the index is being created in a table that serves.
    #[serde(default, skip_serializing_if = "IndexBackfillState::is_logged")]
    pub fill: IndexBackfillState,
    /// The GSI's provisioned, maximum on-demand and warm throughput.
    pub throughput: TableOrIndexThroughput,
}

/// AWS's `BillingMode`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum TableBillingMode {
    /// The table has provisioned capacity units, and Quorate enforces them.
    Provisioned,
    /// On-demand billing.
    PayPerRequest,
}

/// Throughput settings of a table or of a global index. Units a second.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TableOrIndexThroughput {
    /// Provisioned read units; 0 when billing is on demand.
    pub read: u64,
    /// Provisioned write units; 0 when billing is on demand.
    pub write: u64,
    /// When the provisioned throughput was last raised.
    pub increased_at: Option<UnixMillis>,
    /// When the provisioned throughput was last lowered.
    pub decreased_at: Option<UnixMillis>,
    /// How often the provisioned throughput was lowered on the day of `decreased_at` (UTC).
    pub decreases_today: u32,
    /// The limit on on-demand read units per second, `OnDemandThroughput.MaxReadRequestUnits`.
    pub on_demand_read_max: Option<u64>,
    /// `OnDemandThroughput.MaxWriteRequestUnits`.
    pub on_demand_write_max: Option<u64>,
    /// `WarmThroughput.ReadUnitsPerSecond`, when it was asked for or was provisioned before.
    pub warm_read: Option<u64>,
    /// `WarmThroughput.WriteUnitsPerSecond`, when it was asked for or was provisioned before.
    pub warm_write: Option<u64>,
}

/// AWS's `TableClass`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum TableClass {
    /// The table class `STANDARD`.
    Standard,
    /// The table class `STANDARD_INFREQUENT_ACCESS`.
    InfrequentAccess,
}

/// AWS's `TimeToLiveStatus`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum TtlStatus {
    /// TTL is being enabled.
    Enabling,
    /// TTL is enabled, so expired items are deleted.
    Enabled,
    /// TTL is being disabled.
    Disabling,
    /// TTL is disabled.
    Disabled,
}

/// A table's TTL setting.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TtlSetting {
    /// The TTL attribute, which holds a time in Unix seconds.
    pub attribute: String,
    /// Whether TTL is enabled, or is being switched.
    pub status: TtlStatus,
    /// When TTL was last enabled or disabled.
    pub changed_at: UnixMillis,
}

/// A table. Id in the catalog: its name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TableRecord {
    /// The table's internal number, unique in this region.
    pub number: TableNumber,
    /// AWS's `TableId`: a UUID.
    pub table_id: String,
    /// The table's status.
    pub status: TableStatus,
    /// When the table's creation was requested.
    pub created_at: UnixMillis,
    /// The definitions of all attributes that the table or one of its indexes uses as a key.
    pub attributes: Vec<AttributeDefinition>,
    /// The table's primary key schema.
    pub keys: Vec<KeySchemaEntry>,
    /// Its local indexes.
    pub local_indexes: Vec<LocalSecondaryIndexSpec>,
    /// The table's global secondary indexes.
    pub global_indexes: Vec<GsiCatalogDefinition>,
    /// The last number given to an index of this table.
    pub last_index: IndexNumber,
    /// The table's billing mode.
    pub billing: TableBillingMode,
    /// When the table last switched to on-demand billing.
    pub on_demand_since: Option<UnixMillis>,
    /// The table's throughput settings.
    pub throughput: TableOrIndexThroughput,
    /// The table's class.
    pub class: TableClass,
    /// When the table's class was last changed.
    #[serde(default)]
    pub class_changed_at: Option<UnixMillis>,
    /// `SSESpecification.Enabled` with its key's ARN, when it was asked for.
    pub sse_key_arn: Option<String>,
    /// Whether `DeleteTable` is refused.
    pub deletion_protection: bool,
    /// Its tags.
    pub tags: BTreeMap<String, String>,
    /// Its TTL setting, if TTL was ever enabled.
    pub ttl: Option<TtlSetting>,
    /// Its resource policy, if it has one.
    pub resource_policy: Option<String>,
    /// How often the resource policy was set or removed; AWS's `RevisionId`.
    #[serde(default)]
    pub resource_policy_revision: u64,
    /// The regions in which the table's KMS key may exist, if the table was a global table replica or was restored from one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub former_key_regions: Vec<quorate_base::RegionName>,
    /// The table and the global indexes that have Contributor Insights.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub contributor_insights: Vec<ContributorInsightsSetting>,
    /// The consumers of the table's changes: its streams and its backups.
    #[serde(default, skip_serializing_if = "TableChangeConsumers::is_unused")]
    pub taps: TableChangeConsumers,
    /// The source of the table's initial items, while they are being loaded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub filling: Option<NewTableDataSource>,
    /// The table's global table state, while it has replicas in other regions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub global: Option<Box<GlobalTableMembersAndSettings>>,
}

impl TableRecord {
    /// The global index with this name.
    #[must_use]
    pub fn global_index(&self, name: &str) -> Option<&GsiCatalogDefinition> {
        self.global_indexes.iter().find(|index| index.name == name)
    }

    /// The GSIs that are being added by bulk load, bypassing the Raft logs.
    pub(crate) fn unlogged_indexes(&self) -> impl Iterator<Item = &GsiCatalogDefinition> {
        let serves = matches!(self.status, TableStatus::Active | TableStatus::Updating);
        self.global_indexes.iter().filter(move |index| {
            serves && index.status == IndexStatus::Creating && !index.fill.is_logged()
        })
    }

    /// The GSIs that await their bulk load. The table's partitions keep their updates queued meanwhile.
    pub(crate) fn awaiting_seeds(&self) -> impl Iterator<Item = &GsiCatalogDefinition> {
        self.unlogged_indexes()
            .filter(|index| index.fill == IndexBackfillState::AwaitsSeeds)
    }

    pub(crate) fn awaits_seeds_of(&self, number: IndexNumber) -> bool {
        self.awaiting_seeds().any(|index| index.number == number)
    }

    /// Ends a GSI's wait for its bulk load. Returns false if it was not waiting.
    pub(crate) fn end_seeding(&mut self, number: IndexNumber, fill: IndexBackfillState) -> bool {
        let awaits = self.awaits_seeds_of(number);
        let mut indexes = self.global_indexes.iter_mut();
        let index = indexes.find(|index| awaits && index.number == number);
        index.map(|index| index.fill = fill).is_some()
    }

    /// A new table with the same schema and settings, except those that AWS never copies to a restored table or a global table
    /// replica.
    pub(crate) fn copy(&self, filling: NewTableDataSource, now: UnixMillis) -> TableRecord {
        TableRecord {
            table_id: quorate_base::new_uuid(),
            status: TableStatus::Creating,
            created_at: now,
            class_changed_at: None,
            deletion_protection: false,
            tags: BTreeMap::new(),
            ttl: None,
            resource_policy: None,
            resource_policy_revision: 0,
            former_key_regions: self.key_regions(),
            contributor_insights: Vec::new(),
            taps: TableChangeConsumers::default(),
            filling: Some(filling),
            global: None,
            ..self.clone()
        }
    }

    /// Gives a new table its number, and returns the transaction that writes it. `with` adds further writes to it.
    pub(crate) fn insertion(
        &mut self,
        name: &str,
        read: Option<&StoredRecord<TableNumberCounters>>,
        with: impl FnOnce(&TableRecord) -> Txn,
    ) -> Txn {
        let mut counter = read.map(|r| r.record.clone()).unwrap_or_default();
        self.number = counter.next_table();
        let txn = with(self).insert(name, self);
        match read {
            Some(read) => txn.replace(read, &counter),
            None => txn.insert(TableNumberCounters::ID, &counter),
        }
    }

    /// Marks a new table and its indexes as active. The indexes need no backfill, because no item predates them.
    pub(crate) fn activate(&mut self) {
        for index in &mut self.global_indexes {
            index.status = IndexStatus::Active;
        }
        self.status = TableStatus::Active;
    }

    /// Removes the definitions of attributes that no key names any more.
    pub fn prune_attributes(&mut self) {
        let local = self.local_indexes.iter().map(|index| &index.keys);
        let global = self.global_indexes.iter().map(|index| &index.keys);
        let used: BTreeSet<&str> = std::iter::once(&self.keys)
            .chain(local)
            .chain(global)
            .flatten()
            .map(|key| key.name.as_str())
            .collect();
        self.attributes.retain(|a| used.contains(a.name.as_str()));
    }

    /// The TTL attribute, if TTL is enabled or being enabled.
    pub(crate) fn requested_ttl(&self) -> Option<&String> {
        let ttl = self.ttl.as_ref()?;
        matches!(ttl.status, TtlStatus::Enabling | TtlStatus::Enabled).then_some(&ttl.attribute)
    }

    /// The type of a key attribute.
    #[must_use]
    pub fn scalar_of(&self, attribute: &str) -> Option<ScalarType> {
        self.attributes
            .iter()
            .find(|a| a.name == attribute)
            .map(|a| a.scalar)
    }
}

impl Record for TableRecord {
    const TABLE: &'static str = "dynamodb/table";
    const VERSION: u32 = 1;
}
