//! The types of parameters, and results from PostgreSQL's binary format, which is the only one that the driver asks for.

use std::error::Error;
use std::net::IpAddr;

use bytes::{Buf, BytesMut};
use jiff::SignedDuration;
use jiff::civil::{DateTime, date};
use postgres_protocol::types::{Range, RangeBound, range_from_sql};
use tokio_postgres::types::{Format, FromSql, IsNull, Kind, ToSql, Type, to_sql_checked};

use crate::error::DataApiError;
use crate::request::{ParameterValue, SqlParameter, TypeHint};
use crate::statement_result::{ColumnMetadata, JdbcType, ResultValue};

type CodecResult<T> = Result<T, Box<dyn Error + Send + Sync>>;

const DAY_MICROS: i64 = 86_400_000_000;

/// A parameter's PostgreSQL type. As at AWS, a string without a hint is text, and needs a cast to become anything else.
pub(super) fn type_of(parameter: &SqlParameter) -> Type {
    match (&parameter.value, parameter.type_hint) {
        (ParameterValue::Boolean(_), _) => Type::BOOL,
        (ParameterValue::Long(_), _) => Type::INT8,
        (ParameterValue::Double(_), _) => Type::FLOAT8,
        (ParameterValue::Blob(_), _) => Type::BYTEA,
        (ParameterValue::Null(_), None) => Type::UNKNOWN,
        (ParameterValue::Text(_), None) => Type::TEXT,
        (_, Some(TypeHint::Date)) => Type::DATE,
        (_, Some(TypeHint::Decimal)) => Type::NUMERIC,
        (_, Some(TypeHint::Json)) => Type::JSONB,
        (_, Some(TypeHint::Time)) => Type::TIME,
        (_, Some(TypeHint::Timestamp)) => Type::TIMESTAMP,
        (_, Some(TypeHint::Uuid)) => Type::UUID,
    }
}

impl ToSql for ParameterValue {
    fn to_sql(&self, of: &Type, out: &mut BytesMut) -> CodecResult<IsNull> {
        match self {
            ParameterValue::Null(_) => Ok(IsNull::Yes),
            ParameterValue::Boolean(flag) => flag.to_sql(of, out),
            ParameterValue::Long(long) => long.to_sql(of, out),
            ParameterValue::Double(double) => double.to_sql(of, out),
            ParameterValue::Text(text) => text.to_sql(of, out),
            ParameterValue::Blob(bytes) => bytes.to_sql(of, out),
        }
    }

    fn accepts(_: &Type) -> bool {
        true
    }

    fn encode_format(&self, _: &Type) -> Format {
        if matches!(self, ParameterValue::Text(_)) {
            Format::Text
        } else {
            Format::Binary
        }
    }

    to_sql_checked!();
}

pub(super) fn column(column: &tokio_postgres::Column) -> Result<ColumnMetadata, DataApiError> {
    let name = column.name();
    let of = column.type_();
    Ok(ColumnMetadata {
        name: name.to_owned(),
        label: name.to_owned(),
        type_name: of.name().to_owned(),
        jdbc: jdbc(of).ok_or_else(|| DataApiError::unsupported_type(of.name()))?,
        is_array: matches!(of.kind(), Kind::Array(_)),
    })
}

fn jdbc(of: &Type) -> Option<JdbcType> {
    Some(match (of.kind(), of.name()) {
        (Kind::Array(inner) | Kind::Domain(inner), _) => return jdbc(inner),
        (Kind::Range(inner), _) => return jdbc(inner).and(Some(JdbcType::Other)),
        (Kind::Composite(_), _) => return None,
        (Kind::Enum(_), _) | (_, "text" | "varchar" | "name" | "citext") => JdbcType::VarChar,
        (_, "bpchar" | "char") => JdbcType::Char,
        (_, "bool") => JdbcType::Bit,
        (_, "int2") => JdbcType::SmallInt,
        (_, "int4") => JdbcType::Integer,
        (_, "int8" | "oid") => JdbcType::BigInt,
        (_, "float4") => JdbcType::Real,
        (_, "float8") => JdbcType::Double,
        (_, "numeric") => JdbcType::Numeric,
        (_, "bytea") => JdbcType::Binary,
        (_, "date") => JdbcType::Date,
        (_, "time") => JdbcType::Time,
        (_, "timestamp" | "timestamptz") => JdbcType::Timestamp,
        (
            _,
            "cidr" | "inet" | "json" | "jsonb" | "pg_node_tree" | "xml" | "uuid" | "vector"
            | "void",
        ) => JdbcType::Other,
        _ => return None,
    })
}

