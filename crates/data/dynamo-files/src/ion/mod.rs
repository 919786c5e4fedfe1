//! The text form of Amazon Ion, as far as items have it. Source: "Amazon Ion Specification", and DynamoDB's "Amazon S3 import
//! formats".
//!
//! Amazon's Ion library is not used: it has no nesting limit when it reads, and stops at a file's first error.

mod read;
mod write;

pub(crate) use read::IonItemParser;
pub(crate) use write::write_line;
