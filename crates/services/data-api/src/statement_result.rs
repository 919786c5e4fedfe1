//! The result of a statement, and its form in an answer.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};

use crate::error::DataApiError;
use crate::request::{DataApiRequest, NumberReturnType, RecordsFormat, ResultSetOptions};

const BYTES_MAX: usize = 1 << 20;
const FORMATTED_BYTES_MAX: usize = 10_000_000;
/// The bytes added to a result's size for each row and value, so that the size limit bounds empty ones too.
const OVERHEAD_BYTES: usize = 4;

/// The types of JDBC, with the numbers that `columnMetadata` has for them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum JdbcType {
    Bit = -7,
    TinyInt = -6,
    BigInt = -5,
    Binary = -2,
    Char = 1,
    Numeric = 2,
    Decimal = 3,
    Integer = 4,
    SmallInt = 5,
    Real = 7,
    Double = 8,
    VarChar = 12,
    Date = 91,
    Time = 92,
    Timestamp = 93,
    Other = 1111,
    Array = 2003,
}

pub(crate) struct ColumnMetadata {
    pub(crate) name: String,
    pub(crate) label: String,
    pub(crate) type_name: String,
    /// The column's JDBC type; for an array, that of its elements.
    pub(crate) jdbc: JdbcType,
    pub(crate) is_array: bool,
}

/// One value in the result of a Data API statement. Its column's type decides which field of the response carries it.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum ResultValue {
    Null,
    Text(String),
    Blob(Vec<u8>),
    Array(Vec<ResultValue>),
}

#[derive(Default)]
pub(crate) struct StatementResult {
    pub(crate) columns: Vec<ColumnMetadata>,
    pub(crate) updated: u64,
    pub(crate) generated: Option<u64>,
    rows: Vec<Vec<ResultValue>>,
    bytes: usize,
}

impl ResultValue {
    fn bytes(&self) -> usize {
        OVERHEAD_BYTES
            + match self {
                ResultValue::Null => 0,
                ResultValue::Text(text) => text.len(),
                ResultValue::Blob(bytes) => bytes.len(),
                ResultValue::Array(cells) => cells.iter().map(ResultValue::bytes).sum(),
            }
    }

    /// The name of the response field for this cell's type, and the field's value.
    fn typed(&self, jdbc: JdbcType, numbers: ResultSetOptions) -> (&'static str, Value) {
        let text = match self {
            ResultValue::Null => return ("null", Value::Null),
            ResultValue::Blob(bytes) => return ("blob", BASE64_STANDARD.encode(bytes).into()),
            ResultValue::Array(cells) => {
                // Derive the array's field type from a sample value, since an empty array needs one too. Decimals in an array are
                // always doubles.
                let sample = if jdbc == JdbcType::Numeric {
                    "0.5"
                } else {
                    "0"
                };
                let (kind, _) = ResultValue::Text(sample.into()).typed(jdbc, numbers);
                return (
                    kind,
                    cells
                        .iter()
                        .map(|cell| cell.typed(jdbc, numbers).1)
                        .collect(),
                );
            }
            ResultValue::Text(text) => text,
        };
        let long = || text.parse::<i64>().ok().map(|long| ("long", long.into()));
        let double = || {
            text.parse::<f64>()
                .ok()
                .map(|double| ("double", double_value(double)))
        };
        let typed = match jdbc {
            JdbcType::Bit => Some(("boolean", (text != "0").into())),
            JdbcType::BigInt if numbers.long_return_type == Some(NumberReturnType::Text) => None,
            JdbcType::TinyInt | JdbcType::SmallInt | JdbcType::Integer | JdbcType::BigInt => long(),
            JdbcType::Real | JdbcType::Double => double(),
            JdbcType::Numeric | JdbcType::Decimal
                if numbers.decimal_return_type == Some(NumberReturnType::Number) =>
            {
                long().or_else(double)
            }
            _ => None,
        };
        typed.unwrap_or_else(|| ("string", text.as_str().into()))
    }

