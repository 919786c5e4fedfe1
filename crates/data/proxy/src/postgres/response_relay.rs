//! A server's messages on their way to the client.

use std::sync::Arc;

use bytes::BytesMut;

use super::message::{PostgresMessage, columns, error_field, put, server_error};
use super::session::{AttachedPostgresSession, ExpectedResponse};
use super::session_state_report::{LastvalResult, PostgresSessionStateReport};
use super::session_state_sql::{PIN, TEMPORARY_SCHEMA};
use super::statements::{StatementDescription, result_columns};
use crate::field_cursor::text;
use crate::session_error::{Result, SessionError};

const UNEXPECTED: SessionError = SessionError::Protocol("the server's response was not expected");
/// The server's own error for a changed result. Drivers know it by its routine, and prepare the statement again.
const CHANGED_RESULT: &[u8] =
    b"SERROR\0VERROR\0C0A000\0Mcached plan must not change result type\0RRevalidateCachedQuery\0\0";

impl AttachedPostgresSession<'_> {
    /// Handles a server's message. True if it is forwarded to the client.
    pub(super) fn on_response(
        &mut self,
        message: PostgresMessage<'_>,
        to_client: &mut BytesMut,
    ) -> Result<bool> {
        let progress = &mut *self.progress;
        progress.has_failed = message.tag == b'E' || (progress.has_failed && message.tag != b'Z');
        if message.tag == b'E' && matches!(error_field(message.body, b'V'), b"FATAL" | b"PANIC") {
            // Do not forward the server's fatal error if it is about a shutdown. The proxy's own error for the lost connection
            // tells the client more.
            progress.is_closed = progress.has_begun && !server_error(message.body).is_server_away();
            return Ok(progress.is_closed);
        }
        if message.tag == b'S'
            && let Some(report) = PostgresSessionStateReport::parse(message.body)
        {
            self.on_report(report);
            return Ok(false);
        }
        match (progress.due.front(), message.tag) {
            (Some(ExpectedResponse::Restoration | ExpectedResponse::Discard), b'E') => {
                return Err(server_error(message.body));
            }
            (Some(ExpectedResponse::Restoration), b'Z')
            | (Some(ExpectedResponse::Discard), b'C') => {
                progress.due.pop_front();
                return Ok(false);
            }
            (Some(ExpectedResponse::Restoration | ExpectedResponse::Discard), _) => {
                return Ok(false);
            }
            (Some(ExpectedResponse::Inspection), _) => return self.on_inspection(message),
            (Some(ExpectedResponse::Description { .. }), b't' | b'T' | b'n') => {
                self.on_description(message)?;
                return Ok(false);
            }
            (Some(ExpectedResponse::Refusal(error)), b'E') => {
                put(to_client, b'E', &[error]);
                return Ok(false);
            }
            (_, b'1' | b'3') => return self.on_completion(),
            (_, b'Z') => self.on_ready(message.body != b"I")?,
            (_, b'S') => self.server.has_reported_settings = true,
            (_, b'G') => progress.is_copying = true,
            (_, b'E') => progress.is_spoiled |= progress.is_copying,
            (_, b'C') => match message.body {
                b"DEALLOCATE\0" => progress.stand_ins = progress.stand_ins.saturating_sub(1),
                b"DEALLOCATE ALL\0" | b"DISCARD ALL\0" => {
                    self.server.statements.clear();
                    self.session.statements.remove_before(progress.dropped_at);
                }
                _ => {}
            },
            _ => {}
        }
        Ok(true)
    }

    fn on_report(&mut self, report: PostgresSessionStateReport) {
        let before = self.server.report.replace(report).unwrap_or_default();
        let progress = &mut *self.progress;
        if matches!(
            progress.due.front(),
            Some(ExpectedResponse::Restoration | ExpectedResponse::Inspection)
        ) {
            return;
        }
        progress.needs_inspection |=
            (report.settings_hash, report.objects) != (before.settings_hash, before.objects);
        if report.pins != before.pins {
            progress
                .fixed_pin
                .get_or_insert("a library, a random seed or an extension's state");
        }
        if report.sequence_reads != before.sequence_reads {
            self.session.lastval = match report.lastval {
                LastvalResult::Value(value) => Some(value),
                LastvalResult::Undefined if !self.server.has_lastval => self.session.lastval,
                LastvalResult::Undefined | LastvalResult::Unknown => None,
            };
            self.server.has_lastval = report.lastval != LastvalResult::Undefined;
        }
    }

    fn on_description(&mut self, message: PostgresMessage<'_>) -> Result<()> {
        let progress = &mut *self.progress;
        let Some(ExpectedResponse::Description {
            statement,
            parameters,
            is_check,
        }) = progress.due.front_mut()
        else {
            return Err(UNEXPECTED);
        };
        let columns = match message.tag {
            b't' => {
                *parameters = message.body.to_vec();
                return Ok(());
            }
            b'T' => result_columns(message.body)?,
            _ => Vec::new(),
        };
        let known = statement.description.get_or_init(|| StatementDescription {
            parameters: std::mem::take(parameters),
            columns: columns.clone(),
        });
        if *is_check && known.columns != columns {
            progress.refusal = Some(CHANGED_RESULT);
            self.server.forget(statement);
            progress
                .sent_in_batch
                .retain(|it| Some(*it) != statement.digest);
        }
        progress.due.pop_front();
        Ok(())
    }

    fn on_completion(&mut self) -> Result<bool> {
        match self.progress.due.pop_front() {
            Some(ExpectedResponse::Parse {
                statement,
                serial,
                name,
            }) => {
                // A DEALLOCATE ALL may already be on its way.
                let is_current = serial > self.progress.dropped_at;
                if let Some(digest) = statement.digest {
                    self.progress.unconfirmed.remove(&digest);
                    self.server
                        .statements
                        .put(digest, if is_current { serial } else { 0 });
                }
                Ok(name.is_some())
            }
            Some(ExpectedResponse::Close(_)) => Ok(true),
            Some(ExpectedResponse::Hidden) => Ok(false),
            _ => Err(UNEXPECTED),
        }
    }

    /// On `ReadyForQuery`, reverts the proxy's bookkeeping for messages that failed, or that the server skipped after an error.
    fn on_ready(&mut self, in_transaction: bool) -> Result<()> {
        let progress = &mut *self.progress;
        let statements = &mut self.session.statements;
        let end = progress.next_ready().ok_or(UNEXPECTED)?;
        for skipped in progress.due.drain(..=end).rev() {
            match skipped {
                ExpectedResponse::Parse {
                    statement, name, ..
                } => {
                    self.server.forget(&statement);
                    progress
                        .unconfirmed
                        .retain(|it| Some(*it) != statement.digest);
                    if let Some(name) = name
                        && statements
                            .get(&name)
                            .is_some_and(|known| Arc::ptr_eq(&known, &statement))
                    {
                        statements.remove(&name);
                    }
                }
                ExpectedResponse::Description {
                    statement,
                    is_check: true,
                    ..
                } => self.server.forget(&statement),
                ExpectedResponse::Close(Some((name, statement)))
                    if statements.get(&name).is_none() =>
                {
                    statements.insert(&name, statement)?
                }
                _ => {}
            }
        }
        (progress.in_transaction, progress.is_copying) = (in_transaction, false);
        if !progress.is_awaited() {
            (progress.in_block, progress.may_commit) = (in_transaction, false);
        }
        Ok(())
    }

    fn on_inspection(&mut self, message: PostgresMessage<'_>) -> Result<bool> {
        let progress = &mut *self.progress;
        match message.tag {
            b'D' => {
                let [name, value] = columns(message.body)?;
                progress.inspected.insert(
                    text(name),
                    text(&hex::decode(value).map_err(|_| UNEXPECTED)?),
                );
            }
            b'E' => progress.fixed_pin = Some("its settings could not be read"),
            b'Z' => {
                progress.due.pop_front();
                progress.found_pin = progress.inspected.remove(PIN);
                self.server.has_temporary_schema |=
                    progress.inspected.remove(TEMPORARY_SCHEMA).is_some();
                let found = std::mem::take(&mut progress.inspected);
                self.session.settings = Arc::new(
                    self.session
                        .initial
                        .clone()
                        .into_iter()
                        .chain(found.clone())
                        .collect(),
                );
                self.server.settings = Arc::new(found);
            }
            _ => {}
        }
        // Forward notifications and `ParameterStatus` messages, which the server may send at any time.
        Ok(matches!(message.tag, b'A' | b'S'))
    }
}
