//! A client's messages on their way to the server.

use std::sync::Arc;

use bytes::BytesMut;

use super::message::{PostgresMessage, put};
use super::query_effects::PostgresQueryEffects;
use super::session::{AttachedPostgresSession, ExpectedResponse};
use super::statements::{PostgresPreparedStatement, next_serial};
use crate::config::WireProtocol;
use crate::field_cursor::FieldCursor;
use crate::lexer::SingleFunctionQuery;
use crate::session_error::{Result, SessionError};

const SERVER_STATEMENTS_MAX: usize = 500;
/// Maximum outstanding responses. Socket backpressure does not bound them, because after an error the server discards messages
/// without replying.
const DUE_MAX: usize = 1_000_000;
/// A name that no statement has on a server.
const NO_STATEMENT: &[u8] = b"quorate: no statement";
/// The name of the proxy's own statement. No client's has a NUL.
const CARRIES_LASTVAL: &[u8] = b"\0lastval";
const CHANGED_TEXT: &[u8] = b"SERROR\0VERROR\0C0A000\0MRDS Proxy cannot prepare this statement again, because client_encoding or \
standard_conforming_strings has changed.\0RRevalidateCachedQuery\0\0";

/// The state of a client's prepared statement on its server connection.
enum PreparedStatementState {
    Absent,
    /// It has been parsed again and the server has yet to describe it, or it is about to be refused.
    Checking,
    Ready(Arc<PostgresPreparedStatement>),
}

