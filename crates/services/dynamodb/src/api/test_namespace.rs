//! Tables for each access key, in test mode. Names get the key's prefix in requests, and lose it in answers.
//! It keeps tests apart, and is no security boundary.

use bytes::Bytes;
use quorate_dynamo_lang::partiql::{STATEMENT_CHARS_MAX, with_table_prefix};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use crate::api::constraints::is_table_name;
use crate::api::error::ApiError;

/// The prefix of an access key's table names in test mode. Registered keys have none: policies and the console need the stored
/// names.
#[must_use]
pub fn table_prefix(access_key: &str) -> Option<String> {
    let is_made_up = !access_key.is_empty()
        && !access_key.starts_with("AKIA")
        && !access_key.starts_with("ASIA");
    is_made_up.then(|| format!("k{}_", hex::encode(&Sha256::digest(access_key)[..8])))
}

/// The prefix of one access key's table names, in test mode.
pub(super) struct AccessKeyTablePrefix(pub(super) String);

impl AccessKeyTablePrefix {
    /// Adds the access key's prefix to the table names in a request. A malformed body stays as it is, for the handler's error.
    pub(super) fn request(&self, operation: &str, body: Bytes) -> Bytes {
        let Ok(mut request @ Value::Object(_)) = serde_json::from_slice(&body) else {
            return body;
        };
        self.qualify_all(&mut request);
        if operation == "ListTables" && request["ExclusiveStartTableName"].is_null() {
            request["ExclusiveStartTableName"] = json!(self.0);
        }
        request.to_string().into()
    }

    fn qualify(&self, name: &str) -> String {
        // An ARN may already have a prefix: a list's page can end at another access key's table, whose ARN the client sends back.
        if name
            .split_once(":table/k")
            .and_then(|(_, rest)| rest.split_once('_'))
            .is_some_and(|(hash, _)| hash.len() == 16 && hex::decode(hash).is_ok())
        {
            return name.to_owned();
        }

        if is_table_name(name) {
            [&self.0, name].concat()
        } else {
            name.replacen(":table/", &format!(":table/{}", self.0), 1)
        }
    }

    fn qualify_all(&self, request: &mut Value) {
        for (member, value) in request.as_object_mut().into_iter().flatten() {
            match (member.as_str(), value) {
                ("Statement", Value::String(text))
                    if text.chars().count() <= STATEMENT_CHARS_MAX =>
                {
                    if let Some(qualified) = with_table_prefix(text, &self.0) {
                        *text = qualified;
                    }
                }
                ("RequestItems", Value::Object(tables)) => {
                    *tables = std::mem::take(tables)
                        .into_iter()
                        .map(|(name, part)| (self.qualify(&name), part))
                        .collect();
                }
                ("TransactItems" | "TransactStatements" | "Statements", Value::Array(parts)) => {
                    parts.iter_mut().for_each(|part| self.qualify_all(part))
                }
                (
                    "Get"
                    | "Put"
                    | "Update"
                    | "Delete"
                    | "ConditionCheck"
                    | "TableCreationParameters",
                    part,
                ) => self.qualify_all(part),
                (member, Value::String(name))
                    if member.ends_with("TableName") || member.ends_with("Arn") =>
                {
                    *name = self.qualify(name)
                }
                _ => {}
            }
        }
    }

    pub(super) fn answer(
        &self,
        operation: &str,
        answer: Result<Vec<u8>, ApiError>,
    ) -> Result<Vec<u8>, ApiError> {
        let mut body =
            answer.map_err(|error| error.reworded(|message| message.replace(&self.0, "")))?;
        if operation.starts_with("List")
            && operation != "ListTagsOfResource"
            && let Ok(Value::Object(mut members)) = serde_json::from_slice(&body)
        {
            let is_own = |value: &Value| value.to_string().contains(&self.0);
            members.retain(|name, value| name != "LastEvaluatedTableName" || is_own(value));
            members
                .values_mut()
                .filter_map(Value::as_array_mut)
                .for_each(|list| list.retain(is_own));
            body = Value::Object(members).to_string().into_bytes();
        }
        Ok(String::from_utf8_lossy(&body)
            .replace(&self.0, "")
            .into_bytes())
    }
}
