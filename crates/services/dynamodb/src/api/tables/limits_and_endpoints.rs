//! `DescribeLimits` and `DescribeEndpoints`.

use serde_json::{Value, json};

use crate::api::context::RequestContext;
use crate::api::tables::validation::TABLE_UNITS_MAX;

/// The account's capacity quota. It is reported, and not enforced.
pub(crate) const ACCOUNT_UNITS_MAX: i64 = 2 * TABLE_UNITS_MAX;
/// How long a client may keep an endpoint.
const ENDPOINT_MINUTES: u32 = 1440;

/// `DescribeLimits`: AWS's quotas of a table; the account's follow from them as with AWS.
pub(super) fn limits() -> Value {
    json!({
        "AccountMaxReadCapacityUnits": ACCOUNT_UNITS_MAX,
        "AccountMaxWriteCapacityUnits": ACCOUNT_UNITS_MAX,
        "TableMaxReadCapacityUnits": TABLE_UNITS_MAX,
        "TableMaxWriteCapacityUnits": TABLE_UNITS_MAX,
    })
}

/// `DescribeEndpoints`: the endpoint that was called, so that nobody is sent to AWS.
pub(super) fn endpoints(context: &RequestContext<'_>) -> Value {
    json!({ "Endpoints": [{ "Address": context.host(), "CachePeriodInMinutes": ENDPOINT_MINUTES }] })
}
