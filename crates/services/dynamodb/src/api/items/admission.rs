//! Admission control: throttles item operations by the throughput of their table and indexes, and charges their capacity units.
//!
//! A provisioned table keeps 300 s of unused capacity for bursts, as at AWS. An on-demand table is throttled only if it has a
//! maximum throughput.

use serde_json::{Map, Value};

use quorate_dynamo_lang::{AttributeValue, KeyCondition, item_bytes};
use quorate_dynamo_store::WriteOp;

use crate::api::context::RequestContext;
use crate::api::contributor_key_counts::ContributorKey;
use crate::api::error::ApiError;
use crate::api::items::cancellation::cancelled_because;
use crate::api::items::consumed_capacity::{CapacityUnits, ConsumedCapacity};
use crate::api::usage_metrics::{READ_UNITS, UsageMetricScope, WRITE_UNITS};
use crate::messages::{PartitionResponse, WriteRejection};
use crate::model::{
    GsiCatalogDefinition, IndexNumber, IndexStatus, Projection, TableBillingMode,
    TableOrIndexThroughput, TableRecord,
};
use crate::routing::TableRoute;
use crate::throttle::{
    GatewayPrefetchedCapacity, ThroughputKind, ThroughputLimitKey, ThroughputRateAndBurst, UNIT,
};

/// AWS's "5 minutes (300 seconds) of unused read and write capacity".
const BURST_S: u64 = 300;
/// On-demand maximum throughput is not a reservation, so no burst capacity accumulates.
const ON_DEMAND_BURST_S: u64 = 1;
/// As at AWS, Contributor Insights counts a write unit as three read units.
const WRITE_WEIGHT: u64 = 3;

/// The capacity units reserved from each throughput limit for an operation that was not throttled. If the operation fails, they
/// stay charged.
#[must_use]
#[derive(Default)]
pub(crate) struct CapacityReservation {
    held: Vec<(ThroughputLimitKey, u64)>,
    /// The table or index whose CloudWatch metrics count this read. It is set even if that has no throughput limit.
    read_of: Option<UsageMetricScope>,
    contributors: Vec<ContributorKey>,
}

/// Admits a read of the table (`IndexNumber::TABLE`) or of a GSI.
///
/// # Errors
/// AWS's throttling exceptions.
pub(crate) async fn read<'k>(
    context: &RequestContext<'_>,
    route: &TableRoute,
    index: IndexNumber,
    strong: bool,
    key: impl Fn(&str) -> Option<&'k AttributeValue>,
) -> Result<CapacityReservation, ApiError> {
    let record = &route.table.record;
    let global = record.global_indexes.iter().find(|i| i.number == index);
    let throughput = global.map_or(&record.throughput, |index| &index.throughput);
    let mut gate = AdmissionCheck::of(context, route, ThroughputKind::Read);
    gate.admitted.read_of = Some(UsageMetricScope::Index(record.number, index));
    gate.admitted
        .contributors
        .extend(ContributorKey::of(record, index, key));
    let estimate = CapacityUnits::read(0, strong).millis();
    gate.pass(index, throughput, || estimate).await?;
    Ok(gate.admitted)
}

/// Admits a write under the limits of the table and of the GSIs that it may change.
///
/// # Errors
/// As `read`.
pub(crate) async fn write(
    context: &RequestContext<'_>,
    route: &TableRoute,
    op: &WriteOp,
) -> Result<CapacityReservation, ApiError> {
    let record = &route.table.record;
    let mut gate = AdmissionCheck::of(context, route, ThroughputKind::Write);
    gate.admitted.contributors.extend(
        record
            .contributor_insights
            .iter()
            .filter_map(|it| ContributorKey::of(record, it.index, |name| op.key().get(name))),
    );
    let estimate = || match op {
        WriteOp::Put { item, .. } => CapacityUnits::write(item_bytes(item) as u64).millis(),
        _ => CapacityUnits::write(0).millis(),
    };
    gate.pass(IndexNumber::TABLE, &record.throughput, estimate)
        .await?;
    for index in &record.global_indexes {
        if index.status != IndexStatus::Deleting && may_change(record, index, op) {
            gate.pass(index.number, &index.throughput, || 0).await?;
        }
    }
    Ok(gate.admitted)
}

impl CapacityReservation {
    /// Charges a finished read's actual capacity units.
    pub(crate) fn settle_read(self, context: &RequestContext<'_>, units: CapacityUnits) {
        for by in self.contributors {
            context
                .region
                .usage
                .hot_keys
                .count(by, false, units.millis());
        }
        if let Some(of) = self.read_of {
            count(context, of, READ_UNITS, units);
        }
        for (key, estimate) in self.held {
            let limits = &context.region.limits;
            limits.settle(key, estimate, units.millis());
        }
    }

