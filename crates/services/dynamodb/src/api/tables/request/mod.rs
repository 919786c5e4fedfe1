//! The request parameters of table operations: parsed from the body, then validated against AWS's model.
//!
//! Validation across parameters is in `rules`.

mod index;
mod keys;
mod projection;
mod settings;
mod throughput;

pub(super) use index::{IndexDefinitionRequest, check_index_name};
pub(super) use keys::{
    AttributeDefinitionRequest, KeySchemaElementRequest, check_attributes, check_keys,
    read_attributes, read_keys,
};
pub(super) use projection::ProjectionRequest;
pub(super) use settings::{
    SseSpecificationParam, StreamSpecificationRequest, TagParam, check_billing, read_tags,
};
pub(super) use throughput::ThroughputParams;
