//! The JSON request bodies of DynamoDB's item operations, as they are deserialized before validation.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde::de::DeserializeOwned;

use quorate_dynamo_lang::json::{
    AttributeValueJsonError, WireAttributeValue, WireExpressionValues, WireItem,
};

use crate::api::error::ApiError;
use crate::api::items::integer::integer;

/// `ExpressionAttributeNames`.
pub(crate) type AttributeNamePlaceholders = Option<BTreeMap<String, String>>;

/// Deserializes a JSON request body.
///
/// # Errors
/// `SerializationException` if it does not have the operation's shape; `ValidationException` for an invalid value or an unknown
/// parameter.
pub(crate) fn read<T: DeserializeOwned>(body: &[u8]) -> Result<T, ApiError> {
    // Require a JSON object. serde would also accept an array, and take its elements for the struct's fields in order.
    if body.iter().find(|b| !b.is_ascii_whitespace()) != Some(&b'{') {
        return Err(ApiError::serialization(""));
    }
    serde_json::from_slice(body).map_err(|e| match AttributeValueJsonError::from(e) {
        AttributeValueJsonError::Validation(e) => e.into(),
        AttributeValueJsonError::Serialization(words) => ApiError::serialization(words),
        AttributeValueJsonError::Syntax(text) => match unknown_member(&text) {
            Some(name) => ApiError::not_offered(name),
            None => ApiError::serialization(type_error_message(&text)),
        },
    })
}

/// Extracts an unknown parameter's name from serde's error. It may be a part of AWS's API that Quorate lacks, and is never
/// silently ignored.
fn unknown_member(text: &str) -> Option<&str> {
    let (name, _) = text.strip_prefix("unknown field `")?.split_once('`')?;
    Some(name)
}

/// Translates serde's type error into AWS's message. Empty if the body is not JSON.
fn type_error_message(text: &str) -> String {
    let message = text.strip_prefix("invalid type: ");
    let Some((found, expected)) = message.and_then(|message| message.split_once(", expected "))
    else {
        return String::new();
    };
    let kind = found.split(' ').next().unwrap_or_default();
    let class = match expected {
        "a string" => "String",
        "a boolean" => "Boolean",
        "i64" => "Integer",
        _ => return structure_words(kind, expected).to_owned(),
    };
    let token = match kind {
        "map" => return String::from("Start of structure or map found where not expected"),
        "sequence" => return format!("Unrecognized collection type class java.lang.{class}"),
        "string" if class == "Boolean" => {
            return String::from("Unexpected token received from parser");
        }
        "string" => "STRING_VALUE",
        "boolean" if found.contains("true") => "TRUE_VALUE",
        "boolean" => "FALSE_VALUE",
        "floating" => "DECIMAL_VALUE",
        _ => "NUMBER_VALUE",
    };
    format!("{token} cannot be converted to {class}")
}

fn structure_words(found: &str, expected: &str) -> &'static str {
    match (found, expected) {
        ("map", "a sequence") => "Start of structure or map found where not expected",
        (_, "a sequence" | "a map") => "Unexpected field type",
        _ => "Unexpected value type in payload",
    }
}

/// One entry of `Expected`.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub(crate) struct LegacyExpectedInput {
    pub(crate) value: Option<WireAttributeValue>,
    pub(crate) exists: Option<bool>,
    pub(crate) comparison_operator: Option<String>,
    pub(crate) attribute_value_list: Option<Vec<WireAttributeValue>>,
}

/// One entry of `KeyConditions`, `QueryFilter` or `ScanFilter`.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub(crate) struct LegacyConditionInput {
    pub(crate) comparison_operator: Option<String>,
    pub(crate) attribute_value_list: Option<Vec<WireAttributeValue>>,
}

/// One entry of `AttributeUpdates`.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub(crate) struct AttributeUpdateInput {
    pub(crate) action: Option<String>,
    pub(crate) value: Option<WireAttributeValue>,
}

/// The request body of `PutItem`, `DeleteItem` and `UpdateItem`, which share most parameters.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub(crate) struct SingleItemWriteInput {
    pub(crate) table_name: Option<String>,
    /// `PutItem` only.
    pub(crate) item: Option<WireItem>,
    /// The item's key, for `DeleteItem` and `UpdateItem`.
    pub(crate) key: Option<WireItem>,
    pub(crate) attribute_updates: Option<BTreeMap<String, AttributeUpdateInput>>,
    pub(crate) expected: Option<BTreeMap<String, LegacyExpectedInput>>,
    pub(crate) conditional_operator: Option<String>,
    pub(crate) condition_expression: Option<String>,
    pub(crate) update_expression: Option<String>,
    pub(crate) expression_attribute_names: AttributeNamePlaceholders,
    pub(crate) expression_attribute_values: Option<WireExpressionValues>,
    pub(crate) return_values: Option<String>,
    pub(crate) return_consumed_capacity: Option<String>,
    pub(crate) return_item_collection_metrics: Option<String>,
    pub(crate) return_values_on_condition_check_failure: Option<String>,
}

/// The request body of `GetItem`.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub(crate) struct GetItemInput {
    pub(crate) table_name: Option<String>,
    pub(crate) key: Option<WireItem>,
    pub(crate) attributes_to_get: Option<Vec<String>>,
    pub(crate) consistent_read: Option<bool>,
    pub(crate) projection_expression: Option<String>,
    pub(crate) expression_attribute_names: AttributeNamePlaceholders,
    pub(crate) return_consumed_capacity: Option<String>,
}

