//! Smithy's RPC v2 CBOR in terms of JSON, in which a timestamp is a number of seconds.

use ciborium::Value as Cbor;
use serde_json::{Map, Value, json};

const DEPTH_MAX: usize = 32;
/// Maximum size of a CBOR request, as in CloudWatch. One input byte can decode to 32 bytes in memory.
const BYTES_MAX: usize = 1 << 20;
const TIMESTAMP_TAG: u64 = 1;

/// Reads the parameters of a request. An empty body has none.
///
/// # Errors
/// The reason why the bytes are no such map.
pub fn decode(bytes: &[u8]) -> Result<Map<String, Value>, String> {
    if bytes.is_empty() {
        return Ok(Map::new());
    }
    if bytes.len() > BYTES_MAX {
        return Err(format!("it has more than {BYTES_MAX} bytes"));
    }
    let read = ciborium::de::from_reader_with_recursion_limit(bytes, DEPTH_MAX);
    match to_json(read.map_err(|error| format!("it is not valid CBOR ({error})"))?) {
        Some(Value::Object(members)) => Ok(members),
        _ => Err(String::from("it is not a map of texts, numbers and lists")),
    }
}

fn to_json(value: Cbor) -> Option<Value> {
    Some(match value {
        Cbor::Null => Value::Null,
        Cbor::Bool(flag) => json!(flag),
        Cbor::Text(text) => json!(text),
        Cbor::Integer(number) => json!(i64::try_from(number).ok()?),
        Cbor::Float(number) => Value::Number(serde_json::Number::from_f64(number)?),
        Cbor::Tag(TIMESTAMP_TAG, seconds) => to_json(*seconds)?,
        Cbor::Array(items) => items.into_iter().map(to_json).collect::<Option<_>>()?,
        Cbor::Map(members) => {
            let member =
                |(name, value): (Cbor, Cbor)| Some((name.into_text().ok()?, to_json(value)?));
            Value::Object(members.into_iter().map(member).collect::<Option<_>>()?)
        }
        _ => return None,
    })
}

/// Encodes a response as CBOR. Numbers whose field names end in `Timestamp` or `Timestamps`, or begin with `Aligned`, are tagged
/// as timestamps.
#[must_use]
pub fn encode(value: &Value) -> Vec<u8> {
    let mut bytes = Vec::new();
    write(&mut bytes, "", value);
    bytes
}

/// Writes a value as CBOR, with hand-written maps and lists of indefinite length. The library would shorten nested floats to half
/// precision, which Smithy's clients need not read.
fn write(out: &mut Vec<u8>, name: &str, value: &Value) {
    const LIST: u8 = 0x9f;
    const MAP: u8 = 0xbf;
    const TIMESTAMP: u8 = 0xc1;
    const DOUBLE: u8 = 0xfb;
    const END: u8 = 0xff;
    if value.is_number()
        && (name.trim_end_matches('s').ends_with("Timestamp") || name.starts_with("Aligned"))
    {
        out.push(TIMESTAMP);
    }
    match value {
        Value::Array(items) => {
            out.push(LIST);
            items.iter().for_each(|item| write(out, name, item));
            out.push(END);
        }
        Value::Object(members) => {
            out.push(MAP);
            for (name, member) in members {
                write(out, "", &json!(name));
                write(out, name, member);
            }
            out.push(END);
        }
        Value::Number(number) if number.is_f64() => {
            out.push(DOUBLE);
            out.extend(number.as_f64().into_iter().flat_map(f64::to_be_bytes));
        }
        scalar => ciborium::into_writer(scalar, out).expect("writing to memory does not fail"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_come_back_and_timestamps_are_tagged_doubles() {
        let value = json!({ "List": [1, -2, 0.5, "é", true, {}], "Timestamp": 1.0 });
        assert_eq!(Value::Object(decode(&encode(&value)).unwrap()), value);
        assert!(encode(&value).ends_with(b"Timestamp\xc1\xfb\x3f\xf0\0\0\0\0\0\0\xff"));
    }

    #[test]
    fn other_bytes_are_refused() {
        let huge_list = [0x9b, 0x7f, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff];
        for bytes in [
            &b"\x01"[..],
            b"\xa1\x01\x01",
            b"\xa1",
            &huge_list,
            &[0x81; 100_000],
            &[0xc1; 100_000],
        ] {
            assert!(decode(bytes).is_err());
        }
    }
}
