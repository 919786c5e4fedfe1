//! Tables of the parameters that requests have: one table for each kind of resource, one row for each parameter.
//!
//! A row gives a parameter one of three fates: acted on, recorded, refused. For a plain parameter, the table also does the work:
//! it parses, checks, sets, inherits, holds back and shows the value. Must not know what any parameter does.

mod field;
mod row;
mod table;
#[cfg(test)]
mod tests;

pub use field::{Field, Holder, Others};
pub use row::{
    Fate, Row, acted, any, checked, flag, list, moot, number, only, recorded, refused, text, words,
};
pub use table::{Listed, Request, Table};
