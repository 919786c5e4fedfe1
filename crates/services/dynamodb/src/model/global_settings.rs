//! The settings of a global table: those that all regions have alike, and those that one region sets for another. Pure.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use quorate_base::{Arn, RegionName, UnixMillis};

use crate::model::{
    AttributeDefinition, GsiCatalogDefinition, IndexBackfillState, IndexNumber, IndexStatus,
    StreamImageSelection, TableBillingMode, TableClass, TableOrIndexThroughput, TableRecord,
    TableStatus, TtlSetting, TtlStatus,
};

/// The table settings that all regions of a global table share.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SharedGlobalTableSettings {
    indexes: Vec<GsiCatalogDefinition>,
    attributes: Vec<AttributeDefinition>,
    throughput: TableOrIndexThroughput,
    ttl_attribute: Option<String>,
    sse_key_arn: Option<String>,
    stream: Option<StreamImageSelection>,
}

/// A global table replica's requested overrides of read throughput.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ReadThroughputOverrides {
    /// The provisioned read units. They take effect only where throughput is provisioned.
    pub(crate) provisioned: Option<i64>,
    /// The maximum on-demand read units; -1 means no limit, as at AWS.
    pub(crate) on_demand_max: Option<i64>,
}

/// The per-replica overrides that `ReplicaUpdates` has set.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ReplicaOverrides {
    pub(crate) class: Option<TableClass>,
    pub(crate) key: Option<String>,
    pub(crate) reads: ReadThroughputOverrides,
    pub(crate) indexes: BTreeMap<String, ReadThroughputOverrides>,
}

impl SharedGlobalTableSettings {
    pub(super) fn of(table: &TableRecord) -> SharedGlobalTableSettings {
        let staying = table
            .global_indexes
            .iter()
            .filter(|index| index.status != IndexStatus::Deleting);
        SharedGlobalTableSettings {
            indexes: staying
                .map(|index| GsiCatalogDefinition {
                    status: IndexStatus::Creating,
                    backfilling: false,
                    fill: IndexBackfillState::Logged,
                    ..index.clone()
                })
                .collect(),
            attributes: table.attributes.clone(),
            throughput: table.throughput.clone(),
            ttl_attribute: table.requested_ttl().cloned(),
            sse_key_arn: table.sse_key_arn.clone(),
            stream: table.taps.open_stream().map(|stream| stream.view),
        }
    }

    /// The table settings that propagate to a global table's other regions. Provisioned throughput is masked, so that local auto
    /// scaling cannot undo another region's concurrent change.
    pub(super) fn shared(mut self) -> SharedGlobalTableSettings {
        let all = self
            .indexes
            .iter_mut()
            .map(|index| &mut index.throughput)
            .chain([&mut self.throughput]);
        all.filter(|throughput| throughput.write > 0)
            .for_each(|throughput| {
                *throughput = TableOrIndexThroughput {
                    write: 1,
                    ..TableOrIndexThroughput::default()
                }
            });
        self
    }

    /// Applies a global table's shared settings to this region's table, as far as the table's state allows. A later call does the
    /// rest.
    pub(super) fn apply(&self, table: &mut TableRecord, region: &RegionName, now: UnixMillis) {
        self.apply_indexes(table);
        share_throughput(&self.throughput, &mut table.throughput);
        if table.billing == TableBillingMode::Provisioned && self.throughput.write == 0 {
            (table.billing, table.on_demand_since) = (TableBillingMode::PayPerRequest, Some(now));
        }
        let switch = match (&self.ttl_attribute, table.requested_ttl()) {
            (Some(wanted), has) if has != Some(wanted) => {
                Some((wanted.clone(), TtlStatus::Enabling))
            }
            (None, Some(has)) => Some((has.clone(), TtlStatus::Disabling)),
            _ => None,
        };
        if let Some((attribute, status)) = switch {
            table.ttl = Some(TtlSetting {
                attribute,
                status,
                changed_at: now,
            });
        }
        if self.sse_key_arn.is_some() != table.sse_key_arn.is_some() {
            let here = |arn: &String| {
                arn.parse().map_or_else(
                    |_| arn.clone(),
                    |arn| {
                        Arn {
                            region: region.clone(),
                            ..arn
                        }
                        .to_string()
                    },
                )
            };
            table.sse_key_arn = self.sse_key_arn.as_ref().map(here);
        }
        if self.stream != table.taps.open_stream().map(|stream| stream.view) {
            table.taps.end_stream(now);
            if let Some(view) = self.stream {
                table.taps.begin_stream(view, now);
            }
        }
    }

