//! The text form of Amazon Ion, as far as items have it. Source: "Amazon Ion Specification", and DynamoDB's "Amazon S3 import
//! formats".
//!
//! The library of Ion's makers has no bound on nesting when it reads, and stops at a file's first mistake.

mod read;
mod write;

pub(crate) use read::Values;
pub(crate) use write::write_line;