    /// Refunds the capacity of an operation that was not executed.
    pub(crate) fn refund(self, context: &RequestContext<'_>) {
        for (key, estimate) in self.held {
            context.region.limits.settle(key, estimate, 0);
        }
    }

    /// Charges a write. The cost of LSIs counts against the table.
    pub(crate) fn settle_write(
        self,
        context: &RequestContext<'_>,
        record: &TableRecord,
        consumed: &ConsumedCapacity,
    ) {
        let local = consumed.local.values();
        let own = local.fold(consumed.table, |sum, units| sum.plus(*units));
        count(
            context,
            UsageMetricScope::Index(record.number, IndexNumber::TABLE),
            WRITE_UNITS,
            own,
        );
        for index in &record.global_indexes {
            if let Some(units) = consumed.global.get(&index.name) {
                count(
                    context,
                    UsageMetricScope::Index(record.number, index.number),
                    WRITE_UNITS,
                    *units,
                );
            }
        }
        let cost = |number| {
            if number == IndexNumber::TABLE {
                own.millis()
            } else {
                let index = record.global_indexes.iter().find(|it| it.number == number);
                index
                    .and_then(|index| consumed.global.get(&index.name))
                    .map_or(0, |units| units.millis())
            }
        };
        for (key, estimate) in self.held {
            context.region.limits.settle(key, estimate, cost(key.index));
        }
        for by in self.contributors {
            let weight = WRITE_WEIGHT * cost(by.index);
            context.region.usage.hot_keys.count(by, false, weight);
        }
    }
}

/// Records the capacity consumed by a write whose condition failed, which depends on the stored item's size.
pub(crate) fn count_failed_condition(
    context: &RequestContext<'_>,
    record: &TableRecord,
    answer: &PartitionResponse,
) {
    if let PartitionResponse::NotWritten(WriteRejection::ConditionFailed { old }) = answer {
        let units = CapacityUnits::write(old.as_ref().map_or(1, item_bytes) as u64);
        count(
            context,
            UsageMetricScope::Index(record.number, IndexNumber::TABLE),
            WRITE_UNITS,
            units,
        );
    }
}

/// The value that a query's key condition requires for the partition key attribute `name`.
pub(crate) fn partition_key<'k>(query: &'k KeyCondition, name: &str) -> Option<&'k AttributeValue> {
    query
        .hash
        .iter()
        .find(|(own, _)| own == name)
        .map(|(_, value)| value)
}

/// Records the metric of how many items a query or scan page returned.
pub(crate) fn count_returned(
    context: &RequestContext<'_>,
    route: &TableRoute,
    operation: &'static str,
    items: u64,
) {
    context.region.usage.count(
        UsageMetricScope::Operation(route.table.record.number, operation),
        "ReturnedItemCount",
        items as f64,
    );
}

fn count(
    context: &RequestContext<'_>,
    of: UsageMetricScope,
    metric: &'static str,
    units: CapacityUnits,
) {
    context
        .region
        .usage
        .count(of, metric, units.millis() as f64 / UNIT as f64);
}

/// Admits a transaction's actions, all or none.
///
/// # Errors
/// `TransactionCanceledException` with a reason for each action.
pub(crate) async fn all(
    context: &RequestContext<'_>,
    request: impl Iterator<Item = impl Future<Output = Result<CapacityReservation, ApiError>>>,
) -> Result<Vec<CapacityReservation>, ApiError> {
    let mut admitted = Vec::new();
    let mut reasons = Vec::new();
    for one in request {
        match one.await {
            Ok(one) => {
                admitted.push(one);
                reasons.push(("None", Map::new()));
            }
            Err(e) if is_throttled(&e) => reasons.push(cancellation_reason(e)),
            Err(e) => return Err(e),
        }
    }
    if admitted.len() == reasons.len() {
        return Ok(admitted);
    }
    for one in admitted {
        one.refund(context);
    }
    Err(cancelled_because(reasons))
}

/// Whether an error is a throttling error.
pub(crate) fn is_throttled(e: &ApiError) -> bool {
    matches!(
        e.code,
        "ProvisionedThroughputExceededException" | "ThrottlingException"
    )
}

/// Converts a throttling error to a transaction's cancellation reason.
pub(crate) fn cancellation_reason(e: ApiError) -> (&'static str, Map<String, Value>) {
    let code = match e.code {
        "ThrottlingException" => "ThrottlingError",
        _ => "ProvisionedThroughputExceeded",
    };
    let words = (String::from("Message"), Value::String(e.message));
    (code, [words].into_iter().collect())
}

/// The admission check of one operation against its throughput limits.
struct AdmissionCheck<'a> {
    context: &'a RequestContext<'a>,
    route: &'a TableRoute,
    side: ThroughputKind,
    admitted: CapacityReservation,
}

