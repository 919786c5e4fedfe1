//! The request parameters of table operations: parsed from the body, then validated against AWS's model.
//!
//! Validation across parameters is in `rules`.

mod index;
mod keys;
mod projection;
mod settings;
mod units;

pub(super) use index::{IndexRequest, check_index_name};
pub(super) use keys::{
    AttributeRequest, KeyRequest, check_attributes, check_keys, read_attributes, read_keys,
};
pub(super) use projection::ProjectionRequest;
pub(super) use settings::{SseRequest, StreamRequest, TagRequest, check_billing, read_tags};
pub(super) use units::Units;
