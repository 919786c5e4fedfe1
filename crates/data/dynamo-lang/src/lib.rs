//! DynamoDB's language: attribute values, numbers, keys, expressions, PartiQL.
//!
//! Owns what a value is, how values compare, how large they are, and what an expression means. Pure: must not know of
//! storage, of the network, or of a clock.

mod encoded_item;
mod error;
mod expression;
pub mod json;
pub mod key_codec;
mod key_schema;
pub mod legacy;
mod number;
pub mod partiql;
mod path;
mod size;
mod value;

pub use encoded_item::{EncodedItem, ItemDecodeError};
pub use error::ValidationError;
pub use expression::{
    Condition, ConditionParameterKind, EXPRESSION_BYTES_MAX, KeyCondition, ParsedUpdate,
    Placeholders, Projection, SortKeyCondition, UpdateExpressionResult, check_scalar_keys,
};
pub use key_schema::{EncodedKey, HASH_KEY_BYTES_MAX, KeySchema, RANGE_KEY_BYTES_MAX};
pub use number::{Number, NumberError};
pub use path::{DocumentPath, PathStep, check_name};
pub use size::{ITEM_BYTES_MAX, item_bytes, value_bytes};
pub use value::{AttributeValue, Item, ScalarType};
