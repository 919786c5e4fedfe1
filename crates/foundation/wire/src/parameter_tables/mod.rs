//! Tables of the parameters that requests have: one table for each kind of resource, one row for each parameter.
//!
//! A row says whether its parameter is acted on, only stored, or refused. Unless a handler parses the parameter, the table also
//! parses, validates, sets, inherits, defers and returns its value. Must not know what any parameter does.

mod definition;
mod record_field_mapping;
mod table_driven_parser;
#[cfg(test)]
mod tests;

pub use definition::{
    ParameterSupport, RequestParameterSpec, accepted_and_ignored, acted, any, checked, flag, list,
    number, only, recorded, refused, text, words,
};
pub use record_field_mapping::{
    ParameterBackedRecord, ParameterBackedRecordField, UnmappedParameters,
};
pub use table_driven_parser::{
    QueryActionParams, RequestParameterSupportRow, RequestParameterTable,
};
