//! The `AWS/DynamoDB` gauges that are derived from the catalog. Every gateway reports them, and the duplicates count once.

use quorate_control::{CatalogError, View};
use quorate_metrics::{MetricRecorder, MetricSubject, SampleSummary};

use crate::api::tables::{ACCOUNT_UNITS_MAX, TABLE_UNITS_MAX};
use crate::api::usage_metrics::NAMESPACE;
use crate::model::{IndexNumber, IndexStatus, PartitionRecord, TableRecord};

pub(super) fn record_levels(
    recorder: &MetricRecorder,
    at_s: u64,
    view: &View,
) -> Result<(), CatalogError> {
    let set = |of: &MetricSubject, name: &str, unit, value| {
        recorder.set(of.metric(name), unit, at_s, SampleSummary::of(value, 1.0))
    };
    let account = MetricSubject::new(NAMESPACE);
    let partitions = view.table::<PartitionRecord>()?;
    let mut provisioned = Vec::new();
    // Skip deleted tables and the witnesses of global tables. Their internal names are not valid table names.
    for table in view
        .table::<TableRecord>()?
        .iter()
        .filter(|it| !it.id.contains(':'))
    {
        let indexes = &table.record.global_indexes;
        provisioned.extend(
            indexes
                .iter()
                .map(|it| &it.throughput)
                .chain([&table.record.throughput])
                .map(|it| [it.read, it.write]),
        );
        for index in indexes
            .iter()
            .filter(|it| it.status == IndexStatus::Creating)
        {
            let own = || {
                partitions
                    .indexed(&table.id)
                    .filter(|it| it.record.index == IndexNumber::TABLE)
            };
            let done = own()
                .filter(|it| it.record.backfilled.contains(&index.number))
                .count();
            let subject = account
                .with("TableName", &table.id)
                .with("GlobalSecondaryIndexName", &index.name);
            set(
                &subject,
                "OnlineIndexPercentageProgress",
                "Count",
                100.0 * done as f64 / own().count().max(1) as f64,
            );
        }
    }
    for (at, side) in ["Read", "Write"].into_iter().enumerate() {
        let units = || provisioned.iter().map(|both| both[at]);
        let Some(largest) = units().max() else { break };
        for (limit, share, used, quota) in [
            (
                "AccountMax",
                "AccountProvisioned",
                units().sum(),
                ACCOUNT_UNITS_MAX,
            ),
            (
                "AccountMaxTableLevel",
                "MaxProvisionedTable",
                largest,
                TABLE_UNITS_MAX,
            ),
        ] {
            set(&account, &format!("{limit}{side}s"), "Count", quota as f64);
            set(
                &account,
                &format!("{share}{side}CapacityUtilization"),
                "Percent",
                100.0 * used as f64 / quota as f64,
            );
        }
    }
    Ok(())
}
