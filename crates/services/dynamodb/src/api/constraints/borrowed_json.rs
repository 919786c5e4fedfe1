//! JSON as a request's body has it: parsed once, texts borrowed from the body where they have no escapes.
//!
//! Bounded in depth by the parser (128 levels) and in size by a number of values, so that a body of sixteen megabytes
//! cannot become gigabytes.

use std::borrow::Cow;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};

use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};

/// Maximum JSON values in one request body. A 16 MB body of items has at most about three million.
const VALUES_MAX: usize = 4_000_000;

/// A JSON value.
#[derive(Debug)]
pub(crate) enum BorrowedJsonValue<'a> {
    /// `null`.
    Null,
    /// `true` or `false`.
    Bool(bool),
    /// A number without a fraction that fits in 64 bits.
    Integer(i64),
    /// Any other number.
    Decimal(f64),
    /// A JSON string.
    Text(Cow<'a, str>),
    /// A JSON array.
    List(Vec<BorrowedJsonValue<'a>>),
    /// A JSON object's fields, in the order of the request body. A repeated name is kept twice, and lookups take the last.
    Map(Vec<JsonMember<'a>>),
}

/// A field of a JSON object.
#[derive(Debug)]
pub(crate) struct JsonMember<'a> {
    pub(super) name: Cow<'a, str>,
    pub(super) value: BorrowedJsonValue<'a>,
    /// Whether the handler has read this field.
    pub(super) is_read: AtomicBool,
}

impl JsonMember<'_> {
    /// The name of a non-null field that the handler never read, at any depth. AWS's field names begin with a capital; other
    /// fields are ignored, as at AWS.
    pub(super) fn unread_field(&self) -> Option<&str> {
        if self.value.is_null() || !self.name.starts_with(|c: char| c.is_ascii_uppercase()) {
            return None;
        }
        if self.is_read.load(Ordering::Relaxed) {
            self.value.unread_field()
        } else {
            Some(&self.name)
        }
    }
}

impl<'a> BorrowedJsonValue<'a> {
    /// Parses a whole body. `None` when it is not JSON, nests too deep, or holds too many values.
    pub(crate) fn parse(bytes: &'a [u8]) -> Option<BorrowedJsonValue<'a>> {
        let left = Cell::new(VALUES_MAX);
        let mut parser = serde_json::Deserializer::from_slice(bytes);
        let value = JsonValueSeed(&left).deserialize(&mut parser).ok()?;
        parser.end().ok()?;
        Some(value)
    }

    /// Whether the value is `null`, which AWS treats as an absent field.
    pub(crate) fn is_null(&self) -> bool {
        matches!(self, BorrowedJsonValue::Null)
    }

    /// An object's fields by name; the last one wins if a name is repeated.
    pub(crate) fn members(&self) -> BTreeMap<&str, &BorrowedJsonValue<'a>> {
        let members = match self {
            BorrowedJsonValue::Map(members) => members.iter(),
            _ => [].iter(),
        };
        members.map(|m| (&*m.name, &m.value)).collect()
    }

    /// The name of a nested field that the handler never read.
    fn unread_field(&self) -> Option<&str> {
        match self {
            BorrowedJsonValue::List(list) => list.iter().find_map(BorrowedJsonValue::unread_field),
            BorrowedJsonValue::Map(members) => members.iter().find_map(JsonMember::unread_field),
            _ => None,
        }
    }
}

/// A serde seed that parses one JSON value. It counts the value against the limit on values in one request body.
#[derive(Clone, Copy)]
struct JsonValueSeed<'c>(&'c Cell<usize>);

impl<'de> DeserializeSeed<'de> for JsonValueSeed<'_> {
    type Value = BorrowedJsonValue<'de>;

    fn deserialize<D: Deserializer<'de>>(
        self,
        parser: D,
    ) -> Result<BorrowedJsonValue<'de>, D::Error> {
        let left = self.0.get();
        if left == 0 {
            return Err(D::Error::custom("too many values"));
        }
        self.0.set(left - 1);
        parser.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for JsonValueSeed<'_> {
    type Value = BorrowedJsonValue<'de>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    fn visit_unit<E>(self) -> Result<BorrowedJsonValue<'de>, E> {
        Ok(BorrowedJsonValue::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<BorrowedJsonValue<'de>, E> {
        Ok(BorrowedJsonValue::Bool(value))
    }

    fn visit_i64<E>(self, value: i64) -> Result<BorrowedJsonValue<'de>, E> {
        Ok(BorrowedJsonValue::Integer(value))
    }

    #[expect(
        clippy::cast_precision_loss,
        reason = "beyond i64 a number is only looked at for its size"
    )]
    fn visit_u64<E>(self, value: u64) -> Result<BorrowedJsonValue<'de>, E> {
        Ok(i64::try_from(value).map_or(
            BorrowedJsonValue::Decimal(value as f64),
            BorrowedJsonValue::Integer,
        ))
    }

    fn visit_f64<E>(self, value: f64) -> Result<BorrowedJsonValue<'de>, E> {
        Ok(BorrowedJsonValue::Decimal(value))
    }

    fn visit_borrowed_str<E>(self, value: &'de str) -> Result<BorrowedJsonValue<'de>, E> {
        Ok(BorrowedJsonValue::Text(Cow::Borrowed(value)))
    }

    fn visit_str<E>(self, value: &str) -> Result<BorrowedJsonValue<'de>, E> {
        Ok(BorrowedJsonValue::Text(Cow::Owned(value.to_owned())))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<BorrowedJsonValue<'de>, A::Error> {
        let mut values = Vec::new();
        while let Some(value) = list.next_element_seed(self)? {
            values.push(value);
        }
        Ok(BorrowedJsonValue::List(values))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<BorrowedJsonValue<'de>, A::Error> {
        let mut members = Vec::new();
        while let Some(name) = map.next_key_seed(JsonFieldNameSeed)? {
            let value = map.next_value_seed(self)?;
            let is_read = AtomicBool::new(false);
            members.push(JsonMember {
                name,
                value,
                is_read,
            });
        }
        Ok(BorrowedJsonValue::Map(members))
    }
}

/// A serde seed that parses the name of a JSON object's field.
struct JsonFieldNameSeed;

impl<'de> DeserializeSeed<'de> for JsonFieldNameSeed {
    type Value = Cow<'de, str>;

    fn deserialize<D: Deserializer<'de>>(self, parser: D) -> Result<Cow<'de, str>, D::Error> {
        parser.deserialize_str(self)
    }
}

impl<'de> Visitor<'de> for JsonFieldNameSeed {
    type Value = Cow<'de, str>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a name")
    }

    fn visit_borrowed_str<E>(self, value: &'de str) -> Result<Cow<'de, str>, E> {
        Ok(Cow::Borrowed(value))
    }

    fn visit_str<E>(self, value: &str) -> Result<Cow<'de, str>, E> {
        Ok(Cow::Owned(value.to_owned()))
    }
}
