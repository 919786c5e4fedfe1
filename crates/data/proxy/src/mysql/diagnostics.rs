//! A statement's row count and warnings, kept for a client whose connection has gone to another.

use bytes::BytesMut;

use super::command_execution::MysqlClientCommand;
use super::packet::com;
use crate::config::WireProtocol;
use crate::lexer::{END, Lexer, SingleFunctionQuery};
use crate::session_error::{Result, SessionError};

#[derive(Default)]
pub(super) struct StatementDiagnostics {
    /// The value of `ROW_COUNT()`.
    pub(super) row_count: i64,
    /// The packets of the response to `SHOW WARNINGS`; empty if there are no warnings.
    pub(super) warnings: Vec<BytesMut>,
}

/// How a command that reads the diagnostics of an earlier connection is answered.
pub(super) enum DiagnosticsReply<'a> {
    /// The server is sent this query instead.
    Query(Vec<u8>),
    Packets(&'a [BytesMut]),
}

impl StatementDiagnostics {
    /// None if any connection answers the command rightly.
    pub(super) fn answer(
        &self,
        command: &MysqlClientCommand,
    ) -> Result<Option<DiagnosticsReply<'_>>> {
        let sql: &[u8] = if command.code == com::QUERY {
            &command.argument
        } else {
            b""
        };
        if command.effects.reads_counts {
            let call = SingleFunctionQuery::of("row_count", sql, WireProtocol::Mysql).ok_or(
                SessionError::Unsupported("ROW_COUNT() or FOUND_ROWS() of an earlier transaction"),
            )?;
            return Ok(Some(DiagnosticsReply::Query(
                call.replaced(&format!("CAST({} AS SIGNED)", self.row_count)),
            )));
        }
        if !command.effects.reads_warnings || self.warnings.is_empty() {
            return Ok(None);
        }
        let mut lexer = Lexer::new(sql, WireProtocol::Mysql);
        if lexer.eat("show") && lexer.eat("warnings") && lexer.all(|token| token == END) {
            return Ok(Some(DiagnosticsReply::Packets(&self.warnings)));
        }
        Err(SessionError::Unsupported(
            "reading an earlier transaction's warnings, except by a plain SHOW WARNINGS",
        ))
    }
}
