//! The rights that each operation needs. Requests are read with the handlers' own types, so both see the same tables and keys.
//!
//! Source: "Using IAM policy conditions for fine-grained access control" in the DynamoDB developer guide.

mod items;
mod kms;
mod subject;
mod tables;

pub(super) use items::{needs, operation};
pub(super) use kms::with_key_needs;
pub(super) use subject::{Subject, Touched};
