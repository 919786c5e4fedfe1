//! The constraints of AWS's API model on request parameters: types, lengths and enum values.
//!
//! A handler first reads its whole request through [`Fields`], where a wrong type is a `SerializationException`. It then checks
//! each parameter with [`Violations`], which gives one `ValidationException` for all violated constraints. Semantic validation
//! comes last.

mod body;
mod checked;
mod fields;
mod json;
mod place;
mod table_name;
mod violations;

pub(crate) use body::Body;
pub(crate) use checked::{below_table, check, required};
pub(crate) use fields::Fields;
pub(crate) use json::Json;
pub(crate) use place::Place;
pub(crate) use table_name::{check_table_name, is_table_name, required_table_name, table_of};
pub(crate) use violations::Violations;

#[cfg(test)]
mod tests;
