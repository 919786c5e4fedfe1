//! The request bodies of PartiQL operations, and their validation against AWS's API model.

use serde::Deserialize;
use serde_json::Value;

use quorate_dynamo_lang::AttributeValue;
use quorate_dynamo_lang::json::WireAttributeValue;
use quorate_dynamo_lang::partiql::STATEMENT_CHARS_MAX;

use crate::api::constraints::{ConstraintViolations, ParameterPath};
use crate::api::error::ApiError;
use crate::api::items::integer::integer;

/// The most statements in one batch.
const BATCH_MAX: usize = 25;
/// The most statements in one transaction.
const TRANSACTION_MAX: usize = 100;
/// The maximum length of a `NextToken`.
const NEXT_TOKEN_CHARS_MAX: usize = 32_768;
/// The maximum length of a `ClientRequestToken`.
const REQUEST_TOKEN_CHARS_MAX: usize = 36;
const CAPACITY: &[&str] = &["INDEXES", "TOTAL", "NONE"];
const ON_FAILURE: &[&str] = &["ALL_OLD", "NONE"];

/// The request body of `ExecuteStatement`.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub(super) struct ExecuteStatementInput {
    pub(super) statement: Option<String>,
    pub(super) parameters: Option<Vec<WireAttributeValue>>,
    pub(super) consistent_read: Option<bool>,
    pub(super) next_token: Option<String>,
    #[serde(default, deserialize_with = "integer")]
    pub(super) limit: Option<i64>,
    pub(super) return_consumed_capacity: Option<String>,
    pub(super) return_values_on_condition_check_failure: Option<String>,
}

/// One statement of a `BatchExecuteStatement` request. Its parameter values stay raw JSON here, so that an invalid one fails only
/// this statement.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub(super) struct BatchStatementInput {
    pub(super) statement: Option<String>,
    pub(super) parameters: Option<Vec<Value>>,
    pub(super) consistent_read: Option<bool>,
    pub(super) return_values_on_condition_check_failure: Option<String>,
}

/// The request body of `BatchExecuteStatement`.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub(super) struct BatchExecuteInput {
    pub(super) statements: Option<Vec<BatchStatementInput>>,
    pub(super) return_consumed_capacity: Option<String>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub(super) struct TransactionStatementInput {
    pub(super) statement: Option<String>,
    pub(super) parameters: Option<Vec<WireAttributeValue>>,
    pub(super) return_values_on_condition_check_failure: Option<String>,
}

/// The request body of `ExecuteTransaction`.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub(super) struct ExecuteTransactionInput {
    pub(super) transact_statements: Option<Vec<TransactionStatementInput>>,
    pub(super) client_request_token: Option<String>,
    pub(super) return_consumed_capacity: Option<String>,
}

/// Converts a PartiQL statement's parameters, the values of its `?` placeholders.
pub(super) fn values(parameters: Option<Vec<WireAttributeValue>>) -> Vec<AttributeValue> {
    let parameters = parameters.into_iter().flatten();
    parameters.map(|WireAttributeValue(value)| value).collect()
}

/// Whether `ReturnValuesOnConditionCheckFailure` asks for the stored item in the error of a failed condition.
pub(super) fn shows_old(on_failure: Option<&str>) -> bool {
    on_failure == Some("ALL_OLD")
}

impl ExecuteStatementInput {
    /// Validates the request against AWS's API model.
    pub(super) fn check(&self) -> Result<(), ApiError> {
        let mut violations = ConstraintViolations::new();
        let at = ParameterPath::of("Statement");
        statement(&mut violations, &at, self.statement.as_deref());
        let count = self.parameters.as_ref().map(Vec::len);
        parameters(&mut violations, &ParameterPath::of("Parameters"), count);
        if let Some(token) = &self.next_token {
            let at = ParameterPath::of("NextToken");
            violations.length(&at, token, 1, NEXT_TOKEN_CHARS_MAX);
        }
        if let Some(limit) = self.limit {
            violations.at_least(&ParameterPath::of("Limit"), limit, 1);
        }
        report(&mut violations, self.return_consumed_capacity.as_deref());
        let at = ParameterPath::of("ReturnValuesOnConditionCheckFailure");
        let word = self.return_values_on_condition_check_failure.as_deref();
        on_failure(&mut violations, &at, word);
        violations.finish()
    }
}

impl BatchExecuteInput {
    /// Validates the request against AWS's API model.
    pub(super) fn check(&self) -> Result<(), ApiError> {
        let mut violations = ConstraintViolations::new();
        let list = ParameterPath::of("Statements");
        let count = self.statements.as_ref().map(Vec::len);
        statements(&mut violations, &list, count, BATCH_MAX);
        for (number, one) in self.statements.iter().flatten().enumerate() {
            let place = list.element(number);
            member(
                &mut violations,
                &place,
                one.statement.as_deref(),
                one.parameters.as_ref().map(Vec::len),
                one.return_values_on_condition_check_failure.as_deref(),
            );
        }
        report(&mut violations, self.return_consumed_capacity.as_deref());
        violations.finish()
    }
}

