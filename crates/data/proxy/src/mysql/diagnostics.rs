//! A statement's row count and warnings, kept for a client whose connection has gone to another.

use bytes::BytesMut;

use super::command::Command;
use super::packet::com;
use crate::config::Protocol;
use crate::failure::{Failure, Result};
use crate::lexer::{END, Lexer, LoneCall};

#[derive(Default)]
pub(super) struct Diagnostics {
    /// The value of `ROW_COUNT()`.
    pub(super) row_count: i64,
    /// The packets of the response to `SHOW WARNINGS`; empty if there are no warnings.
    pub(super) warnings: Vec<BytesMut>,
}

/// How a command that reads the diagnostics of an earlier connection is answered.
pub(super) enum Answer<'a> {
    /// The server is sent this query instead.
    Query(Vec<u8>),
    Packets(&'a [BytesMut]),
}

impl Diagnostics {
    /// None if any connection answers the command rightly.
    pub(super) fn answer(&self, command: &Command) -> Result<Option<Answer<'_>>> {
        let sql: &[u8] = if command.code == com::QUERY {
            &command.argument
        } else {
            b""
        };
        if command.effects.reads_counts {
            let call = LoneCall::of("row_count", sql, Protocol::Mysql).ok_or(
                Failure::Unsupported("ROW_COUNT() or FOUND_ROWS() of an earlier transaction"),
            )?;
            return Ok(Some(Answer::Query(
                call.replaced(&format!("CAST({} AS SIGNED)", self.row_count)),
            )));
        }
        if !command.effects.reads_warnings || self.warnings.is_empty() {
            return Ok(None);
        }
        let mut lexer = Lexer::new(sql, Protocol::Mysql);
        if lexer.eat("show") && lexer.eat("warnings") && lexer.all(|token| token == END) {
            return Ok(Some(Answer::Packets(&self.warnings)));
        }
        Err(Failure::Unsupported(
            "reading an earlier transaction's warnings, except by a plain SHOW WARNINGS",
        ))
    }
}
