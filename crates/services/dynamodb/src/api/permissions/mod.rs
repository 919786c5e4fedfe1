//! The permissions that each operation needs. Requests are read with the handlers' own types, so both see the same tables and
//! keys.
//!
//! Source: "Using IAM policy conditions for fine-grained access control" in the DynamoDB developer guide.

mod items;
mod kms;
mod resource;
mod table_access;
mod tables;

pub(super) use items::needs;
pub use resource::complete;
pub(super) use table_access::{IamConditionInputs, IamTableAccess};
