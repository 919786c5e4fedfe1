//! Converts the Data API's parameters and results from and to MySQL's values. Results get the types that MySQL's JDBC driver gives
//! them.

use jiff::civil::Time;
use mysql_async::Value;
use mysql_async::consts::{ColumnFlags, ColumnType as T};

use crate::error::DataApiError;
use crate::request::ParameterValue;
use crate::statement_result::{ColumnMetadata, JdbcType, ResultValue};

const BINARY_CHARSET: u16 = 63;

/// Converts a parameter to a MySQL value. Type hints are ignored, because the engine converts strings by itself.
pub(super) fn value(given: &ParameterValue, expected: Option<&mysql_async::Column>) -> Value {
    // MySQL expects a DATETIME in `CAST(? AS TIME)`, and would read 01:02:03 as a date.
    if let (ParameterValue::Text(text), Some(T::MYSQL_TYPE_DATETIME)) =
        (given, expected.map(mysql_async::Column::column_type))
        && let Ok(time) = Time::strptime("%H:%M:%S%.f", text)
    {
        return Value::Time(
            false,
            0,
            time.hour() as u8,
            time.minute() as u8,
            time.second() as u8,
            time.subsec_nanosecond() as u32 / 1_000,
        );
    }
    match given {
        ParameterValue::Null(_) => Value::NULL,
        ParameterValue::Boolean(flag) => flag.into(),
        ParameterValue::Long(long) => long.into(),
        ParameterValue::Double(double) => double.into(),
        ParameterValue::Text(text) => text.into(),
        ParameterValue::Blob(bytes) => bytes.into(),
    }
}

pub(super) fn column(column: &mysql_async::Column) -> ColumnMetadata {
    let is_binary = column.character_set() == BINARY_CHARSET;
    let (name, jdbc) = match column.column_type() {
        T::MYSQL_TYPE_TINY | T::MYSQL_TYPE_BIT if column.column_length() == 1 => {
            ("BIT", JdbcType::Bit)
        }
        T::MYSQL_TYPE_TINY => ("TINYINT", JdbcType::TinyInt),
        T::MYSQL_TYPE_SHORT => ("SMALLINT", JdbcType::SmallInt),
        T::MYSQL_TYPE_YEAR => ("YEAR", JdbcType::SmallInt),
        T::MYSQL_TYPE_INT24 => ("MEDIUMINT", JdbcType::Integer),
        T::MYSQL_TYPE_LONG => ("INT", JdbcType::Integer),
        T::MYSQL_TYPE_LONGLONG => ("BIGINT", JdbcType::BigInt),
        T::MYSQL_TYPE_FLOAT => ("FLOAT", JdbcType::Real),
        T::MYSQL_TYPE_DOUBLE => ("DOUBLE", JdbcType::Double),
        T::MYSQL_TYPE_NEWDECIMAL => ("DECIMAL", JdbcType::Decimal),
        T::MYSQL_TYPE_DATE => ("DATE", JdbcType::Date),
        T::MYSQL_TYPE_TIME => ("TIME", JdbcType::Time),
        T::MYSQL_TYPE_DATETIME => ("DATETIME", JdbcType::Timestamp),
        T::MYSQL_TYPE_TIMESTAMP => ("TIMESTAMP", JdbcType::Timestamp),
        T::MYSQL_TYPE_JSON => ("JSON", JdbcType::VarChar),
        T::MYSQL_TYPE_VAR_STRING if is_binary => ("VARBINARY", JdbcType::Binary),
        T::MYSQL_TYPE_STRING if is_binary => ("BINARY", JdbcType::Binary),
        _ if is_binary => ("BLOB", JdbcType::Binary),
        T::MYSQL_TYPE_VAR_STRING => ("VARCHAR", JdbcType::VarChar),
        T::MYSQL_TYPE_STRING => ("CHAR", JdbcType::Char),
        _ => ("TEXT", JdbcType::VarChar),
    };
    let is_unsigned = name.ends_with("INT") && column.flags().contains(ColumnFlags::UNSIGNED_FLAG);
    let own = column.org_name_str();
    let label = column.name_str();
    ColumnMetadata {
        name: if own.is_empty() {
            label.to_string()
        } else {
            own.into_owned()
        },
        label: label.into_owned(),
        type_name: [name, if is_unsigned { " UNSIGNED" } else { "" }].concat(),
        jdbc,
        is_array: false,
    }
}

