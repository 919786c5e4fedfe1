//! Provisioned, on-demand and warm throughput, of a table or of a global index.

use std::fmt;

use crate::api::error::ApiError;
use crate::api::tables::request::ThroughputParams;
use crate::model::{TableBillingMode, TableOrIndexThroughput};

/// AWS's default quota of provisioned units per table or index; `DescribeLimits` reports it.
pub(crate) const TABLE_UNITS_MAX: i64 = 40_000;
/// The largest number that AWS takes for units at all.
const UNITS_MAX: i64 = 1_000_000_000_000;
/// An on-demand table's initial warm throughput for reads.
pub(in crate::api::tables) const ON_DEMAND_WARM_READ: u64 = 12_000;
/// An on-demand table's initial warm throughput for writes.
pub(in crate::api::tables) const ON_DEMAND_WARM_WRITE: u64 = 4_000;

/// The table or GSI that a throughput setting belongs to.
#[derive(Debug, Clone, Copy)]
pub(in crate::api::tables) enum ThroughputSettingTarget<'a> {
    /// The throughput setting is the base table's.
    Table,
    /// The GSI with this name.
    Index(&'a str),
}

impl fmt::Display for ThroughputSettingTarget<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ThroughputSettingTarget::Table => f.write_str("table"),
            ThroughputSettingTarget::Index(name) => write!(f, "index {name}"),
        }
    }
}

/// Validates and builds the throughput settings of a DynamoDB table or GSI that is being created.
pub(in crate::api::tables) fn created(
    owner: ThroughputSettingTarget<'_>,
    billing: TableBillingMode,
    provisioned: Option<ThroughputParams>,
    requested_on_demand: Option<ThroughputParams>,
    requested_warm: Option<ThroughputParams>,
) -> Result<TableOrIndexThroughput, ApiError> {
    let mut throughput = TableOrIndexThroughput::default();
    match (billing, provisioned) {
        (TableBillingMode::Provisioned, Some(units)) => {
            (throughput.read, throughput.write) = bounds(owner, units)?;
        }
        (TableBillingMode::Provisioned, None) => return Err(not_provisioned(owner)),
        (TableBillingMode::PayPerRequest, Some(_)) => return Err(not_on_demand(owner)),
        (TableBillingMode::PayPerRequest, None) => {}
    }
    if let Some(units) = requested_on_demand {
        on_demand(owner, billing, units, &mut throughput)?;
        if negative(units) {
            return Err(out_of_range(owner, "MaxReadRequestUnits"));
        }
    }
    if let Some(units) = requested_warm {
        warm_at_creation(owner, billing, units, &mut throughput)?;
    }
    Ok(throughput)
}

fn not_provisioned(owner: ThroughputSettingTarget<'_>) -> ApiError {
    match owner {
        ThroughputSettingTarget::Table => ApiError::invalid(
            "ReadCapacityUnits and WriteCapacityUnits must both be specified when BillingMode is PROVISIONED",
        ),
        ThroughputSettingTarget::Index(name) => ApiError::invalid(format_args!(
            "ProvisionedThroughput is not specified for index: {name}"
        )),
    }
}

fn not_on_demand(owner: ThroughputSettingTarget<'_>) -> ApiError {
    match owner {
        ThroughputSettingTarget::Table => ApiError::invalid(
            "Neither ReadCapacityUnits nor WriteCapacityUnits can be specified when BillingMode is PAY_PER_REQUEST",
        ),
        ThroughputSettingTarget::Index(name) => ApiError::invalid(format_args!(
            "ProvisionedThroughput should not be specified for index: {name} when BillingMode is PAY_PER_REQUEST"
        )),
    }
}

/// Checks provisioned units against their upper limits. Earlier validation has ensured that they are present and positive.
pub(in crate::api::tables) fn bounds(
    owner: ThroughputSettingTarget<'_>,
    units: ThroughputParams,
) -> Result<(u64, u64), ApiError> {
    let one = |name: &str, value: Option<i64>| {
        let value = value.unwrap_or_default();
        if value > UNITS_MAX {
            return Err(ApiError::validation(format!(
                "Given value {value} for {name} is out of bounds"
            )));
        }
        Ok(value)
    };
    let read = one("ReadCapacityUnits", units.read)?;
    let write = one("WriteCapacityUnits", units.write)?;
    for value in [read, write] {
        if value > TABLE_UNITS_MAX {
            return Err(ApiError::dynamodb(
                "LimitExceededException",
                format!(
                    "Subscriber limit exceeded: {value} units for a {owner} exceed the limit of {TABLE_UNITS_MAX}"
                ),
            ));
        }
    }
    Ok((read.unsigned_abs(), write.unsigned_abs()))
}

