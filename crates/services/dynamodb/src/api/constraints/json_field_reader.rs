//! The fields of a JSON object, read as the types that AWS's model gives them.
//!
//! The messages are those that AWS gives, observed by public tests that run against it. A `null` field counts as absent. A field
//! that the operation does not know is refused: it may be a part of AWS's API that this region lacks, and a request is never
//! silently ignored.

use std::sync::atomic::Ordering;

use crate::api::constraints::borrowed_json::{BorrowedJsonValue, JsonMember};
use crate::api::error::ApiError;

/// The Java package of the shapes that AWS's error messages name.
const PACKAGE: &str = "com.amazonaws.dynamodb.v20120810";

const UNEXPECTED_MAP: &str = "Start of structure or map found where not expected";
const UNEXPECTED_FIELD: &str = "Unexpected field type";
const UNEXPECTED_VALUE: &str = "Unexpected value type in payload";

/// A JSON object's fields.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct JsonFields<'j> {
    members: &'j [JsonMember<'j>],
}

impl<'j> JsonFields<'j> {
    /// Wraps a JSON object's fields.
    pub(crate) fn of(members: &'j [JsonMember<'j>]) -> JsonFields<'j> {
        JsonFields { members }
    }

    /// A field's value; the last one if the name is repeated.
    pub(crate) fn get(&self, name: &str) -> Option<&'j BorrowedJsonValue<'j>> {
        let mut found = None;
        for member in self.members.iter().filter(|m| m.name == name) {
            member.is_read.store(true, Ordering::Relaxed);
            found = Some(&member.value);
        }
        found.filter(|v| !v.is_null())
    }

    /// Checks that the handler has read every field. Call it after parsing the request.
    ///
    /// # Errors
    /// `ValidationException` with the name of an unknown field.
    pub(crate) fn all_known(&self) -> Result<(), ApiError> {
        let unknown = self.members.iter().find_map(JsonMember::unread_field);
        unknown.map_or(Ok(()), |name| Err(ApiError::not_offered(name)))
    }

    /// Reads a string field.
    pub(crate) fn string(&self, name: &str) -> Result<Option<&'j str>, ApiError> {
        self.get(name).map(string_of).transpose()
    }

    /// Reads a boolean field.
    pub(crate) fn boolean(&self, name: &str) -> Result<Option<bool>, ApiError> {
        self.get(name).map(boolean_of).transpose()
    }

    /// Reads a 32-bit integer field.
    pub(crate) fn integer(&self, name: &str) -> Result<Option<i64>, ApiError> {
        self.get(name).map(|v| number_of(v, "Integer")).transpose()
    }

    /// Reads a 64-bit integer field.
    pub(crate) fn long(&self, name: &str) -> Result<Option<i64>, ApiError> {
        self.get(name).map(|v| number_of(v, "Long")).transpose()
    }

    /// Reads a field that holds a nested structure; `shape` is AWS's name for its type.
    pub(crate) fn structure(
        &self,
        name: &str,
        shape: &str,
    ) -> Result<Option<JsonFields<'j>>, ApiError> {
        let read = |value: &'j BorrowedJsonValue<'j>| structure_of(value, shape, UNEXPECTED_FIELD);
        self.get(name).map(read).transpose()
    }

    /// Reads a list field, whose elements may have any type.
    pub(crate) fn list(&self, name: &str) -> Result<Option<&'j [BorrowedJsonValue<'j>]>, ApiError> {
        self.get(name).map(list_of).transpose()
    }

    /// Reads a list of strings; a `null` element becomes `None`.
    pub(crate) fn strings(&self, name: &str) -> Result<Option<Vec<Option<&'j str>>>, ApiError> {
        let Some(list) = self.list(name)? else {
            return Ok(None);
        };
        let element = |value: &'j BorrowedJsonValue<'j>| match value {
            BorrowedJsonValue::Null => Ok(None),
            other => string_of(other).map(Some),
        };
        list.iter().map(element).collect::<Result<_, _>>().map(Some)
    }

    /// A list of structures; an element that is `null` has no fields. `shape` is AWS's name for one of them.
    pub(crate) fn structures(
        &self,
        name: &str,
        shape: &str,
    ) -> Result<Option<Vec<JsonFields<'j>>>, ApiError> {
        let Some(list) = self.list(name)? else {
            return Ok(None);
        };
        let element = |value| JsonFields::element(value, shape);
        list.iter().map(element).collect::<Result<_, _>>().map(Some)
    }

    /// Reads a list element or map value as a structure; `null` has no fields.
    pub(crate) fn element(
        value: &'j BorrowedJsonValue<'j>,
        shape: &str,
    ) -> Result<JsonFields<'j>, ApiError> {
        match value {
            BorrowedJsonValue::Null => Ok(JsonFields::default()),
            other => structure_of(other, shape, UNEXPECTED_VALUE),
        }
    }
}

