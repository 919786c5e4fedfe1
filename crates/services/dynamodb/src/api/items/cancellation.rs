//! `TransactionCanceledException`: why each action of a transaction was not carried out.

use serde_json::{Map, Value, json};

use crate::api::error::ApiError;

/// The cancellation reason of each action of a transaction; none for an action that did not fail.
pub(crate) type CancellationReasons = Vec<Option<ApiError>>;

/// `TransactionCanceledException` with these reasons, each a code and its other fields.
pub(crate) fn cancelled_because(
    reasons: impl IntoIterator<Item = (&'static str, Map<String, Value>)>,
) -> ApiError {
    let mut codes = Vec::new();
    let mut members = Vec::new();
    for (code, mut member) in reasons {
        codes.push(code);
        member.insert(String::from("Code"), json!(code));
        members.push(Value::Object(member));
    }
    let message = format!(
        "Transaction cancelled, please refer cancellation reasons for specific reasons [{}]",
        codes.join(", ")
    );
    ApiError::dynamodb("TransactionCanceledException", message)
        .with("CancellationReasons", Value::Array(members))
}

/// Returns `TransactionCanceledException` if any action has a cancellation reason.
pub(crate) fn cancel_for(reasons: &CancellationReasons) -> Result<(), ApiError> {
    if reasons.iter().all(Option::is_none) {
        return Ok(());
    }
    Err(cancelled_because(reasons.iter().map(|reason| {
        let mut member = Map::new();
        match reason {
            None => ("None", member),
            Some(e) => {
                member.insert(String::from("Message"), json!(e.message));
                (code(e.code), member)
            }
        }
    })))
}

/// An error's code as batch responses and cancellation reasons spell it.
pub(crate) fn code(code: &'static str) -> &'static str {
    match code {
        "ValidationException" => "ValidationError",
        "ThrottlingException" => "ThrottlingError",
        other => other.strip_suffix("Exception").unwrap_or(other),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_have_no_suffix() {
        for (long, short) in [
            ("ValidationException", "ValidationError"),
            ("ConditionalCheckFailedException", "ConditionalCheckFailed"),
            ("DuplicateItemException", "DuplicateItem"),
            ("ResourceNotFoundException", "ResourceNotFound"),
            ("InternalServerError", "InternalServerError"),
        ] {
            assert_eq!(code(long), short);
        }
    }

    #[test]
    fn one_reason_cancels_all() {
        assert_eq!(cancel_for(&vec![None, None]), Ok(()));
        let e = cancel_for(&vec![None, Some(ApiError::no_table())]).unwrap_err();
        assert_eq!(e.code, "TransactionCanceledException");
        assert!(e.message.ends_with("[None, ResourceNotFound]"));
    }
}