/// The request body of `Query` and `Scan`.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub(crate) struct QueryOrScanInput {
    pub(crate) table_name: Option<String>,
    pub(crate) index_name: Option<String>,
    pub(crate) select: Option<String>,
    pub(crate) attributes_to_get: Option<Vec<String>>,
    #[serde(default, deserialize_with = "integer")]
    pub(crate) limit: Option<i64>,
    pub(crate) consistent_read: Option<bool>,
    pub(crate) key_conditions: Option<BTreeMap<String, LegacyConditionInput>>,
    pub(crate) query_filter: Option<BTreeMap<String, LegacyConditionInput>>,
    pub(crate) scan_filter: Option<BTreeMap<String, LegacyConditionInput>>,
    pub(crate) conditional_operator: Option<String>,
    pub(crate) scan_index_forward: Option<bool>,
    pub(crate) exclusive_start_key: Option<WireItem>,
    #[serde(default, deserialize_with = "integer")]
    pub(crate) total_segments: Option<i64>,
    #[serde(default, deserialize_with = "integer")]
    pub(crate) segment: Option<i64>,
    pub(crate) return_consumed_capacity: Option<String>,
    pub(crate) projection_expression: Option<String>,
    pub(crate) filter_expression: Option<String>,
    pub(crate) key_condition_expression: Option<String>,
    pub(crate) expression_attribute_names: AttributeNamePlaceholders,
    pub(crate) expression_attribute_values: Option<WireExpressionValues>,
}

/// One table's part of `BatchGetItem`.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub(crate) struct BatchGetKeysInput {
    pub(crate) keys: Option<Vec<WireItem>>,
    pub(crate) attributes_to_get: Option<Vec<String>>,
    pub(crate) consistent_read: Option<bool>,
    pub(crate) projection_expression: Option<String>,
    pub(crate) expression_attribute_names: AttributeNamePlaceholders,
}

/// The request body of `BatchGetItem`.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub(crate) struct BatchGetInput {
    pub(crate) request_items: Option<BTreeMap<String, BatchGetKeysInput>>,
    pub(crate) return_consumed_capacity: Option<String>,
}

/// A put or a delete of `BatchWriteItem`.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub(crate) struct WriteRequestInput {
    pub(crate) put_request: Option<PutRequestInput>,
    pub(crate) delete_request: Option<DeleteRequestInput>,
}

/// `PutRequest`.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub(crate) struct PutRequestInput {
    pub(crate) item: Option<WireItem>,
}

/// `DeleteRequest`.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub(crate) struct DeleteRequestInput {
    pub(crate) key: Option<WireItem>,
}

/// The request body of `BatchWriteItem`.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub(crate) struct BatchWriteInput {
    pub(crate) request_items: Option<BTreeMap<String, Vec<WriteRequestInput>>>,
    pub(crate) return_consumed_capacity: Option<String>,
    pub(crate) return_item_collection_metrics: Option<String>,
}

/// One action of `TransactWriteItems`: exactly one field is set.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub(crate) struct TransactWriteItemInput {
    pub(crate) condition_check: Option<SingleItemWriteInput>,
    pub(crate) put: Option<SingleItemWriteInput>,
    pub(crate) delete: Option<SingleItemWriteInput>,
    pub(crate) update: Option<SingleItemWriteInput>,
}

/// The request body of `TransactWriteItems`.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub(crate) struct TransactWriteInput {
    pub(crate) transact_items: Option<Vec<TransactWriteItemInput>>,
    pub(crate) return_consumed_capacity: Option<String>,
    pub(crate) return_item_collection_metrics: Option<String>,
    pub(crate) client_request_token: Option<String>,
}

/// One action of `TransactGetItems`.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub(crate) struct TransactGetItemInput {
    pub(crate) get: Option<GetItemInput>,
}

/// The request body of `TransactGetItems`.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub(crate) struct TransactGetInput {
    pub(crate) transact_items: Option<Vec<TransactGetItemInput>>,
    pub(crate) return_consumed_capacity: Option<String>,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(body: &str) -> (&'static str, String) {
        let e = read::<SingleItemWriteInput>(body.as_bytes()).unwrap_err();
        (e.code, e.message)
    }

    #[test]
    fn a_member_of_a_wrong_type_is_named_as_aws_does() {
        assert_eq!(
            refusal(r#"{"TableName":1}"#),
            (
                "SerializationException",
                String::from("NUMBER_VALUE cannot be converted to String")
            )
        );
        assert_eq!(
            refusal(r#"{"ExpressionAttributeNames":{"a":false}}"#).1,
            "FALSE_VALUE cannot be converted to String"
        );
        assert_eq!(
            refusal(r#"{"TableName":{}}"#).1,
            "Start of structure or map found where not expected"
        );
        assert_eq!(
            refusal(r#"{"TableName":[]}"#).1,
            "Unrecognized collection type class java.lang.String"
        );
        assert_eq!(
            refusal(r#"{"Expected":{"a":1}}"#).1,
            "Unexpected value type in payload"
        );
        assert_eq!(
            refusal(r#"{"TableName":"t","SearchVector":[1]}"#),
            (
                "ValidationException",
                String::from(
                    "One or more parameter values were invalid: This region does not offer SearchVector: it must not \
                     be specified"
                )
            )
        );
        assert_eq!(refusal("{").0, "SerializationException");
        assert_eq!(refusal("[]").0, "SerializationException");
        assert_eq!(refusal(r#"{"Item":[]}"#).0, "SerializationException");
    }
}
