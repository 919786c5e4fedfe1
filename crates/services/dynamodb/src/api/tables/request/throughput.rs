//! Read and write capacity units in requests: provisioned, on-demand and warm throughput.

use crate::api::constraints::{ConstraintViolations, JsonFields, ParameterPath};
use crate::api::error::ApiError;

/// A request's read and write capacity units, before they are validated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::api::tables) struct ThroughputParams {
    pub(in crate::api::tables) read: Option<i64>,
    pub(in crate::api::tables) write: Option<i64>,
}

impl ThroughputParams {
    /// The fields of `OnDemandThroughput`.
    pub(in crate::api::tables) const ON_DEMAND: (&str, &str) =
        ("MaxReadRequestUnits", "MaxWriteRequestUnits");

    /// The fields of `ProvisionedThroughput`.
    pub(in crate::api::tables) const PROVISIONED: (&str, &str) =
        ("ReadCapacityUnits", "WriteCapacityUnits");

    /// `ProvisionedThroughput`.
    pub(in crate::api::tables) fn provisioned(
        fields: &JsonFields<'_>,
    ) -> Result<Option<ThroughputParams>, ApiError> {
        ThroughputParams::of(
            fields,
            "ProvisionedThroughput",
            ThroughputParams::PROVISIONED,
        )
    }

    /// `OnDemandThroughput`.
    pub(in crate::api::tables) fn on_demand(
        fields: &JsonFields<'_>,
    ) -> Result<Option<ThroughputParams>, ApiError> {
        ThroughputParams::of(fields, "OnDemandThroughput", ThroughputParams::ON_DEMAND)
    }

    /// `WarmThroughput`.
    pub(in crate::api::tables) fn warm(
        fields: &JsonFields<'_>,
    ) -> Result<Option<ThroughputParams>, ApiError> {
        let names = ("ReadUnitsPerSecond", "WriteUnitsPerSecond");
        ThroughputParams::of(fields, "WarmThroughput", names)
    }

    pub(in crate::api::tables) fn of(
        fields: &JsonFields<'_>,
        name: &str,
        (read, write): (&str, &str),
    ) -> Result<Option<ThroughputParams>, ApiError> {
        let Some(fields) = fields.structure(name, name)? else {
            return Ok(None);
        };
        Ok(Some(ThroughputParams {
            read: fields.long(read)?,
            write: fields.long(write)?,
        }))
    }

    /// Validates provisioned throughput against AWS's API model; `at` is the path of the enclosing structure.
    pub(in crate::api::tables) fn check_provisioned(
        units: Option<ThroughputParams>,
        at: Option<&ParameterPath<'_>>,
        violations: &mut ConstraintViolations,
    ) {
        const NAME: &str = "ProvisionedThroughput";
        let Some(units) = units else { return };
        let here = at.map_or(ParameterPath::of(NAME), |at| at.member(NAME));
        // Validate the write units first, because AWS's error message lists their violations first.
        for (name, value) in [
            ("WriteCapacityUnits", units.write),
            ("ReadCapacityUnits", units.read),
        ] {
            let place = here.member(name);
            violations.required(&place, value.as_ref());
            if let Some(value) = value {
                violations.at_least(&place, value, 1);
            }
        }
    }
}
