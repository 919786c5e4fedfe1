//! The caller's needs on the KMS keys of tables.

use serde_json::Value;

use quorate_kms::Via;
use quorate_wire::access::{Effect, Need};

use crate::api::context::Context;
use crate::api::error::ApiError;

/// The members that give a table a key.
const SPECIFICATIONS: [&str; 3] = [
    "/SSESpecification",
    "/SSESpecificationOverride",
    "/TableCreationParameters/SSESpecification",
];

/// Adds `kms:Decrypt` for each table whose items are used or whose key changes, and the rights to attach a key.
pub(crate) fn with_key_needs(
    context: &Context<'_>,
    body: &[u8],
    mut needs: Vec<Need>,
) -> Result<Vec<Need>, ApiError> {
    let effect = super::operation(context.operation).effect;
    let settings = match effect {
        // The handler refuses a body that is no JSON.
        Effect::Change if !needs.is_empty() => serde_json::from_slice(body).unwrap_or_default(),
        _ => Value::Null,
    };
    let asked = || {
        SPECIFICATIONS
            .iter()
            .filter(|_| !settings.is_null())
            .filter_map(|path| settings.pointer(path))
    };
    let reads = matches!(effect, Effect::DataRead | Effect::DataChange)
        || context.operation.ends_with("ToPointInTime");
    if !reads && asked().next().is_none() {
        return Ok(needs);
    }
    let (view, mut added, mut last) = (context.catalog().view(), Vec::new(), None);
    for name in needs
        .iter()
        .filter(|need| need.action.starts_with("dynamodb:"))
        .filter_map(|need| need.resource.split('/').nth(1))
    {
        if last.replace(name) == Some(name) {
            continue;
        }
        let pairs = [
            ("aws:dynamodb:tableName", name),
            ("aws:dynamodb:subscriberId", context.account.as_str()),
        ];
        let via = Via {
            service: "dynamodb",
            context: &pairs,
        };
        if let Some(route) = context.region.calls.table(name)? {
            added.extend(via.needs(
                view,
                route.table.record.sse_key_arn.as_deref(),
                &["Decrypt"],
            )?);
        }
        for specification in asked() {
            added.extend(via.needs(view, specification["KMSMasterKeyId"].as_str(), Via::ATTACH)?);
        }
    }
    needs.append(&mut added);
    Ok(needs)
}
