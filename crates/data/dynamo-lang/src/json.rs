//! Attribute values on the wire: DynamoDB's JSON, `{"S":"x"}`, read and written without a tree in between.
//!
//! Owns AWS's error messages for a malformed value. Must not know which request a value belongs to: a request is a serde struct
//! with [`WireAttributeValue`], [`WireItem`] and [`WireExpressionValues`] in it, and its error goes through
//! [`AttributeValueJsonError::from`].

mod read;
mod sets;
#[cfg(test)]
mod tests;
mod transcode;
mod write;

use serde::de;

use crate::error::ValidationError;
use crate::value::{AttributeValue, Item};

pub use transcode::write_encoded_item;

/// Levels that a value may have: a scalar has one, each list or map around it adds one.
pub const NESTING_MAX: usize = 32;

/// Marks a message inside a serde error as the text of AWS's `ValidationException`.
const VALIDATION: char = '\u{1}';
/// Marks a message inside a serde error as the text of AWS's `SerializationException`.
const SERIALIZATION: char = '\u{2}';

/// Why JSON could not be parsed as an attribute value.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AttributeValueJsonError {
    /// The value's shape is wrong: AWS answers `SerializationException` with these words.
    #[error("{0}")]
    Serialization(String),
    /// AWS answers `ValidationException`.
    #[error(transparent)]
    Validation(#[from] ValidationError),
    /// The text is invalid JSON, or has the wrong shape for the request. Holds serde's error message, which is only logged: AWS
    /// returns no message for this error.
    #[error("{0}")]
    Syntax(String),
}

impl From<serde_json::Error> for AttributeValueJsonError {
    /// Extracts AWS's error message from a serde error.
    fn from(error: serde_json::Error) -> AttributeValueJsonError {
        let text = error.to_string();
        let place = format!(" at line {} column {}", error.line(), error.column());
        let text = text.strip_suffix(&place).unwrap_or(&text);
        if let Some(words) = text.strip_prefix(VALIDATION) {
            AttributeValueJsonError::Validation(ValidationError::new(words))
        } else if let Some(words) = text.strip_prefix(SERIALIZATION) {
            AttributeValueJsonError::Serialization(words.to_owned())
        } else {
            AttributeValueJsonError::Syntax(text.to_owned())
        }
    }
}

fn validation<E: de::Error>(words: &str) -> E {
    E::custom(format_args!("{VALIDATION}{words}"))
}

fn serialization<E: de::Error>(words: &str) -> E {
    E::custom(format_args!("{SERIALIZATION}{words}"))
}

/// One attribute value from JSON.
///
/// # Errors
/// When it is malformed, with AWS's message.
pub fn read_value(json: &[u8]) -> Result<AttributeValue, AttributeValueJsonError> {
    let WireAttributeValue(value) = serde_json::from_slice(json)?;
    Ok(value)
}

/// An item from JSON.
///
/// # Errors
/// As `read_value`.
pub fn read_item(json: &[u8]) -> Result<Item, AttributeValueJsonError> {
    let WireItem(item) = serde_json::from_slice(json)?;
    Ok(item)
}

/// Appends the value's JSON to `out`.
pub fn write_value(value: &AttributeValue, out: &mut Vec<u8>) {
    serde_json::to_writer(out, &AttributeValueAsJson(value)).expect("memory takes every value");
}

/// Appends the item's JSON to `out`.
pub fn write_item(item: &Item, out: &mut Vec<u8>) {
    serde_json::to_writer(out, &ItemAsJson(item)).expect("memory takes every item");
}

/// An attribute value in its JSON form, as a field of a request or an answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WireAttributeValue(pub AttributeValue);

/// An item in its JSON form, as a field of a request or an answer.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct WireItem(pub Item);

/// `ExpressionAttributeValues`: values under placeholders, whose syntax is not validated here.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct WireExpressionValues(pub Item);

/// A borrowed value that serialises to its JSON form.
#[derive(Debug, Clone, Copy)]
pub struct AttributeValueAsJson<'a>(pub &'a AttributeValue);

/// A borrowed item that serialises to its JSON form.
#[derive(Debug, Clone, Copy)]
pub struct ItemAsJson<'a>(pub &'a Item);