impl FromSql<'_> for ResultValue {
    fn from_sql(of: &Type, raw: &[u8]) -> CodecResult<ResultValue> {
        Ok(match of.kind() {
            Kind::Array(_) => ResultValue::Array(Vec::from_sql(of, raw)?),
            Kind::Domain(inner) => ResultValue::from_sql(inner, raw)?,
            Kind::Range(inner) => ResultValue::Text(range(inner, raw)?),
            Kind::Enum(_) => ResultValue::Text(text("text", raw)?),
            _ if *of == Type::BYTEA => ResultValue::Blob(raw.to_vec()),
            _ => ResultValue::Text(text(of.name(), raw)?),
        })
    }

    fn from_sql_null(_: &Type) -> CodecResult<ResultValue> {
        Ok(ResultValue::Null)
    }

    fn accepts(_: &Type) -> bool {
        true
    }
}

fn text(of: &str, mut raw: &[u8]) -> CodecResult<String> {
    Ok(match of {
        "bool" => raw.try_get_u8()?.to_string(),
        "int2" => raw.try_get_i16()?.to_string(),
        "int4" => raw.try_get_i32()?.to_string(),
        "int8" => raw.try_get_i64()?.to_string(),
        "oid" => raw.try_get_u32()?.to_string(),
        "float4" => format!("{:?}", raw.try_get_f32()?),
        "float8" => format!("{:?}", raw.try_get_f64()?),
        "numeric" => numeric(raw)?,
        "date" => timestamp(
            i64::from(raw.try_get_i32()?).saturating_mul(DAY_MICROS),
            "%F",
        )?,
        "time" if raw == DAY_MICROS.to_be_bytes() => String::from("24:00:00"),
        "time" => timestamp(raw.try_get_i64()?, "%T%.f")?,
        "timestamp" | "timestamptz" => timestamp(raw.try_get_i64()?, "%F %T%.f")?,
        "uuid" => {
            let digits = format!("{:032x}", raw.try_get_u128()?);
            [0..8, 8..12, 12..16, 16..20, 20..32]
                .map(|part| &digits[part])
                .join("-")
        }
        "inet" | "cidr" => {
            let address = IpAddr::from_sql(&Type::INET, raw)?;
            let bits = raw[1];
            let is_host = of == "inet" && bits == if address.is_ipv4() { 32 } else { 128 };
            if is_host {
                address.to_string()
            } else {
                format!("{address}/{bits}")
            }
        }
        "vector" => {
            let parts = raw
                .as_chunks::<4>()
                .0
                .iter()
                .skip(1)
                .map(|part| f32::from_be_bytes(*part).to_string());
            format!("[{}]", crate::statement_result::joined(parts))
        }
        // Skip the first byte of a binary `jsonb`, which is the format's version.
        "jsonb" => text("json", raw.get(1..).unwrap_or_default())?,
        "char" if raw == [0] => String::new(),
        _ => str::from_utf8(raw)?.to_owned(),
    })
}

/// Formats a range value as PostgreSQL does in UTC.
fn range(of: &Type, raw: &[u8]) -> CodecResult<String> {
    let Range::Nonempty(lower, upper) = range_from_sql(raw)? else {
        return Ok(String::from("empty"));
    };
    let describe = |bound: &RangeBound<Option<&[u8]>>| -> CodecResult<String> {
        let (RangeBound::Inclusive(Some(raw)) | RangeBound::Exclusive(Some(raw))) = bound else {
            return Ok(String::new());
        };
        let ResultValue::Text(value) = ResultValue::from_sql(of, raw)? else {
            return Err("cast this range to text".into());
        };
        if !value.is_empty() && !value.contains([' ', ',', '"', '\\', '(', ')', '[', ']']) {
            return Ok(value);
        }
        let zone = if *of == Type::TIMESTAMPTZ { "+00" } else { "" };
        Ok(format!(
            "\"{}{zone}\"",
            value.replace('\\', "\\\\").replace('"', "\"\"")
        ))
    };
    let open = if matches!(lower, RangeBound::Inclusive(_)) {
        '['
    } else {
        '('
    };
    let close = if matches!(upper, RangeBound::Inclusive(_)) {
        ']'
    } else {
        ')'
    };
    Ok(format!(
        "{open}{},{}{close}",
        describe(&lower)?,
        describe(&upper)?
    ))
}

fn timestamp(micros: i64, format: &str) -> CodecResult<String> {
    const EPOCH: DateTime = date(2000, 1, 1).at(0, 0, 0, 0);
    Ok(match micros {
        i64::MAX => String::from("infinity"),
        i64::MIN => String::from("-infinity"),
        _ => EPOCH
            .checked_add(SignedDuration::from_micros(micros))?
            .strftime(format)
            .to_string(),
    })
}