pub(super) fn cell((value, column): (Value, &ColumnMetadata)) -> Result<ResultValue, DataApiError> {
    Ok(ResultValue::Text(match (value, column.jdbc) {
        (Value::NULL, _) => return Ok(ResultValue::Null),
        (Value::Bytes(bytes), JdbcType::Binary) => return Ok(ResultValue::Blob(bytes)),
        (Value::Bytes(bytes), JdbcType::Bit) if bytes == [0] => String::from("0"),
        (Value::Bytes(bytes), _) => String::from_utf8(bytes).map_err(|_| {
            DataApiError::Unsupported(format!("The column {} is not in UTF-8.", column.label))
        })?,
        (Value::Int(long), _) => long.to_string(),
        (Value::UInt(long), _) => long.to_string(),
        (Value::Float(float), _) => format!("{float:?}"),
        (Value::Double(double), _) => format!("{double:?}"),
        (Value::Date(year, month, day, ..), JdbcType::Date) => {
            format!("{year:04}-{month:02}-{day:02}")
        }
        (Value::Date(year, month, day, hours, minutes, seconds, micros), _) => {
            format!(
                "{year:04}-{month:02}-{day:02} {}",
                time(hours.into(), minutes, seconds, micros)
            )
        }
        (Value::Time(is_negative, days, hours, minutes, seconds, micros), _) => {
            let sign = if is_negative { "-" } else { "" };
            format!(
                "{sign}{}",
                time(days * 24 + u32::from(hours), minutes, seconds, micros)
            )
        }
    }))
}

fn time(hours: u32, minutes: u8, seconds: u8, micros: u32) -> String {
    let fraction = format!(".{micros:06}");
    format!(
        "{hours:02}:{minutes:02}:{seconds:02}{}",
        fraction.trim_end_matches(['0', '.'])
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_get_the_types_and_texts_of_jdbc() {
        #[rustfmt::skip]
        let cases = [
            (T::MYSQL_TYPE_TINY, 1, Value::Int(1), JdbcType::Bit, "1"),
            (T::MYSQL_TYPE_TINY, 4, Value::Int(1), JdbcType::TinyInt, "1"),
            (T::MYSQL_TYPE_BIT, 1, Value::Bytes(vec![0]), JdbcType::Bit, "0"),
            (T::MYSQL_TYPE_LONGLONG, 20, Value::UInt(u64::MAX), JdbcType::BigInt, "18446744073709551615"),
            (T::MYSQL_TYPE_FLOAT, 12, Value::Float(0.1), JdbcType::Real, "0.1"),
            (T::MYSQL_TYPE_NEWDECIMAL, 5, "1.50".into(), JdbcType::Decimal, "1.50"),
            (T::MYSQL_TYPE_JSON, 0, "{}".into(), JdbcType::VarChar, "{}"),
            (T::MYSQL_TYPE_DATE, 10, Value::Date(2024, 2, 9, 0, 0, 0, 0), JdbcType::Date, "2024-02-09"),
            (T::MYSQL_TYPE_DATETIME, 26, Value::Date(2024, 2, 9, 1, 2, 3, 45_000), JdbcType::Timestamp, "2024-02-09 01:02:03.045"),
            (T::MYSQL_TYPE_TIME, 10, Value::Time(true, 34, 22, 59, 50, 0), JdbcType::Time, "-838:59:50"),
        ];
        for (of, length, value, jdbc, text) in cases {
            let described = mysql_async::Column::new(of)
                .with_column_length(length)
                .with_character_set(63);
            let column = column(&described);
            assert_eq!(column.jdbc, jdbc, "{of:?}");
            assert_eq!(cell((value, &column)), Ok(ResultValue::Text(text.into())));
        }
    }

    #[test]
    fn the_character_set_distinguishes_a_blob_from_a_text() {
        for (set, expected) in [
            (63, ResultValue::Blob(b"a".to_vec())),
            (255, ResultValue::Text("a".into())),
        ] {
            let described = mysql_async::Column::new(T::MYSQL_TYPE_BLOB).with_character_set(set);
            assert_eq!(cell(("a".into(), &column(&described))), Ok(expected));
        }
    }
}
