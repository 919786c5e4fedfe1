//! The constraints of AWS's API model on request parameters: types, lengths and enum values.
//!
//! A handler first reads its whole request through [`JsonFields`], where a wrong type is a `SerializationException`. It then checks
//! each parameter with [`ConstraintViolations`], which gives one `ValidationException` for all violated constraints. Semantic validation
//! comes last.

mod body;
mod fields;
mod json;
mod parameter_path;
mod table_name;
mod validated_params;
mod violations;

pub(crate) use body::JsonRequestBody;
pub(crate) use fields::JsonFields;
pub(crate) use json::BorrowedJsonValue;
pub(crate) use parameter_path::ParameterPath;
pub(crate) use table_name::{check_table_name, is_table_name, required_table_name, table_of};
pub(crate) use validated_params::{check, required, split_subresource_arn};
pub(crate) use violations::ConstraintViolations;

#[cfg(test)]
mod tests;
