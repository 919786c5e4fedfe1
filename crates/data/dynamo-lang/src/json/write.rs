//! Serializes DynamoDB attribute values and items with serde.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Serialize;
use serde::ser::{SerializeMap, SerializeSeq, Serializer};

use super::{AttributeValueAsJson, ItemAsJson, WireAttributeValue, WireItem};
use crate::number::Number;
use crate::value::AttributeValue;

impl Serialize for WireAttributeValue {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        AttributeValueAsJson(&self.0).serialize(to)
    }
}

impl Serialize for WireItem {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        ItemAsJson(&self.0).serialize(to)
    }
}

impl Serialize for ItemAsJson<'_> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let mut map = to.serialize_map(Some(self.0.len()))?;
        for (name, value) in self.0 {
            map.serialize_entry(name, &AttributeValueAsJson(value))?;
        }
        map.end()
    }
}

impl Serialize for AttributeValueAsJson<'_> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let mut map = to.serialize_map(Some(1))?;
        let tag = self.0.type_name();
        match self.0 {
            AttributeValue::S(text) => map.serialize_entry(tag, text)?,
            AttributeValue::N(number) => map.serialize_entry(tag, &NumberAsText(number))?,
            AttributeValue::B(bytes) => map.serialize_entry(tag, &BytesAsBase64(bytes))?,
            AttributeValue::SS(set) => map.serialize_entry(tag, set)?,
            AttributeValue::NS(set) => {
                map.serialize_entry(tag, &IteratorAsArray(set.iter().map(NumberAsText)))?
            }
            AttributeValue::BS(set) => {
                map.serialize_entry(tag, &IteratorAsArray(set.iter().map(|b| BytesAsBase64(b))))?;
            }
            AttributeValue::Bool(truth) => map.serialize_entry(tag, truth)?,
            AttributeValue::Null => map.serialize_entry(tag, &true)?,
            AttributeValue::L(list) => {
                map.serialize_entry(tag, &IteratorAsArray(list.iter().map(AttributeValueAsJson)))?
            }
            AttributeValue::M(fields) => map.serialize_entry(tag, &ItemAsJson(fields))?,
        }
        map.end()
    }
}

/// A number as its decimal text.
struct NumberAsText<'a>(&'a Number);

impl Serialize for NumberAsText<'_> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.collect_str(self.0)
    }
}

struct BytesAsBase64<'a>(&'a [u8]);

impl Serialize for BytesAsBase64<'_> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(&STANDARD.encode(self.0))
    }
}

/// Serializes an iterator's elements as a JSON array.
struct IteratorAsArray<I>(I);

impl<I: Iterator<Item: Serialize> + ExactSizeIterator + Clone> Serialize for IteratorAsArray<I> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let mut sequence = to.serialize_seq(Some(self.0.len()))?;
        for element in self.0.clone() {
            sequence.serialize_element(&element)?;
        }
        sequence.end()
    }
}
