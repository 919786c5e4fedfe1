//! Request validation that needs no table, following AWS's model and documentation.

use crate::api::constraints::{
    ConstraintViolations, ParameterPath, check_table_name, required_table_name, table_of,
};
use crate::api::context::RequestContext;
use crate::api::error::ApiError;
use crate::api::items::request_bodies::{
    BatchGetInput, BatchWriteInput, GetItemInput, QueryOrScanInput, SingleItemWriteInput,
    TransactGetInput, TransactWriteInput,
};
use crate::api::items::transact_write::ACTIONS_MAX;

/// The maximum length of a `ClientRequestToken`.
const TOKEN_LENGTH_MAX: usize = 36;
const CAPACITY: &[&str] = &["INDEXES", "TOTAL", "NONE"];
const METRICS: &[&str] = &["SIZE", "NONE"];
const OPERATORS: &[&str] = &["OR", "AND"];
const RETURNS: &[&str] = &["ALL_NEW", "UPDATED_OLD", "ALL_OLD", "NONE", "UPDATED_NEW"];
const ON_FAILURE: &[&str] = &["ALL_OLD", "NONE"];
const SELECT: &[&str] = &[
    "SPECIFIC_ATTRIBUTES",
    "COUNT",
    "ALL_ATTRIBUTES",
    "ALL_PROJECTED_ATTRIBUTES",
];

/// The table's name out of a name or an ARN.
pub(crate) fn table_name<'a>(
    context: &RequestContext<'_>,
    text: Option<&'a str>,
) -> Result<&'a str, ApiError> {
    table_of(context, required_table_name(text)?)
}

fn word(violations: &mut ConstraintViolations, member: &str, value: Option<&String>, set: &[&str]) {
    if let Some(value) = value {
        violations.one_of(&ParameterPath::of(member), value, set);
    }
}

/// Validates a `GetItem` request against AWS's API model.
pub(crate) fn get(input: &GetItemInput) -> Result<(), ApiError> {
    let mut violations = ConstraintViolations::newer();
    check_table_name(&mut violations, input.table_name.as_deref());
    word(
        &mut violations,
        "ReturnConsumedCapacity",
        input.return_consumed_capacity.as_ref(),
        CAPACITY,
    );
    violations.required(&ParameterPath::of("Key"), input.key.as_ref());
    attributes_to_get(&mut violations, input.attributes_to_get.as_deref(), 255);
    violations.finish()
}

fn attributes_to_get(
    violations: &mut ConstraintViolations,
    attributes: Option<&[String]>,
    max: usize,
) {
    if let Some(attributes) = attributes {
        violations.size(
            &ParameterPath::of("AttributesToGet"),
            attributes.len(),
            1,
            max,
            || String::from("[]"),
        );
    }
}

/// Validates a `PutItem`, `DeleteItem` or `UpdateItem` request against AWS's API model.
pub(crate) fn write(input: &SingleItemWriteInput, puts: bool) -> Result<(), ApiError> {
    let mut violations = ConstraintViolations::newer();
    check_table_name(&mut violations, input.table_name.as_deref());
    for (member, value, set) in [
        (
            "ReturnConsumedCapacity",
            &input.return_consumed_capacity,
            CAPACITY,
        ),
        (
            "ReturnItemCollectionMetrics",
            &input.return_item_collection_metrics,
            METRICS,
        ),
        ("ReturnValues", &input.return_values, RETURNS),
        (
            "ConditionalOperator",
            &input.conditional_operator,
            OPERATORS,
        ),
        (
            "ReturnValuesOnConditionCheckFailure",
            &input.return_values_on_condition_check_failure,
            ON_FAILURE,
        ),
    ] {
        word(&mut violations, member, value.as_ref(), set);
    }
    if puts {
        violations.required(&ParameterPath::of("Item"), input.item.as_ref());
    } else {
        violations.required(&ParameterPath::of("Key"), input.key.as_ref());
    }
    violations.finish()
}

/// Validates a `Query` or `Scan` request against AWS's API model.
pub(crate) fn search(input: &QueryOrScanInput) -> Result<(), ApiError> {
    let mut violations = ConstraintViolations::newer();
    check_table_name(&mut violations, input.table_name.as_deref());
    for (member, value, set) in [
        ("Select", &input.select, SELECT),
        (
            "ReturnConsumedCapacity",
            &input.return_consumed_capacity,
            CAPACITY,
        ),
        (
            "ConditionalOperator",
            &input.conditional_operator,
            OPERATORS,
        ),
    ] {
        word(&mut violations, member, value.as_ref(), set);
    }
    attributes_to_get(
        &mut violations,
        input.attributes_to_get.as_deref(),
        usize::MAX,
    );
    if let Some(index) = &input.index_name {
        violations.name(&ParameterPath::of("IndexName"), index);
        violations.length(&ParameterPath::of("IndexName"), index, 3, 255);
    }
    for (member, value, min, max) in [
        ("Limit", input.limit, 1, i64::from(i32::MAX)),
        ("TotalSegments", input.total_segments, 1, 1_000_000),
        ("Segment", input.segment, 0, 999_999),
    ] {
        if let Some(value) = value {
            violations.at_least(&ParameterPath::of(member), value, min);
            violations.at_most(&ParameterPath::of(member), value, max);
        }
    }
    violations.finish()
}

