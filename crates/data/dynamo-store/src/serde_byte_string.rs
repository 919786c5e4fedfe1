//! A byte string that serde encodes as one block instead of byte by byte.

use std::fmt;

use serde::de::{Error, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A byte string.
#[derive(Clone, PartialEq, Eq, Hash, Default)]
pub(crate) struct SerdeByteString(pub(crate) Vec<u8>);

impl fmt::Debug for SerdeByteString {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

impl Serialize for SerdeByteString {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_bytes(&self.0)
    }
}

impl<'de> Deserialize<'de> for SerdeByteString {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<SerdeByteString, D::Error> {
        struct BytesVisitor;
        impl Visitor<'_> for BytesVisitor {
            type Value = SerdeByteString;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("bytes")
            }
            fn visit_bytes<E: Error>(self, bytes: &[u8]) -> Result<SerdeByteString, E> {
                Ok(SerdeByteString(bytes.to_vec()))
            }
        }
        from.deserialize_bytes(BytesVisitor)
    }
}