/// Formats a binary NUMERIC, which consists of groups of four digits. `weight` is the position of the last group before the
/// point.
fn numeric(mut raw: &[u8]) -> CodecResult<String> {
    let _count = raw.try_get_u16()?;
    let weight = i32::from(raw.try_get_i16()?);
    let sign = match raw.try_get_u16()? {
        0 => "",
        0x4000 => "-",
        0xd000 => return Ok(String::from("Infinity")),
        0xf000 => return Ok(String::from("-Infinity")),
        _ => return Ok(String::from("NaN")),
    };
    let scale = usize::from(raw.try_get_u16()?);
    let group = |at: i32| {
        let stored = usize::try_from(at)
            .ok()
            .and_then(|at| raw.as_chunks::<2>().0.get(at));
        format!(
            "{:04}",
            stored.map_or(0, |group| u16::from_be_bytes(*group))
        )
    };
    let whole: String = (0..=weight).map(group).collect();
    let fraction: String = (weight + 1..).take(scale.div_ceil(4)).map(group).collect();
    let point = if scale == 0 { "" } else { "." };
    Ok(format!(
        "{sign}{:0>1}{point}{}",
        whole.trim_start_matches('0'),
        &fraction[..scale]
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The test's input bytes are the output of PostgreSQL's send functions, such as `numeric_send`.
    #[test]
    fn binary_values_become_the_text_that_postgresql_prints() {
        #[rustfmt::skip]
        let cases = [
            (Type::INT8, "8000000000000000", "-9223372036854775808"),
            (Type::FLOAT4, "3dcccccd", "0.1"),
            (Type::NUMERIC, "0000 0000 0000 0003", "0.000"),
            (Type::NUMERIC, "0001 0001 0000 0000 0001", "10000"),
            (Type::NUMERIC, "0003 0001 4000 0003 0001 0929 1a7c", "-12345.678"),
            (Type::NUMERIC, "0001 fffe 0000 0005 03e8", "0.00001"),
            (Type::NUMERIC, "0000 0000 c000 0000", "NaN"),
            (Type::NUMERIC, "0000 0000 f000 0020", "-Infinity"),
            (Type::DATE, "0000003b", "2000-02-29"),
            (Type::DATE, "80000000", "-infinity"),
            (Type::TIME, "00000000000003e8", "00:00:00.001"),
            (Type::TIME, "000000141dd76000", "24:00:00"),
            (Type::TIMESTAMP, "ffffffffffffffff", "1999-12-31 23:59:59.999999"),
            (Type::TIMESTAMP, "7fffffffffffffff", "infinity"),
            (Type::UUID, "00112233445566778899aabbccddeeff", "00112233-4455-6677-8899-aabbccddeeff"),
            (Type::INET, "02 20 00 04 0a000001", "10.0.0.1"),
            (Type::CIDR, "02 20 01 04 0a000001", "10.0.0.1/32"),
            (Type::JSONB, "01 7b7d", "{}"),
            (Type::INT4_RANGE, "01", "empty"),
            (Type::INT4_RANGE, "02 00000004 00000001 00000004 00000005", "[1,5)"),
            (Type::TSTZ_RANGE, "12 00000008 0000000000000000", r#"["2000-01-01 00:00:00+00",)"#),
        ];
        for (of, digits, expected) in cases {
            let raw = hex::decode(digits.replace(' ', "")).unwrap();
            assert!(jdbc(&of).is_some(), "{of}");
            assert_eq!(
                ResultValue::from_sql(&of, &raw).unwrap(),
                ResultValue::Text(expected.into())
            );
        }
    }

    #[test]
    fn types_without_a_decoder_are_refused() {
        for of in [Type::INTERVAL, Type::MONEY, Type::TIMETZ, Type::POINT_ARRAY] {
            assert_eq!(jdbc(&of), None, "{of}");
        }
    }

    #[test]
    fn a_string_is_text_unless_it_has_a_hint() {
        for (hint, expected) in [
            (None, Type::TEXT),
            (Some("DATE"), Type::DATE),
            (Some("DECIMAL"), Type::NUMERIC),
            (Some("JSON"), Type::JSONB),
            (Some("TIME"), Type::TIME),
            (Some("TIMESTAMP"), Type::TIMESTAMP),
            (Some("UUID"), Type::UUID),
        ] {
            let given =
                serde_json::json!({"name": "a", "value": {"stringValue": "1"}, "typeHint": hint});
            let parameter: SqlParameter = serde_json::from_value(given).unwrap();
            assert_eq!(type_of(&parameter), expected);
            assert!(matches!(
                parameter.value.encode_format(&expected),
                Format::Text
            ));
        }
    }
}