/// Reads a value as a string.
pub(crate) fn string_of<'j>(value: &'j BorrowedJsonValue<'j>) -> Result<&'j str, ApiError> {
    match value {
        BorrowedJsonValue::Text(text) => Ok(text),
        other => Err(mismatch(other, "String")),
    }
}

fn boolean_of(value: &BorrowedJsonValue<'_>) -> Result<bool, ApiError> {
    match value {
        BorrowedJsonValue::Bool(value) => Ok(*value),
        BorrowedJsonValue::Text(_) => Err(ApiError::serialization(
            "Unexpected token received from parser",
        )),
        other => Err(mismatch(other, "Boolean")),
    }
}

/// Reads a value as an integer. As at AWS, a fraction is rounded down.
fn number_of(value: &BorrowedJsonValue<'_>, class: &str) -> Result<i64, ApiError> {
    match value {
        BorrowedJsonValue::Integer(value) => Ok(*value),
        #[expect(
            clippy::cast_possible_truncation,
            reason = "a float cast stops at the edges, where every limit refuses it"
        )]
        BorrowedJsonValue::Decimal(value) => Ok(value.floor() as i64),
        other => Err(mismatch(other, class)),
    }
}

fn list_of<'j>(value: &'j BorrowedJsonValue<'j>) -> Result<&'j [BorrowedJsonValue<'j>], ApiError> {
    match value {
        BorrowedJsonValue::List(list) => Ok(list),
        BorrowedJsonValue::Map(_) => Err(ApiError::serialization(UNEXPECTED_MAP)),
        _ => Err(ApiError::serialization(UNEXPECTED_FIELD)),
    }
}

fn structure_of<'j>(
    value: &'j BorrowedJsonValue<'j>,
    shape: &str,
    otherwise: &str,
) -> Result<JsonFields<'j>, ApiError> {
    match value {
        BorrowedJsonValue::Map(members) => Ok(JsonFields { members }),
        BorrowedJsonValue::List(_) => Err(ApiError::serialization(format!(
            "Unrecognized collection type class {PACKAGE}.{shape}"
        ))),
        _ => Err(ApiError::serialization(otherwise)),
    }
}

/// The error for a JSON value that is not of the expected scalar type. `class` is the type's name in AWS's message.
fn mismatch(value: &BorrowedJsonValue<'_>, class: &str) -> ApiError {
    let token = match value {
        BorrowedJsonValue::Null => "NULL_VALUE",
        BorrowedJsonValue::Bool(true) => "TRUE_VALUE",
        BorrowedJsonValue::Bool(false) => "FALSE_VALUE",
        BorrowedJsonValue::Integer(_) => "NUMBER_VALUE",
        BorrowedJsonValue::Decimal(_) => "DECIMAL_VALUE",
        BorrowedJsonValue::Text(_) => "STRING_VALUE",
        BorrowedJsonValue::List(_) => {
            return ApiError::serialization(format!(
                "Unrecognized collection type class java.lang.{class}"
            ));
        }
        BorrowedJsonValue::Map(_) => return ApiError::serialization(UNEXPECTED_MAP),
    };
    ApiError::serialization(format!("{token} cannot be converted to {class}"))
}