    fn field(&self, jdbc: JdbcType, numbers: ResultSetOptions) -> String {
        let (kind, value) = self.typed(jdbc, numbers);
        match self {
            ResultValue::Null => String::from(r#"{"isNull":true}"#),
            ResultValue::Array(_) => format!(r#"{{"arrayValue":{{"{kind}Values":{value}}}}}"#),
            _ => format!(r#"{{"{kind}Value":{value}}}"#),
        }
    }
}

fn double_value(double: f64) -> Value {
    if double.is_finite() {
        return double.into();
    }
    double.to_string().replace("inf", "Infinity").into()
}

/// Answers are written as text: a tree of JSON values would take a hundred times the memory of their records.
pub(crate) fn joined(items: impl Iterator<Item = String>) -> String {
    items.collect::<Vec<_>>().join(",")
}

impl ColumnMetadata {
    fn metadata(&self) -> Value {
        let (own, base) = if self.is_array {
            (JdbcType::Array, self.jdbc as i32)
        } else {
            (self.jdbc, 0)
        };
        json!({ "name": self.name, "label": self.label, "typeName": self.type_name, "type": own as i32, "arrayBaseColumnType": base })
    }
}

impl StatementResult {
    pub(crate) fn push(&mut self, row: Vec<ResultValue>) -> Result<(), DataApiError> {
        let bytes = OVERHEAD_BYTES + row.iter().map(ResultValue::bytes).sum::<usize>();
        self.bytes += bytes;
        self.rows.push(row);
        if self.bytes > BYTES_MAX {
            Err(DataApiError::too_large())
        } else {
            Ok(())
        }
    }

    /// This result as one item of a `BatchExecuteStatement` response.
    pub(crate) fn update_result(&self) -> Value {
        let ids = self.generated.iter().map(|id| json!({ "longValue": id }));
        json!({ "generatedFields": ids.collect::<Value>() })
    }

    /// Formats the statement's result as the JSON body of an `ExecuteStatement` response.
    pub(crate) fn answer(&self, request: &DataApiRequest) -> Result<String, DataApiError> {
        let numbers = request.result_set_options;
        let updated = self.updated;
        let mut members = if self.columns.is_empty() {
            self.update_result()
        } else if request.format_records_as == Some(RecordsFormat::Json) {
            json!({ "formattedRecords": self.formatted(numbers)? })
        } else {
            let records = joined(self.rows.iter().map(|row| {
                let fields = row
                    .iter()
                    .zip(&self.columns)
                    .map(|(cell, column)| cell.field(column.jdbc, numbers));
                format!("[{}]", joined(fields))
            }));
            let columns: Value = self.columns.iter().map(ColumnMetadata::metadata).collect();
            let metadata = if request.include_result_metadata {
                format!(r#","columnMetadata":{columns}"#)
            } else {
                String::new()
            };
            return Ok(format!(
                r#"{{"records":[{records}],"numberOfRecordsUpdated":{updated}{metadata}}}"#
            ));
        };
        members["numberOfRecordsUpdated"] = updated.into();
        Ok(members.to_string())
    }

    fn formatted(&self, numbers: ResultSetOptions) -> Result<String, DataApiError> {
        let rows = joined(self.rows.iter().map(|row| {
            let member = |(cell, column): (&ResultValue, &ColumnMetadata)| {
                format!(
                    "{}:{}",
                    json!(column.label),
                    cell.typed(column.jdbc, numbers).1
                )
            };
            format!("{{{}}}", joined(row.iter().zip(&self.columns).map(member)))
        }));
        if rows.len() > FORMATTED_BYTES_MAX {
            Err(DataApiError::too_large())
        } else {
            Ok(format!("[{rows}]"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(text: &str) -> ResultValue {
        ResultValue::Text(text.into())
    }

    fn answer(jdbc: JdbcType, cell: ResultValue, request: &str) -> Value {
        let mut records = StatementResult::default();
        records.columns.push(ColumnMetadata {
            name: "own".into(),
            label: "a\"b".into(),
            type_name: String::new(),
            jdbc,
            is_array: matches!(cell, ResultValue::Array(_)),
        });
        records.push(vec![cell]).unwrap();
        let answer = records.answer(&serde_json::from_str(request).unwrap());
        serde_json::from_str(&answer.unwrap()).unwrap()
    }

    /// The expected values come from the table of JDBC types in AWS's "Data API operations reference", and from `ResultSetOptions`.
    #[test]
    fn each_type_becomes_the_field_that_aws_documents() {
        let options = r#"{"resultSetOptions":{"decimalReturnType":"DOUBLE_OR_LONG","longReturnType":"STRING"}}"#;
        #[rustfmt::skip]
        let cases = [
            (JdbcType::Integer, ResultValue::Null, "{}", json!({"isNull": true})),
            (JdbcType::Bit, text("0"), "{}", json!({"booleanValue": false})),
            (JdbcType::BigInt, text("9223372036854775807"), "{}", json!({"longValue": i64::MAX})),
            (JdbcType::BigInt, text("9223372036854775808"), "{}", json!({"stringValue": "9223372036854775808"})),
            (JdbcType::BigInt, text("7"), options, json!({"stringValue": "7"})),
            (JdbcType::Double, text("-inf"), "{}", json!({"doubleValue": "-Infinity"})),
            (JdbcType::Decimal, text("1.50"), "{}", json!({"stringValue": "1.50"})),
            (JdbcType::Decimal, text("1.50"), options, json!({"doubleValue": 1.5})),
            (JdbcType::Numeric, text("2"), options, json!({"longValue": 2})),
            (JdbcType::VarChar, text("\"é\n"), "{}", json!({"stringValue": "\"é\n"})),
            (JdbcType::Binary, ResultValue::Blob(vec![0, 255]), "{}", json!({"blobValue": "AP8="})),
            (JdbcType::Integer, ResultValue::Array(vec![text("1")]), "{}", json!({"arrayValue": {"longValues": [1]}})),
            (JdbcType::Bit, ResultValue::Array(Vec::new()), "{}", json!({"arrayValue": {"booleanValues": []}})),
        ];
        for (jdbc, cell, request, field) in cases {
            assert_eq!(answer(jdbc, cell, request)["records"], json!([[field]]));
        }
    }

    #[test]
    fn formatted_records_go_by_label_and_replace_records_and_metadata() {
        let request = r#"{"formatRecordsAs":"JSON","includeResultMetadata":true}"#;
        assert_eq!(
            answer(JdbcType::Integer, text("7"), request),
            json!({"formattedRecords": r#"[{"a\"b":7}]"#, "numberOfRecordsUpdated": 0})
        );
    }

    #[test]
    fn all_rows_together_have_at_most_one_mebibyte() {
        let mut records = StatementResult::default();
        let pushed =
            [1_048_000, 600].map(|bytes| records.push(vec![ResultValue::Blob(vec![0; bytes])]));
        assert_eq!(pushed, [Ok(()), Err(DataApiError::too_large())]);
    }
}
