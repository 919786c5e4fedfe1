//! The table or index that a request reads or writes, and the condition keys of that access.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quorate_wire::call_permissions::condition_keys;
use quorate_wire::call_permissions::condition_keys::ConditionKey;

use quorate_dynamo_lang::{AttributeValue, DocumentPath, Item};
use quorate_wire::call_permissions::{RequiredContextLevel, RequiredPermission};

use crate::api::constraints::table_of;
use crate::api::context::RequestContext;
use crate::api::error::ApiError;
use crate::api::items::read_source::QueryOrScanSource;
use crate::model::KeyRole;
use crate::routing::TableRoute;

const KEY_PARTS: [ConditionKey; 4] = [
    condition_keys::dynamodb::FirstPartitionKeyValues,
    condition_keys::dynamodb::SecondPartitionKeyValues,
    condition_keys::dynamodb::ThirdPartitionKeyValues,
    condition_keys::dynamodb::FourthPartitionKeyValues,
];

/// A DynamoDB request's access to one table or index, for which IAM permission is checked.
pub(crate) struct IamTableAccess<'a> {
    pub(crate) action: &'a str,
    /// The table's name or ARN.
    pub(crate) table: Option<&'a str>,
    pub(crate) index: Option<&'a str>,
}

/// The items, attributes and other values that a request names, from which its IAM condition keys are built.
#[derive(Default)]
pub(crate) struct IamConditionInputs {
    /// The item keys or whole items that the request contains.
    pub(crate) items: Vec<Item>,
    pub(crate) attributes: BTreeSet<String>,
    /// Further IAM condition keys, with their values.
    pub(crate) keys: Vec<(ConditionKey, String)>,
    /// Set if the request does not fit the table's schema, so its IAM condition keys are unknown. Reporting why would reveal the
    /// schema to an unauthorized caller.
    pub(crate) is_unknown: bool,
}

impl IamConditionInputs {
    pub(crate) fn paths<'p>(&mut self, paths: impl IntoIterator<Item = &'p DocumentPath>) {
        self.attributes
            .extend(paths.into_iter().map(|path| path.attribute.clone()));
    }

    pub(crate) fn key(&mut self, name: ConditionKey, value: impl ToString) {
        self.keys.push((name, value.to_string()));
    }

    /// Sets the IAM condition key `dynamodb:Select`, even if the request has no `Select`. Otherwise a read of whole items would
    /// pass a policy's `…IfExists` condition.
    pub(crate) fn select(&mut self, is_projected: bool, index: Option<&str>) {
        self.key(
            condition_keys::dynamodb::Select,
            match (is_projected, index) {
                (true, _) => "SPECIFIC_ATTRIBUTES",
                (false, Some(_)) => "ALL_PROJECTED_ATTRIBUTES",
                (false, None) => "ALL_ATTRIBUTES",
            },
        );
    }

    /// Sets the IAM condition key `dynamodb:ReturnValues`. It also covers a failed condition that returns the whole item.
    pub(crate) fn returns(&mut self, values: Option<&str>, on_failure: Option<&str>) {
        for value in on_failure
            .filter(|word| *word != "NONE")
            .into_iter()
            .chain([values.unwrap_or("NONE")])
        {
            self.key(condition_keys::dynamodb::ReturnValues, value);
        }
    }
}

