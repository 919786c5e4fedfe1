//! Splits the SQL of PostgreSQL, MySQL and MariaDB into tokens, in one pass and without allocation.
//!
//! Pure. Must not know who asks. Any bytes are accepted, since the server validates the syntax: an unterminated token takes the rest.
//!
//! Invariant: the tokens, joined, are the input. Valid UTF-8 is split only between characters.

mod tokens;

pub use tokens::{Dialect, SqlTokenIterator, Token, TokenKind};
