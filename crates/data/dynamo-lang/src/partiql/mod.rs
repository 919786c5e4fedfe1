//! PartiQL statements over the same conditions, updates and projections that expressions have.
//!
//! Owns the grammar of statements, their literals, and which keys a WHERE clause names. Must not know tables' schemas
//! beyond the names of key attributes, nor how a statement is run.

mod assignment;
mod cursor;
mod key_plan;
mod lexer;
mod literal;
mod select_parser;
mod statement_parser;
mod where_parser;

#[cfg(test)]
mod tests;

pub use key_plan::{
    KeyAccessPlan, SingleItemKeyOperators, SingleItemTarget, named_item, plan_keys,
};
pub use lexer::with_table_prefix;
pub use select_parser::{SelectStatement, SelectedColumn};
pub use statement_parser::{
    DeleteStatement, InsertStatement, PartiqlStatement, ReturningClause, STATEMENT_CHARS_MAX,
    UpdateStatement,
};
