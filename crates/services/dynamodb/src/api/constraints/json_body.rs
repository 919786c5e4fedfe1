//! A request's body.

use bytes::Bytes;

use crate::api::constraints::borrowed_json::BorrowedJsonValue;
use crate::api::constraints::json_field_reader::JsonFields;
use crate::api::error::ApiError;

/// A parsed body: a JSON object.
#[derive(Debug)]
pub(crate) struct JsonRequestBody<'a>(BorrowedJsonValue<'a>);

impl<'a> JsonRequestBody<'a> {
    /// Parses the body.
    ///
    /// # Errors
    /// `SerializationException` without a message, as AWS answers a body that is not JSON.
    pub(crate) fn parse(bytes: &'a Bytes) -> Result<JsonRequestBody<'a>, ApiError> {
        let root = BorrowedJsonValue::parse(bytes).ok_or_else(|| ApiError::serialization(""))?;
        match root {
            BorrowedJsonValue::Map(_) => Ok(JsonRequestBody(root)),
            _ => Err(ApiError::serialization("")),
        }
    }

    /// The body's top-level fields.
    pub(crate) fn fields(&self) -> JsonFields<'_> {
        match &self.0 {
            BorrowedJsonValue::Map(members) => JsonFields::of(members),
            _ => JsonFields::default(),
        }
    }
}