impl AttachedPostgresSession<'_> {
    /// Handles a client's message. False if it must be handled again, once its statement has been checked.
    pub(super) fn on_request(
        &mut self,
        message: PostgresMessage<'_>,
        output: &mut BytesMut,
    ) -> Result<bool> {
        if self.progress.due.len() > DUE_MAX {
            return Err(SessionError::Unsupported("so long a pipeline"));
        }
        self.progress.has_begun = true;
        self.progress.is_unsynced |= matches!(message.tag, b'P' | b'B' | b'D' | b'C' | b'E');
        if let Some(error) = self.progress.refusal.take() {
            put(output, b'D', &[b"S", NO_STATEMENT, b"\0"]);
            self.progress
                .due
                .push_back(ExpectedResponse::Refusal(error));
            return Ok(true);
        }
        let mut fields = FieldCursor(message.body);
        match message.tag {
            b'B' => {
                let portal = fields.string()?;
                match self.prepared(fields.string()?, output) {
                    PreparedStatementState::Checking => return Ok(false),
                    PreparedStatementState::Absent => {
                        self.note_opaque();
                        output.extend_from_slice(message.whole);
                    }
                    PreparedStatementState::Ready(statement) => {
                        let statement = self.statement_to_bind(statement, output)?;
                        self.note(&statement.effects, output);
                        put(
                            output,
                            b'B',
                            &[portal, b"\0", statement.server_name(), b"\0", fields.0],
                        );
                    }
                }
            }
            b'D' if fields.byte()? == b'S' => match self.prepared(fields.string()?, output) {
                PreparedStatementState::Checking => return Ok(false),
                PreparedStatementState::Absent => output.extend_from_slice(message.whole),
                PreparedStatementState::Ready(statement) => {
                    if statement.digest.is_none() && statement.description.get().is_none() {
                        self.close(NO_STATEMENT, output);
                        self.describe(&statement, false, output);
                    }
                    put(output, b'D', &[b"S", statement.server_name(), b"\0"]);
                }
            },
            _ => self.on_other_request(message, output)?,
        }
        Ok(true)
    }

    /// Handles a message that uses no prepared statement.
    fn on_other_request(
        &mut self,
        message: PostgresMessage<'_>,
        output: &mut BytesMut,
    ) -> Result<()> {
        let mut fields = FieldCursor(message.body);
        if matches!(message.tag, b'Q' | b'F')
            && self.progress.is_unsynced
            && !self.progress.is_copying
        {
            // After an error, the server skips even a query until the next Sync. This request's response shows that it has not.
            self.close(NO_STATEMENT, output);
        }
        match message.tag {
            b'Q' => {
                let sql = fields.string()?;
                let effects = PostgresQueryEffects::of(sql);
                let replaced = self.with_carried_lastval(&effects, sql);
                self.note(&effects, output);
                self.session.statements.remove(b"");
                self.end_batch(ExpectedResponse::Query);
                if let Some(sql) = replaced {
                    put(output, b'Q', &[&sql, b"\0"]);
                    return Ok(());
                }
            }
            b'P' => {
                let name = fields.string()?;
                if self.is_taken(name) {
                    self.prepare_placeholder(name, output);
                    self.progress.due.push_back(ExpectedResponse::Hidden);
                    output.extend_from_slice(message.whole);
                    return Ok(());
                }
                let statement = Arc::new(PostgresPreparedStatement::new(
                    name,
                    fields.0,
                    &self.session.settings,
                )?);
                self.session.statements.insert(name, statement.clone())?;
                self.progress.unconfirmed.extend(statement.digest);
                self.parse(statement.clone(), Some(name.to_vec()), output);
                // Drivers keep the description of a named statement, even one that they got for a portal.
                if !name.is_empty() {
                    self.describe(&statement, false, output);
                }
                return Ok(());
            }
            // Close can be forwarded as it is: the server has no statement under the client's name, but confirms anyway.
            b'C' => {
                let is_statement = fields.byte()? == b'S';
                let name = fields.string()?;
                let closed = is_statement
                    .then(|| self.session.statements.remove(name))
                    .flatten();
                if let Some(digest) = closed.as_ref().and_then(|it| it.digest) {
                    self.server.statements.pop(&digest);
                    self.progress.sent_in_batch.remove(&digest);
                    self.close(&digest, output);
                }
                self.progress.due.push_back(ExpectedResponse::Close(
                    closed.map(|statement| (name.to_vec(), statement)),
                ));
            }
            b'S' => self.end_batch(ExpectedResponse::Sync),
            b'F' => {
                self.note_opaque();
                self.end_batch(ExpectedResponse::Query);
            }
            b'c' | b'f' => self.end_copy(),
            b'D' | b'E' | b'H' | b'd' => {}
            b'X' => {
                self.progress.is_closed = true;
                return Ok(());
            }
            _ => return Err(SessionError::Protocol("its type is unknown")),
        }
        output.extend_from_slice(message.whole);
        Ok(())
    }

    /// Whether the client certainly has a named statement of this name, so that the server must refuse another.
    fn is_taken(&self, name: &[u8]) -> bool {
        let progress = &self.progress;
        self.session.statements.get(name).is_some_and(|statement| {
            let is_confirmed = statement
                .digest
                .is_some_and(|it| !progress.unconfirmed.contains(&it));
            is_confirmed && statement.serial > progress.dropped_at
        })
    }

    /// Prepares an empty statement under the client's own name, for a request that the server must find it for. An empty statement
    /// parses even in a failed transaction.
    fn prepare_placeholder(&mut self, name: &[u8], output: &mut BytesMut) {
        self.close(name, output);
        put(output, b'P', &[name, b"\0\0\0\0"]);
        self.progress.due.push_back(ExpectedResponse::Hidden);
        self.progress.stand_ins += 1;
    }

    /// The statement itself, or the one that is parsed in its place to carry `lastval()`.
    fn statement_to_bind(
        &mut self,
        statement: Arc<PostgresPreparedStatement>,
        output: &mut BytesMut,
    ) -> Result<Arc<PostgresPreparedStatement>> {
        let mut definition = FieldCursor(&statement.definition);
        if statement.effects.is_lastval
            && let Some(sql) = self.with_carried_lastval(&statement.effects, definition.string()?)
        {
            let definition = [&sql[..], b"\0", definition.0].concat();
            let carrying = Arc::new(PostgresPreparedStatement::new(
                CARRIES_LASTVAL,
                &definition,
                &self.session.settings,
            )?);
            self.parse(carrying.clone(), None, output);
            return Ok(carrying);
        }
        Ok(statement)
    }

    /// Answers `SELECT lastval()` with the value of an earlier connection, if this one cannot have its own.
    fn with_carried_lastval(&self, effects: &PostgresQueryEffects, sql: &[u8]) -> Option<Vec<u8>> {
        if !effects.is_lastval || self.server.has_lastval || self.progress.has_run {
            return None;
        }
        let value = format!("'{}'::pg_catalog.int8", self.session.lastval?);
        Some(SingleFunctionQuery::of("lastval", sql, WireProtocol::Postgres)?.replaced(&value))
    }

    fn end_batch(&mut self, due: ExpectedResponse) {
        self.progress.due.push_back(due);
        self.progress.is_unsynced = false;
        self.progress.sent_in_batch.clear();
    }

    /// Ends a COPY FROM STDIN, and stops expecting replies to the Syncs sent during it, which the server ignores.
    fn end_copy(&mut self) {
        let progress = &mut self.progress;
        while progress.is_copying && matches!(progress.due.back(), Some(ExpectedResponse::Sync)) {
            progress.due.pop_back();
            progress.is_unsynced = !matches!(progress.due.back(), Some(ExpectedResponse::Query));
        }
    }

    /// Looks up the client's prepared statement of this name, and first prepares it on the server connection if that lacks it.
    fn prepared(&mut self, name: &[u8], output: &mut BytesMut) -> PreparedStatementState {
        let Some(statement) = self.session.statements.get(name) else {
            if name.is_empty() {
                // This client has no unnamed prepared statement. Close the server's, which the proxy may have left.
                self.close(name, output);
            }
            return PreparedStatementState::Absent;
        };
        let is_there = statement.digest.map_or(self.server.has_unnamed, |digest| {
            self.server
                .statements
                .get(&digest)
                .is_some_and(|serial| *serial >= statement.serial)
                || self.progress.sent_in_batch.contains(&digest)
                || self.progress.unconfirmed.contains(&digest)
        });
        if is_there {
            return PreparedStatementState::Ready(statement);
        }
        if statement.is_misread_under(&self.session.settings) {
            self.progress.refusal = Some(CHANGED_TEXT);
            return PreparedStatementState::Checking;
        }
        self.parse(statement.clone(), None, output);
        if statement.description.get().is_none() {
            return PreparedStatementState::Ready(statement);
        }
        // The tables may have changed since the client prepared it, and the client would misread other columns.
        self.describe(&statement, true, output);
        put(output, b'H', &[]);
        PreparedStatementState::Checking
    }

    fn describe(
        &mut self,
        statement: &Arc<PostgresPreparedStatement>,
        is_check: bool,
        output: &mut BytesMut,
    ) {
        put(output, b'D', &[b"S", statement.server_name(), b"\0"]);
        self.progress.due.push_back(ExpectedResponse::Description {
            statement: statement.clone(),
            parameters: Vec::new(),
            is_check,
        });
    }

    fn parse(
        &mut self,
        statement: Arc<PostgresPreparedStatement>,
        name: Option<Vec<u8>>,
        output: &mut BytesMut,
    ) {
        match statement.digest {
            Some(digest) => {
                self.server.statements.pop(&digest);
                self.close(&digest, output);
                while self.server.statements.len() >= SERVER_STATEMENTS_MAX
                    && let Some((oldest, _)) = self.server.statements.pop_lru()
                {
                    self.progress.sent_in_batch.remove(&oldest);
                    self.close(&oldest, output);
                }
                self.progress.sent_in_batch.insert(digest);
            }
            None => self.server.has_unnamed = true,
        }
        let (sql, types) = statement.parts();
        put(output, b'P', &[statement.server_name(), b"\0", sql, types]);
        self.progress.due.push_back(ExpectedResponse::Parse {
            statement,
            serial: next_serial(),
            name,
        });
    }

    fn close(&mut self, name: &[u8], output: &mut BytesMut) {
        put(output, b'C', &[b"S", name, b"\0"]);
        self.progress.due.push_back(ExpectedResponse::Hidden);
    }

    /// Records that the server is about to run a statement whose SQL the proxy does not know. Outside a transaction block, such a
    /// statement may commit.
    fn note_opaque(&mut self) {
        self.progress.may_commit |= !self.progress.in_block;
        self.progress.has_run = true;
    }

    /// Updates the tracked session and transaction state for a statement that is about to run.
    fn note(&mut self, effects: &PostgresQueryEffects, output: &mut BytesMut) {
        let progress = &mut *self.progress;
        let session = &mut *self.session;
        progress.in_block = (progress.in_block || effects.begins) && !effects.ends;
        progress.may_commit |= !progress.in_block;
        progress.renews_pool |= effects.renews_pool;
        progress.renews_pool_at_end |= effects.renews_pool;
        progress.needs_inspection |= effects.may_unpin && progress.found_pin.is_some();
        progress.has_run = true;
        if effects.discards_sequences {
            session.lastval = None;
        }
        if effects.reads_sequence && !progress.in_block && !effects.is_lastval {
            progress.fixed_pin = Some("lastval or currval outside a transaction");
        }
        if effects.drops_statements {
            progress.dropped_at = next_serial();
            progress.sent_in_batch.clear();
            self.server.statements.clear();
        }
        for name in &effects.deallocates {
            if let Some(statement) = self.session.statements.remove(name) {
                self.server.forget(&statement);
                self.close(statement.server_name(), output);
                self.prepare_placeholder(name, output);
            }
        }
    }
}