/// Sets the maximum on-demand throughput; -1 removes a limit.
pub(in crate::api::tables) fn on_demand(
    owner: ThroughputSettingTarget<'_>,
    billing: TableBillingMode,
    units: ThroughputParams,
    throughput: &mut TableOrIndexThroughput,
) -> Result<(), ApiError> {
    let members = [
        (
            "MaxReadRequestUnits",
            units.read,
            &mut throughput.on_demand_read_max,
        ),
        (
            "MaxWriteRequestUnits",
            units.write,
            &mut throughput.on_demand_write_max,
        ),
    ];
    for (name, value, max) in members {
        let Some(value) = value else { continue };
        if billing == TableBillingMode::Provisioned {
            let whose = match owner {
                ThroughputSettingTarget::Table => String::new(),
                ThroughputSettingTarget::Index(index) => format!(" for index : {index}"),
            };
            return Err(ApiError::invalid(format_args!(
                "{name} for OnDemandThroughput{whose} cannot be specified when the table BillingMode is PROVISIONED"
            )));
        }
        *max = match value {
            -1 => None,
            1..=UNITS_MAX => Some(value.unsigned_abs()),
            _ => return Err(out_of_range(owner, name)),
        };
    }
    Ok(())
}

fn negative(units: ThroughputParams) -> bool {
    [units.read, units.write]
        .into_iter()
        .flatten()
        .any(|value| value < 0)
}

fn out_of_range(owner: ThroughputSettingTarget<'_>, name: &str) -> ApiError {
    let whose = match owner {
        ThroughputSettingTarget::Table => String::from("table"),
        ThroughputSettingTarget::Index(index) => format!("index : {index}"),
    };
    ApiError::invalid(format_args!(
        "Requested {name} for OnDemandThroughput for {whose} is outside of valid range"
    ))
}

fn warm_at_creation(
    owner: ThroughputSettingTarget<'_>,
    billing: TableBillingMode,
    units: ThroughputParams,
    throughput: &mut TableOrIndexThroughput,
) -> Result<(), ApiError> {
    let (read, write, why_read, why_write) = match billing {
        TableBillingMode::PayPerRequest => (
            ON_DEMAND_WARM_READ,
            ON_DEMAND_WARM_WRITE,
            "initial throughput for OnDemand",
            "initial throughput for OnDemand",
        ),
        TableBillingMode::Provisioned => (
            throughput.read,
            throughput.write,
            "ReadCapacityUnits of ProvisionedThroughput",
            "WriteCapacityUnits of ProvisionedThroughput",
        ),
    };
    let one = |name: &str, value: Option<i64>, least: u64, why: &str| {
        let Some(value) = value else { return Ok(None) };
        match u64::try_from(value) {
            Ok(value) if value >= least => within_quota(owner, name, value).map(Some),
            _ => Err(ApiError::invalid(format_args!(
                "Requested {name} for WarmThroughput for {owner} is lower than {why}"
            ))),
        }
    };
    throughput.warm_read = one("ReadUnitsPerSecond", units.read, read, why_read)?;
    throughput.warm_write = one("WriteUnitsPerSecond", units.write, write, why_write)?;
    Ok(())
}

/// Sets a table's or GSI's warm throughput to the requested units. Units below the `current` ones are an error.
pub(in crate::api::tables) fn warm(
    owner: ThroughputSettingTarget<'_>,
    units: ThroughputParams,
    current: (u64, u64),
    throughput: &mut TableOrIndexThroughput,
) -> Result<(), ApiError> {
    let one = |name: &str, value: Option<i64>, current: u64| {
        let Some(value) = value else { return Ok(None) };
        match u64::try_from(value) {
            Ok(value) if value >= current => within_quota(owner, name, value).map(Some),
            _ => Err(ApiError::invalid(format_args!(
                "Requested {name} for WarmThroughput for {owner} is lower than current WarmThroughput, decreasing \
                 WarmThroughput is not supported"
            ))),
        }
    };
    if let Some(read) = one("ReadUnitsPerSecond", units.read, current.0)? {
        throughput.warm_read = Some(read);
    }
    if let Some(write) = one("WriteUnitsPerSecond", units.write, current.1)? {
        throughput.warm_write = Some(write);
    }
    Ok(())
}

fn within_quota(
    owner: ThroughputSettingTarget<'_>,
    name: &str,
    value: u64,
) -> Result<u64, ApiError> {
    if value > TABLE_UNITS_MAX.unsigned_abs() {
        return Err(ApiError::dynamodb(
            "LimitExceededException",
            format!(
                "Subscriber limit exceeded: {name} {value} for a {owner} exceeds the limit of {TABLE_UNITS_MAX}"
            ),
        ));
    }
    Ok(value)
}
