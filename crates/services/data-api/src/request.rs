//! Parses the request parameters of the Data API.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde::de::{Error, IgnoredAny};
use serde::{Deserialize, Deserializer};

use crate::error::DataApiError;

const BYTES_MAX: usize = 4 << 20;
const SQL_CHARS_MAX: usize = 65_536;

/// The union of the request parameters of the Data API's five operations.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct DataApiRequest {
    pub(crate) resource_arn: String,
    pub(crate) secret_arn: String,
    /// The database user with which the console logs in when there is no secret.
    pub(crate) username: String,
    pub(crate) password: String,
    pub(crate) sql: String,
    pub(crate) database: String,
    schema: String,
    pub(crate) parameters: Vec<SqlParameter>,
    pub(crate) parameter_sets: Vec<Vec<SqlParameter>>,
    pub(crate) transaction_id: String,
    pub(crate) include_result_metadata: bool,
    pub(crate) continue_after_timeout: bool,
    pub(crate) format_records_as: Option<RecordsFormat>,
    pub(crate) result_set_options: ResultSetOptions,
}

#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub(crate) enum RecordsFormat {
    None,
    Json,
}

#[derive(Default, Clone, Copy, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ResultSetOptions {
    pub(crate) decimal_return_type: Option<NumberReturnType>,
    pub(crate) long_return_type: Option<NumberReturnType>,
}

#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
pub(crate) enum NumberReturnType {
    #[serde(rename = "STRING")]
    Text,
    #[serde(rename = "LONG", alias = "DOUBLE_OR_LONG")]
    Number,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct SqlParameter {
    pub(crate) name: String,
    pub(crate) value: ParameterValue,
    pub(crate) type_hint: Option<TypeHint>,
}

/// A parameter's value. As at AWS, it cannot be an array.
#[derive(Debug, Deserialize)]
pub(crate) enum ParameterValue {
    #[serde(rename = "isNull")]
    Null(IgnoredAny),
    #[serde(rename = "booleanValue")]
    Boolean(bool),
    #[serde(rename = "longValue")]
    Long(i64),
    #[serde(rename = "doubleValue", deserialize_with = "double")]
    Double(f64),
    #[serde(rename = "stringValue")]
    Text(String),
    #[serde(rename = "blobValue", deserialize_with = "blob")]
    Blob(Vec<u8>),
}

#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub(crate) enum TypeHint {
    Date,
    Decimal,
    Json,
    Time,
    Timestamp,
    Uuid,
}

/// Deserializes a double. `NaN` and `Infinity` come as strings. The JSON library's own parser may round the last digit wrongly.
fn double<'de, D: Deserializer<'de>>(from: D) -> Result<f64, D::Error> {
    let raw = <&serde_json::value::RawValue>::deserialize(from)?;
    raw.get().trim_matches('"').parse().map_err(Error::custom)
}

fn blob<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<u8>, D::Error> {
    BASE64_STANDARD
        .decode(String::deserialize(from)?)
        .map_err(Error::custom)
}

impl DataApiRequest {
    pub(crate) fn read(body: &[u8], needs_secret: bool) -> Result<DataApiRequest, DataApiError> {
        if body.len() > BYTES_MAX {
            return Err(DataApiError::BadRequest(format!(
                "A request has at most {BYTES_MAX} bytes."
            )));
        }
        let request: DataApiRequest = serde_json::from_slice(body).map_err(|error| {
            DataApiError::BadRequest(format!(
                "The request cannot be read: {:.300}",
                error.to_string()
            ))
        })?;
        let why =
            if request.resource_arn.is_empty() || (needs_secret && request.secret_arn.is_empty()) {
                "resourceArn and secretArn are required."
            } else if !request.schema.is_empty() {
                "The schema parameter isn't supported"
            } else if request.sql.chars().count() > SQL_CHARS_MAX {
                "sql has at most 65,536 characters."
            } else if request.database.chars().count() > 64 {
                "database has at most 64 characters."
            } else if request.sql.contains('\0') || request.database.contains('\0') {
                "sql and database cannot hold the character NUL."
            } else {
                return Ok(request);
            };
        Err(DataApiError::Invalid(why.to_owned()))
    }
}
