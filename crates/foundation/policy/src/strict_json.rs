//! A JSON parser that rejects duplicate keys. An ordinary one would silently drop the first of two conditions with the same name.

use std::collections::BTreeSet;
use std::fmt;

use serde::de::{Deserialize, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_json::Value;

pub(crate) fn parse(text: &str) -> serde_json::Result<Value> {
    serde_json::from_str::<UniqueKeyVisitor>(text)?;
    serde_json::from_str(text)
}

struct UniqueKeyVisitor;

impl<'de> Deserialize<'de> for UniqueKeyVisitor {
    fn deserialize<D: Deserializer<'de>>(parser: D) -> Result<UniqueKeyVisitor, D::Error> {
        parser.deserialize_any(UniqueKeyVisitor)
    }
}

impl<'de> Visitor<'de> for UniqueKeyVisitor {
    type Value = UniqueKeyVisitor;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }

    fn visit_bool<E>(self, _: bool) -> Result<UniqueKeyVisitor, E> {
        Ok(UniqueKeyVisitor)
    }

    fn visit_i64<E>(self, _: i64) -> Result<UniqueKeyVisitor, E> {
        Ok(UniqueKeyVisitor)
    }

    fn visit_u64<E>(self, _: u64) -> Result<UniqueKeyVisitor, E> {
        Ok(UniqueKeyVisitor)
    }

    fn visit_f64<E>(self, _: f64) -> Result<UniqueKeyVisitor, E> {
        Ok(UniqueKeyVisitor)
    }

    fn visit_str<E>(self, _: &str) -> Result<UniqueKeyVisitor, E> {
        Ok(UniqueKeyVisitor)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<UniqueKeyVisitor, A::Error> {
        while list.next_element::<UniqueKeyVisitor>()?.is_some() {}
        Ok(UniqueKeyVisitor)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<UniqueKeyVisitor, A::Error> {
        let mut names = BTreeSet::new();
        while let Some((name, UniqueKeyVisitor)) = map.next_entry::<String, UniqueKeyVisitor>()? {
            if let Some(name) = names.replace(name) {
                return Err(A::Error::custom(format!("{name:.64} is given twice")));
            }
        }
        Ok(UniqueKeyVisitor)
    }
}