    fn definitions(&self, index: &GsiCatalogDefinition) -> Vec<AttributeDefinition> {
        self.attributes
            .iter()
            .filter(|defined| index.keys.iter().any(|key| key.name == defined.name))
            .cloned()
            .collect()
    }

    fn apply_indexes(&self, table: &mut TableRecord) {
        for index in &mut table.global_indexes {
            let wanted = self.indexes.iter().find(|wanted| {
                (&wanted.name, &wanted.keys, &wanted.projection)
                    == (&index.name, &index.keys, &index.projection)
                    && self
                        .definitions(wanted)
                        .iter()
                        .all(|defined| table.attributes.contains(defined))
            });
            match wanted {
                Some(wanted) => share_throughput(&wanted.throughput, &mut index.throughput),
                None => (index.status, index.backfilling) = (IndexStatus::Deleting, false),
            }
        }
        // Create no GSI while another is being deleted. The old one may have the same name, or define another type for a key
        // attribute.
        if table
            .global_indexes
            .iter()
            .any(|index| index.status == IndexStatus::Deleting)
        {
            return;
        }
        for wanted in &self.indexes {
            if let (None, Some(number)) = (
                table.global_index(&wanted.name),
                table.last_index.0.checked_add(1),
            ) {
                table.last_index = IndexNumber(number);
                table.global_indexes.push(GsiCatalogDefinition {
                    number: table.last_index,
                    fill: IndexBackfillState::AwaitsSeeds,
                    ..wanted.clone()
                });
                table.attributes.extend(self.definitions(wanted));
                table.attributes.sort_by(|a, b| a.name.cmp(&b.name));
                table.attributes.dedup();
                if table.status == TableStatus::Active {
                    table.status = TableStatus::Updating;
                }
            }
        }
    }
}

/// Copies the throughput settings that replicas share. Provisioned units are each replica's own: its region's auto scaling sets
/// them.
fn share_throughput(from: &TableOrIndexThroughput, to: &mut TableOrIndexThroughput) {
    if from.write > 0 && to.write > 0 {
        return;
    }
    *to = TableOrIndexThroughput {
        on_demand_read_max: to.on_demand_read_max,
        ..from.clone()
    };
}

impl ReadThroughputOverrides {
    fn apply(self, throughput: &mut TableOrIndexThroughput) {
        if let Some(units) = self.provisioned.filter(|_| throughput.write > 0) {
            throughput.read = units.max(1).unsigned_abs();
        }
        if let Some(max) = self.on_demand_max {
            throughput.on_demand_read_max = u64::try_from(max).ok();
        }
    }
}

impl ReplicaOverrides {
    /// Merges these overrides over the earlier ones.
    pub(super) fn over(self, earlier: ReplicaOverrides) -> ReplicaOverrides {
        ReplicaOverrides {
            class: self.class.or(earlier.class),
            key: self.key.or(earlier.key),
            reads: ReadThroughputOverrides {
                provisioned: self.reads.provisioned.or(earlier.reads.provisioned),
                on_demand_max: self.reads.on_demand_max.or(earlier.reads.on_demand_max),
            },
            indexes: earlier.indexes.into_iter().chain(self.indexes).collect(),
        }
    }

    pub(super) fn apply(&self, table: &mut TableRecord, now: UnixMillis) {
        if let Some(class) = self.class.filter(|class| *class != table.class) {
            (table.class, table.class_changed_at) = (class, Some(now));
        }
        if let (Some(key), Some(own)) = (&self.key, &mut table.sse_key_arn) {
            own.clone_from(key);
        }
        self.reads.apply(&mut table.throughput);
        for index in &mut table.global_indexes {
            self.indexes
                .get(&index.name)
                .copied()
                .unwrap_or_default()
                .apply(&mut index.throughput);
        }
    }
}
