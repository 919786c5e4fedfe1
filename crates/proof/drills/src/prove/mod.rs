//! `quorate prove`: one probe for every service, the evaluation of what it measured, and the table.
//!
//! Owns the scenarios (the report's rows), their guarantees, and the steps of a fault trial. Must not know how a resource is made
//! or broken.

mod html;
mod probe;
mod promise;
mod report;
mod row;
mod trial;
mod verify;

pub use probe::Part;
pub use promise::{Loses, Promise, Writes};
pub use report::{COLUMNS, Measured, Proof, RowReport, RowVerdict};
pub use row::Row;
pub use trial::Trial;