impl ExecuteTransactionInput {
    /// Validates the request against AWS's API model.
    pub(super) fn check(&self) -> Result<(), ApiError> {
        let mut violations = ConstraintViolations::new();
        let list = ParameterPath::of("TransactStatements");
        let count = self.transact_statements.as_ref().map(Vec::len);
        statements(&mut violations, &list, count, TRANSACTION_MAX);
        for (number, one) in self.transact_statements.iter().flatten().enumerate() {
            let place = list.element(number);
            member(
                &mut violations,
                &place,
                one.statement.as_deref(),
                one.parameters.as_ref().map(Vec::len),
                one.return_values_on_condition_check_failure.as_deref(),
            );
        }
        if let Some(token) = &self.client_request_token {
            let at = ParameterPath::of("ClientRequestToken");
            violations.length(&at, token, 1, REQUEST_TOKEN_CHARS_MAX);
        }
        report(&mut violations, self.return_consumed_capacity.as_deref());
        violations.finish()
    }
}

fn statements(
    violations: &mut ConstraintViolations,
    at: &ParameterPath<'_>,
    count: Option<usize>,
    most: usize,
) {
    violations.required(at, count.as_ref());
    if let Some(count) = count {
        violations.size(at, count, 1, most, || String::from("[]"));
    }
}

fn member(
    violations: &mut ConstraintViolations,
    place: &ParameterPath<'_>,
    text: Option<&str>,
    count: Option<usize>,
    word: Option<&str>,
) {
    statement(violations, &place.member("Statement"), text);
    parameters(violations, &place.member("Parameters"), count);
    let at = place.member("ReturnValuesOnConditionCheckFailure");
    on_failure(violations, &at, word);
}

fn statement(violations: &mut ConstraintViolations, at: &ParameterPath<'_>, text: Option<&str>) {
    violations.required(at, text);
    if let Some(text) = text {
        violations.length(at, text, 1, STATEMENT_CHARS_MAX);
    }
}

fn parameters(violations: &mut ConstraintViolations, at: &ParameterPath<'_>, count: Option<usize>) {
    if let Some(count) = count {
        violations.size(at, count, 1, usize::MAX, || String::from("[]"));
    }
}

fn report(violations: &mut ConstraintViolations, word: Option<&str>) {
    if let Some(word) = word {
        violations.one_of(&ParameterPath::of("ReturnConsumedCapacity"), word, CAPACITY);
    }
}

fn on_failure(violations: &mut ConstraintViolations, at: &ParameterPath<'_>, word: Option<&str>) {
    if let Some(word) = word {
        violations.one_of(at, word, ON_FAILURE);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::items::request_bodies::read;

    fn refusal(body: &str) -> String {
        let input: ExecuteStatementInput = read(body.as_bytes()).unwrap();
        input.check().unwrap_err().message
    }

    #[test]
    fn a_statement_has_a_length() {
        assert_eq!(
            refusal("{}"),
            "1 validation error detected: Value null at 'statement' failed to satisfy constraint: Member must not be \
             null"
        );
        let long = format!(r#"{{"Statement":"{}"}}"#, "x".repeat(8_193));
        assert!(refusal(&long).ends_with("Member must have length less than or equal to 8192"));
        assert_eq!(
            refusal(r#"{"Statement":"x","Limit":0,"Parameters":[]}"#),
            "2 validation errors detected: Value '[]' at 'parameters' failed to satisfy constraint: Member must have \
             length greater than or equal to 1; Value '0' at 'limit' failed to satisfy constraint: Member must have \
             value greater than or equal to 1"
        );
    }

    #[test]
    fn batches_and_transactions_have_sizes() {
        let batch: BatchExecuteInput = read(br#"{"Statements":[]}"#).unwrap();
        assert!(batch.check().unwrap_err().message.contains("'statements'"));
        let members = vec![r#"{"Statement":"x"}"#; 26].join(",");
        let body = format!(r#"{{"Statements":[{members}]}}"#);
        let batch: BatchExecuteInput = read(body.as_bytes()).unwrap();
        let message = batch.check().unwrap_err().message;
        assert!(message.ends_with("Member must have length less than or equal to 25"));
        let body = r#"{"TransactStatements":[{}],"ClientRequestToken":""}"#;
        let transaction: ExecuteTransactionInput = read(body.as_bytes()).unwrap();
        let message = transaction.check().unwrap_err().message;
        assert!(message.starts_with(
            "2 validation errors detected: Value null at 'transactStatements.1.member.statement'"
        ));
    }
}
