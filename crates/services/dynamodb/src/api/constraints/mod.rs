//! The constraints of AWS's API model on request parameters: types, lengths and enum values.
//!
//! A handler first reads its whole request through [`JsonFields`], where a wrong type is a `SerializationException`. It then checks
//! each parameter with [`ConstraintViolations`], which gives one `ValidationException` for all violated constraints. Semantic validation
//! comes last.

mod borrowed_json;
mod fail_fast_validators;
mod json_body;
mod json_field_reader;
mod parameter_path;
mod table_name;
mod violations;

pub(crate) use borrowed_json::BorrowedJsonValue;
pub(crate) use fail_fast_validators::{check, required, split_subresource_arn};
pub(crate) use json_body::JsonRequestBody;
pub(crate) use json_field_reader::JsonFields;
pub(crate) use parameter_path::ParameterPath;
pub(crate) use table_name::{check_table_name, is_table_name, required_table_name, table_of};
pub(crate) use violations::ConstraintViolations;

#[cfg(test)]
mod tests;