/// Validates a `BatchGetItem` request against AWS's API model.
pub(crate) fn batch_get(input: &BatchGetInput) -> Result<(), ApiError> {
    let mut violations = ConstraintViolations::newer();
    word(
        &mut violations,
        "ReturnConsumedCapacity",
        input.return_consumed_capacity.as_ref(),
        CAPACITY,
    );
    let at = ParameterPath::of("RequestItems");
    violations.required(&at, input.request_items.as_ref());
    if let Some(tables) = &input.request_items {
        violations.size(&at, tables.len(), 1, 100, || String::from("{}"));
        for (name, table) in tables {
            let table_at = at.entry(name);
            let keys_at = table_at.member("Keys");
            violations.required(&keys_at, table.keys.as_ref());
            if let Some(keys) = &table.keys {
                violations.inner_size(&keys_at, keys.len(), 1, 100);
            }
        }
    }
    violations.finish()
}

/// Validates a `BatchWriteItem` request against AWS's API model.
pub(crate) fn batch_write(input: &BatchWriteInput) -> Result<(), ApiError> {
    let mut violations = ConstraintViolations::newer();
    word(
        &mut violations,
        "ReturnConsumedCapacity",
        input.return_consumed_capacity.as_ref(),
        CAPACITY,
    );
    word(
        &mut violations,
        "ReturnItemCollectionMetrics",
        input.return_item_collection_metrics.as_ref(),
        METRICS,
    );
    let at = ParameterPath::of("RequestItems");
    violations.required(&at, input.request_items.as_ref());
    if let Some(tables) = &input.request_items {
        violations.size(&at, tables.len(), 1, 25, || String::from("{}"));
        for (name, writes) in tables {
            if !(1..=25).contains(&writes.len()) {
                // AWS's error message prints the writes in its server's internal notation.
                let view = match writes.len() {
                    0 => String::new(),
                    count => format!("{count} WriteRequest"),
                };
                violations.add(
                    format_args!("'{{{name}=[{view}]}}'"),
                    &at,
                    "Map value must satisfy constraint: [Member must have length less than or equal to 25, Member must \
                     have length greater than or equal to 1]",
                );
            }
        }
    }
    violations.finish()
}

/// Validates a `TransactWriteItems` request against AWS's API model.
pub(crate) fn transact_write(input: &TransactWriteInput) -> Result<(), ApiError> {
    let mut violations = ConstraintViolations::new();
    for (member, value, set) in [
        (
            "ReturnConsumedCapacity",
            &input.return_consumed_capacity,
            CAPACITY,
        ),
        (
            "ReturnItemCollectionMetrics",
            &input.return_item_collection_metrics,
            METRICS,
        ),
    ] {
        word(&mut violations, member, value.as_ref(), set);
    }
    if let Some(token) = &input.client_request_token {
        violations.length(
            &ParameterPath::of("ClientRequestToken"),
            token,
            1,
            TOKEN_LENGTH_MAX,
        );
    }
    actions(&mut violations, input.transact_items.as_ref().map(Vec::len));
    for (at, item) in input.transact_items.iter().flatten().enumerate() {
        let items = ParameterPath::of("TransactItems");
        let place = items.element(at);
        for (member, write, puts) in [
            ("ConditionCheck", &item.condition_check, false),
            ("Put", &item.put, true),
            ("Delete", &item.delete, false),
            ("Update", &item.update, false),
        ] {
            let Some(write) = write else { continue };
            let place = place.member(member);
            violations.required(&place.member("TableName"), write.table_name.as_ref());
            if puts {
                violations.required(&place.member("Item"), write.item.as_ref());
            } else {
                violations.required(&place.member("Key"), write.key.as_ref());
            }
            if let Some(value) = &write.return_values_on_condition_check_failure {
                let place = place.member("ReturnValuesOnConditionCheckFailure");
                violations.one_of(&place, value, ON_FAILURE);
            }
            if member == "ConditionCheck" {
                let condition = write.condition_expression.as_ref();
                violations.required(&place.member("ConditionExpression"), condition);
            }
            if member == "Update" {
                let update = write.update_expression.as_ref();
                violations.required(&place.member("UpdateExpression"), update);
            }
        }
    }
    violations.finish()
}

/// Validates a `TransactGetItems` request against AWS's API model.
pub(crate) fn transact_get(input: &TransactGetInput) -> Result<(), ApiError> {
    let mut violations = ConstraintViolations::new();
    let report = input.return_consumed_capacity.as_ref();
    word(&mut violations, "ReturnConsumedCapacity", report, CAPACITY);
    actions(&mut violations, input.transact_items.as_ref().map(Vec::len));
    for (at, item) in input.transact_items.iter().flatten().enumerate() {
        let items = ParameterPath::of("TransactItems");
        let element = items.element(at);
        let place = element.member("Get");
        violations.required(&place, item.get.as_ref());
        if let Some(get) = &item.get {
            violations.required(&place.member("TableName"), get.table_name.as_ref());
            violations.required(&place.member("Key"), get.key.as_ref());
        }
    }
    violations.finish()
}

fn actions(violations: &mut ConstraintViolations, count: Option<usize>) {
    let at = ParameterPath::of("TransactItems");
    violations.required(&at, count.as_ref());
    if let Some(count) = count {
        violations.size(&at, count, 1, ACTIONS_MAX, || String::from("[]"));
    }
}