impl IamTableAccess<'_> {
    /// The required permission without condition keys, and the table if it exists.
    fn resolve(
        &self,
        context: &RequestContext<'_>,
    ) -> Result<(RequiredPermission, Option<Arc<TableRoute>>), ApiError> {
        let name = table_of(context, self.table.unwrap_or("*"))?;
        let region = context.region.name.as_str();
        let account = context.account.as_str();
        let (slash, index) = self.index.map_or(("", ""), |index| ("/index/", index));
        let arn = [
            "arn:aws:dynamodb:",
            region,
            ":",
            account,
            ":table/",
            name,
            slash,
            index,
        ]
        .concat();
        let mut need = RequiredPermission::new(["dynamodb:", self.action].concat(), arn);
        let route = context.region.calls.table(name)?;
        need.policy = route.as_ref().and_then(|route| route.policy());
        Ok((need, route))
    }

    /// The IAM permission needed for one item, by a fast path. None if the table is missing or has a KMS key, or if policies use
    /// condition keys other than `dynamodb:LeadingKeys`.
    pub(super) fn need_of_item(
        &self,
        context: &RequestContext<'_>,
        depth: RequiredContextLevel,
        key: &Item,
    ) -> Result<Option<RequiredPermission>, ApiError> {
        let (need, route) = self.resolve(context)?;
        let Some(route) = route.filter(|route| route.table.record.sse_key_arn.is_none()) else {
            return Ok(None);
        };
        Ok(match depth.max(policy_depth(&need)) {
            RequiredContextLevel::Resources => Some(need),
            RequiredContextLevel::LeadingKeys => {
                let leading = route
                    .table
                    .record
                    .keys
                    .iter()
                    .find(|element| element.role == KeyRole::Hash);
                Some(need.key(
                    condition_keys::dynamodb::LeadingKeys,
                    leading.and_then(|element| key_text(key.get(&element.name)?)),
                ))
            }
            RequiredContextLevel::Keys => None,
        })
    }

    /// Builds the IAM permissions that this access to a table or index needs: one for each partition key, so that an allowed key
    /// admits no other. `describe` collects the values of condition keys, and runs only if some policy reads such keys.
    pub(crate) fn needs(
        &self,
        context: &RequestContext<'_>,
        depth: RequiredContextLevel,
        describe: impl FnOnce(&QueryOrScanSource<'_>, &mut IamConditionInputs) -> Result<(), ApiError>,
    ) -> Result<Vec<RequiredPermission>, ApiError> {
        let (mut need, route) = self.resolve(context)?;
        let Some(route) = route else {
            return Ok(vec![need.with_unknown_keys()]);
        };
        if depth.max(policy_depth(&need)) == RequiredContextLevel::Resources {
            return Ok(vec![need]);
        }
        need = need.resource_tags(&route.table.record.tags);
        let Ok(source) = QueryOrScanSource::find(&route.table.record, self.index) else {
            return Ok(vec![need.with_unknown_service_keys()]);
        };
        let mut touched = IamConditionInputs::default();
        describe(&source, &mut touched)?;
        if touched.is_unknown {
            return Ok(vec![need.with_unknown_service_keys()]);
        }
        if context.operation.contains("Transact") {
            touched.key(
                condition_keys::dynamodb::EnclosingOperation,
                context.operation,
            );
        }
        for (key, value) in touched.keys {
            need = need.key(key, [value]);
        }
        // The attributes that the request names in the items of each partition key.
        let mut partitions = BTreeMap::<Vec<Option<String>>, BTreeSet<String>>::new();
        for item in touched.items {
            let parts = source.keys.hash.iter();
            let key = parts.map(|(attribute, _)| key_text(item.get(attribute)?));
            partitions
                .entry(key.collect())
                .or_default()
                .extend(item.into_keys());
        }
        if partitions.is_empty() {
            return Ok(vec![
                need.key(condition_keys::dynamodb::Attributes, touched.attributes),
            ]);
        }
        let of_partition = |(key, attributes): (Vec<Option<String>>, BTreeSet<String>)| {
            let need = need
                .clone()
                .key(
                    condition_keys::dynamodb::LeadingKeys,
                    key.iter().take(1).flatten(),
                )
                .key(
                    condition_keys::dynamodb::Attributes,
                    attributes.union(&touched.attributes),
                );
            KEY_PARTS
                .into_iter()
                .zip(key)
                .fold(need, |need, (part, value)| need.key(part, value))
        };
        Ok(partitions.into_iter().map(of_partition).collect())
    }
}

fn policy_depth(need: &RequiredPermission) -> RequiredContextLevel {
    need.policy
        .as_ref()
        .map_or(RequiredContextLevel::Resources, |policy| policy.depth())
}

/// A key value as policies see it. Numbers are normalized, so `1.0` does not get past a Deny of `1`.
fn key_text(value: &AttributeValue) -> Option<String> {
    match value {
        AttributeValue::S(text) => Some(text.clone()),
        AttributeValue::N(number) => Some(number.to_string()),
        AttributeValue::B(bytes) => Some(STANDARD.encode(bytes)),
        _ => None,
    }
}