impl<'a> AdmissionCheck<'a> {
    fn of(
        context: &'a RequestContext<'a>,
        route: &'a TableRoute,
        side: ThroughputKind,
    ) -> AdmissionCheck<'a> {
        context
            .first_table
            .get_or_init(|| route.table.record.number);
        AdmissionCheck {
            context,
            route,
            side,
            admitted: CapacityReservation::default(),
        }
    }

    async fn pass(
        &mut self,
        index: IndexNumber,
        throughput: &TableOrIndexThroughput,
        estimate: impl FnOnce() -> u64,
    ) -> Result<(), ApiError> {
        let record = &self.route.table.record;
        let limit = limit_of(record.billing, throughput, self.side);
        let Some(limit) = limit.filter(|_| !self.context.region.is_for_tests) else {
            return Ok(());
        };
        let key = ThroughputLimitKey {
            table: record.number,
            index,
            side: self.side,
        };
        let estimate = estimate();
        let region = self.context.region;
        let limits: &GatewayPrefetchedCapacity = &region.limits;
        let name = &self.route.table.id;
        let passed = limits
            .admit(&region.calls, name, key, limit, estimate)
            .await;
        if passed {
            self.admitted.held.push((key, estimate));
            return Ok(());
        }
        let metric = if self.side == ThroughputKind::Read {
            "ReadThrottleEvents"
        } else {
            "WriteThrottleEvents"
        };
        region
            .usage
            .count(UsageMetricScope::Index(record.number, index), metric, 1.0);
        for by in self
            .admitted
            .contributors
            .drain(..)
            .filter(|by| by.index == index)
        {
            region.usage.hot_keys.count(by, true, UNIT);
        }
        std::mem::take(&mut self.admitted).refund(self.context);
        Err(refusal(record.billing, index))
    }
}

fn limit_of(
    billing: TableBillingMode,
    throughput: &TableOrIndexThroughput,
    side: ThroughputKind,
) -> Option<ThroughputRateAndBurst> {
    let (provisioned, max) = match side {
        ThroughputKind::Read => (throughput.read, throughput.on_demand_read_max),
        ThroughputKind::Write => (throughput.write, throughput.on_demand_write_max),
    };
    match billing {
        TableBillingMode::Provisioned => Some(ThroughputRateAndBurst {
            rate: provisioned,
            burst_s: BURST_S,
        }),
        TableBillingMode::PayPerRequest => max.map(|rate| ThroughputRateAndBurst {
            rate,
            burst_s: ON_DEMAND_BURST_S,
        }),
    }
}

/// AWS's throttling message. Source: the cancellation reasons of `TransactWriteItems` in the API reference, which list them all.
fn refusal(billing: TableBillingMode, index: IndexNumber) -> ApiError {
    match (billing, index) {
        (TableBillingMode::PayPerRequest, _) => ApiError::throttling(
            "Throughput exceeds the maximum OnDemandThroughput configured on table or index",
        ),
        (TableBillingMode::Provisioned, IndexNumber::TABLE) => ApiError::dynamodb(
            "ProvisionedThroughputExceededException",
            "The level of configured provisioned throughput for the table was exceeded. Consider increasing your \
             provisioning level with the UpdateTable API.",
        ),
        (TableBillingMode::Provisioned, _) => ApiError::dynamodb(
            "ProvisionedThroughputExceededException",
            "The level of configured provisioned throughput for one or more global secondary indexes of the table was \
             exceeded. Consider increasing your provisioning level for the under-provisioned global secondary indexes \
             with the UpdateTable API.",
        ),
    }
}

/// Whether the write may change a row of the index, as far as can be told without reading the stored item.
fn may_change(record: &TableRecord, index: &GsiCatalogDefinition, op: &WriteOp) -> bool {
    let keyed = |name: &str| index.keys.iter().any(|key| key.name == name);
    match op {
        // Assume that a put changes the GSI only if the new item has the GSI's key. This is a heuristic: the replaced item may be
        // in a sparse index although the new one is not, but usually neither is.
        WriteOp::Put { item, .. } | WriteOp::Restore { item } => {
            index.keys.iter().all(|key| item.contains_key(&key.name))
        }
        WriteOp::Check { .. } => false,
        WriteOp::Delete { .. } | WriteOp::Expire { .. } => true,
        WriteOp::Update { update, .. } => {
            let projected = |name: &str| match &index.projection {
                Projection::All => true,
                Projection::KeysOnly => false,
                Projection::Include(names) => names.iter().any(|n| n == name),
            };
            // If the GSI's key consists only of the table's key attributes, any update that creates the item also adds an index
            // row.
            let of_table = |name: &str| record.keys.iter().any(|key| key.name == name);
            index.keys.iter().all(|key| of_table(&key.name))
                || update
                    .touched()
                    .any(|path| keyed(&path.attribute) || projected(&path.attribute))
        }
    }
}
