//! The state machine of a PostgreSQL client's session in a DB proxy, across the server connections that it borrows. It does no I/O.
//!
//! Invariant: the queue `due` has one entry for each `ParseComplete`, `CloseComplete` and `ReadyForQuery` that the server has yet
//! to send, and for each response to the proxy's own requests, in order.

use std::collections::{HashSet, VecDeque};
use std::sync::Arc;

use bytes::{Buf, BytesMut};
use lru::LruCache;

use super::message::{peek, put};
use super::session_state_report::PostgresSessionStateReport;
use super::session_state_sql::{
    APPLICATION_NAME, INSPECTION, PostgresSessionSettings, custom_names, discard, restoration,
};
use super::statements::{PostgresClientStatements, PostgresPreparedStatement, StatementNameDigest};
use crate::buffered_connection::{IoBuffers, MESSAGE_BYTES_MAX};
use crate::pool::NO_REPORTS;
use crate::session_error::{Result, SessionError};

/// The body of a Bind message for the unnamed portal and statement, without parameters or formats.
const BIND_UNNAMED: [u8; 8] = [0; 8];
/// The body of an Execute message for the unnamed portal, without a row limit.
const EXECUTE_UNNAMED: [u8; 5] = [0; 5];

/// A server's process keeps the memory of each custom setting that it has removed, so its connection ends after this many.
const REMOVED_SETTINGS_MAX: usize = 256;

/// The state of a server's session, as far as the proxy knows it.
pub(super) struct ServerSessionState {
    pub(super) init_query: String,
    pub(super) settings: Arc<PostgresSessionSettings>,
    /// Whether the server has sent a `ParameterStatus` message since the proxy last restored a client's settings on this
    /// connection.
    pub(super) has_reported_settings: bool,
    /// The server's prepared statements, each with the sequence number of its Parse.
    pub(super) statements: LruCache<StatementNameDigest, u64>,
    /// The server's last report. None if it lacks the module that sends them: its clients are then pinned.
    pub(super) report: Option<PostgresSessionStateReport>,
    /// Whether the client has used a sequence since the connection's last reset.
    pub(super) has_lastval: bool,
    pub(super) has_temporary_schema: bool,
    /// Whether it has the client's unnamed statement.
    pub(super) has_unnamed: bool,
    removed_settings: usize,
}

impl ServerSessionState {
    pub(super) fn new(
        init_query: String,
        report: Option<PostgresSessionStateReport>,
    ) -> ServerSessionState {
        ServerSessionState {
            init_query,
            report,
            has_lastval: false,
            has_temporary_schema: false,
            has_unnamed: false,
            removed_settings: 0,
            settings: Arc::default(),
            has_reported_settings: false,
            statements: LruCache::unbounded(),
        }
    }

    /// Has a statement parsed again before its next use.
    pub(super) fn forget(&mut self, statement: &PostgresPreparedStatement) {
        match statement.digest {
            Some(digest) => _ = self.statements.pop(&digest),
            None => self.has_unnamed = false,
        }
    }
}

/// A client's session state, which persists across the server connections that it borrows.
#[derive(Default)]
pub(super) struct PostgresSession {
    /// The settings that a `RESET` leaves, and that a connection may lack.
    pub(super) initial: PostgresSessionSettings,
    pub(super) settings: Arc<PostgresSessionSettings>,
    pub(super) statements: PostgresClientStatements,
    /// The value of `lastval()`, if it is known. No SQL can give it to another connection.
    pub(super) lastval: Option<i64>,
}

impl PostgresSession {
    pub(super) fn new(application: &str) -> PostgresSession {
        let initial = PostgresSessionSettings::from_iter(
            (!application.is_empty())
                .then(|| (APPLICATION_NAME.to_owned(), application.to_owned())),
        );
        PostgresSession {
            settings: Arc::new(initial.clone()),
            initial,
            ..PostgresSession::default()
        }
    }

    /// Whether the session's settings, or its waiting requests, name `temp_buffers`.
    pub(super) fn may_set_temp_buffers(&self, requests: &[u8]) -> bool {
        const NAME: &str = "temp_buffers";
        self.settings.contains_key(NAME)
            || requests
                .windows(NAME.len())
                .any(|part| part.eq_ignore_ascii_case(NAME.as_bytes()))
    }
}

/// Drops the client's messages that have no effect between transactions, and returns the type byte of the next one.
pub(super) fn next_request(input: &mut BytesMut) -> Result<Option<u8>> {
    while let Some(message) = peek(input, MESSAGE_BYTES_MAX)? {
        // Skip a `Flush`, and the remaining messages of a failed COPY.
        if !matches!(message.tag, b'H' | b'd' | b'c' | b'f') {
            return Ok(Some(message.tag));
        }
        input.advance(message.whole.len());
    }
    Ok(None)
}

/// A response that the proxy still expects from the server.
pub(super) enum ExpectedResponse {
    /// The response to a Parse. `name` is the client's statement name; none if the proxy sent the Parse itself.
    Parse {
        statement: Arc<PostgresPreparedStatement>,
        serial: u64,
        name: Option<Vec<u8>>,
    },
    /// The response to a `Close` message from the client. Holds the name and the prepared statement that the message removes, if
    /// any.
    Close(Option<(Vec<u8>, Arc<PostgresPreparedStatement>)>),
    /// The response to a Close or Parse that the proxy itself sent. It is not forwarded to the client.
    Hidden,
    /// The two responses to the proxy's own Describe, of which `parameters` is the first. It always follows a Parse or Close.
    Description {
        statement: Arc<PostgresPreparedStatement>,
        parameters: Vec<u8>,
        /// Whether the client's next message waits until the result's columns have been compared.
        is_check: bool,
    },
    /// The error that the proxy has provoked, so that the server fails the batch of a statement that cannot be prepared again.
    /// The client gets this error in its place.
    Refusal(&'static [u8]),
    Sync,
    Query,
    Restoration,
    /// All responses to one statement of the cheap connection reset ([`discard`]).
    Discard,
    Inspection,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SessionPhase {
    /// The server is processing a request.
    Running,
    /// The proxy waits for the client, inside a transaction.
    InTransaction,
    /// No transaction is open and the proxy waits for the client, which keeps its server connection because the session is pinned.
    Pinned,
    /// The client needs its server connection no longer, so that can return to the pool.
    Done,
    /// The client has sent Terminate, or has got the server's fatal error.
    Closed,
}

/// The protocol state while a client borrows one server connection.
#[derive(Default)]
pub(super) struct BorrowedConnectionProtocolState {
    pub(super) due: VecDeque<ExpectedResponse>,
    pub(super) has_begun: bool,
    /// Whether a statement of the client has been sent.
    pub(super) has_run: bool,
    /// Whether the client's requests are held until its settings have been restored on the connection.
    pub(super) awaits_restoration: bool,
    /// Whether the server has sent an error since its last ReadyForQuery.
    pub(super) has_failed: bool,
    /// The error for the client's waiting message, whose statement cannot be prepared again as it was.
    pub(super) refusal: Option<&'static [u8]>,
    pub(super) is_closed: bool,
    /// Whether a transaction was open at the last ReadyForQuery.
    pub(super) in_transaction: bool,
    /// Whether the client's next statement is certain to run inside a transaction block (after `BEGIN`).
    pub(super) in_block: bool,
    pub(super) may_commit: bool,
    /// Whether messages of the extended protocol wait for their Sync.
    pub(super) is_unsynced: bool,
    pub(super) is_copying: bool,
    /// The statements whose Parse was sent since the last Sync. They count as prepared: if a Parse fails, the server skips their
    /// uses too.
    pub(super) sent_in_batch: HashSet<StatementNameDigest>,
    /// The statements whose Parse by the client has no response yet. Only the server knows whether they exist.
    pub(super) unconfirmed: HashSet<StatementNameDigest>,
    /// The Parse sequence number at the last DEALLOCATE ALL. Statements prepared before it are gone.
    pub(super) dropped_at: u64,
    /// The number of empty statements that the proxy has prepared on the server, only so that the client's `DEALLOCATE` or
    /// second Parse finds their names.
    pub(super) stand_ins: usize,
    pub(super) needs_inspection: bool,
    pub(super) inspected: PostgresSessionSettings,
    pub(super) found_pin: Option<String>,
    pub(super) fixed_pin: Option<&'static str>,
    /// Whether the connection must not be used again, for example because more responses may come than `due` lists.
    pub(super) is_spoiled: bool,
    pub(super) renews_pool: bool,
    /// Whether to replace the pool's connections again when the transaction ends. Those opened before the commit would miss its
    /// change.
    pub(super) renews_pool_at_end: bool,
}

impl BorrowedConnectionProtocolState {
    pub(super) fn pin(&self) -> Option<&str> {
        self.fixed_pin.or(self.found_pin.as_deref())
    }

    pub(super) fn is_reusable(&self) -> bool {
        !self.is_spoiled && self.stand_ins == 0
    }

    /// The place in `due` of the request that the next ReadyForQuery ends. The server skips a query behind an unanswered request.
    pub(super) fn next_ready(&self) -> Option<usize> {
        match self.due.front()? {
            ExpectedResponse::Query => Some(0),
            _ => self
                .due
                .iter()
                .position(|due| matches!(due, ExpectedResponse::Sync)),
        }
    }

    /// Whether a statement's columns are being compared. After an error the server skips that, until the next Sync.
    fn awaits_check(&self) -> bool {
        matches!(
            self.due.back(),
            Some(ExpectedResponse::Description { is_check: true, .. })
        ) && (!self.has_failed || self.next_ready().is_some())
    }

    /// Whether the client expects a response.
    pub(super) fn is_awaited(&self) -> bool {
        self.is_unsynced
            || self
                .due
                .iter()
                .any(|due| !matches!(due, ExpectedResponse::Inspection))
    }

    /// The error to report if the server connection is lost; none if the client had no state or request on it.
    pub(super) fn loss(&self) -> Option<SessionError> {
        self.has_begun.then(|| match self {
            BorrowedConnectionProtocolState {
                may_commit: true, ..
            } => SessionError::OutcomeUnknown,
            _ if self.in_transaction || self.is_awaited() => SessionError::RolledBack,
            _ => SessionError::StateLost,
        })
    }
}

/// A client's session, together with the state of its borrowed server connection.
pub(super) struct AttachedPostgresSession<'a> {
    pub(super) session: &'a mut PostgresSession,
    pub(super) server: &'a mut ServerSessionState,
    pub(super) progress: &'a mut BorrowedConnectionProtocolState,
}

impl AttachedPostgresSession<'_> {
    /// Prepares a borrowed server connection for this client's session, and resets it if needed. `is_continued` is true if the
    /// connection is new, or if this client and this connection were last used together.
    pub(super) fn begin(&mut self, is_continued: bool, to_server: &mut BytesMut) {
        let server = &mut *self.server;
        let settings = &self.session.settings;
        let has_same_settings = server.settings == *settings;
        if server.report.is_none() {
            self.progress.fixed_pin = Some(NO_REPORTS);
        }
        // Skip the reset only if no other client used the connection. Any query may leave state, since a view can call a
        // function.
        if has_same_settings && is_continued {
            return;
        }
        server.statements.clear();
        (server.has_lastval, server.has_unnamed) = (false, false);
        let script = server.init_query.clone();
        // The cheap connection reset (`discard`) sends no `Sync`, so its `ParameterStatus` messages would look like responses to
        // the client. Use it only if it changes no setting that the server reports.
        if has_same_settings
            && !server.has_reported_settings
            && script.is_empty()
            && let Some(statements) = discard(settings)
        {
            for sql in statements {
                put(to_server, b'P', &[b"\0", sql.as_bytes(), b"\0\0\0"]);
                put(to_server, b'B', &[&BIND_UNNAMED]);
                put(to_server, b'E', &[&EXECUTE_UNNAMED]);
                self.progress.due.push_back(ExpectedResponse::Discard);
            }
            return;
        }
        // If restoring the session's settings can fail, hold the client's requests until it has succeeded. Otherwise a pipelined
        // `ROLLBACK` would clear the failure, and later statements would run.
        self.progress.awaits_restoration = settings.keys().any(|name| name != APPLICATION_NAME)
            || !script.is_empty()
            || server.settings.contains_key("statement_timeout");
        let last = std::mem::replace(&mut server.settings, settings.clone());
        let is_foreign = |name: &&str| !settings.contains_key(*name);
        let foreign = custom_names(&last).filter(is_foreign).count();
        server.removed_settings += foreign;
        self.progress.is_spoiled |= server.removed_settings > REMOVED_SETTINGS_MAX;
        server.has_reported_settings = false;
        let sql = restoration(&script, settings, foreign > 0);
        self.query(to_server, &sql, ExpectedResponse::Restoration);
    }

    fn query(&mut self, to_server: &mut BytesMut, sql: &str, due: ExpectedResponse) {
        put(to_server, b'Q', &[sql.as_bytes(), b"\0"]);
        self.progress.due.push_back(due);
        self.server.has_unnamed = false;
    }

    /// Relays all complete messages between the client and the server, in both directions. `is_leaving` says that the client must
    /// move to another server. Its pipelined requests are then held back after each `Sync`.
    pub(super) fn step(
        &mut self,
        client: &mut IoBuffers,
        server: &mut IoBuffers,
        is_leaving: bool,
    ) -> Result<SessionPhase> {
        while let Some(message) = peek(&server.input, MESSAGE_BYTES_MAX)? {
            if self.on_response(message, &mut client.output)? {
                client.output.extend_from_slice(message.whole);
            }
            server.input.advance(message.whole.len());
        }
        if matches!(self.phase(), SessionPhase::Done | SessionPhase::Pinned)
            && std::mem::take(&mut self.progress.needs_inspection)
            && self.progress.fixed_pin.is_none()
        {
            self.query(&mut server.output, INSPECTION, ExpectedResponse::Inspection);
        }
        while self.takes_requests(is_leaving)
            && let Some(message) = peek(&client.input, MESSAGE_BYTES_MAX)?
        {
            if self.on_request(message, &mut server.output)? {
                client.input.advance(message.whole.len());
            }
        }
        Ok(self.phase())
    }

    pub(super) fn takes_requests(&self, is_leaving: bool) -> bool {
        let progress = &self.progress;
        match progress.due.front() {
            _ if progress.is_closed || progress.awaits_check() => false,
            Some(ExpectedResponse::Inspection) => false,
            Some(ExpectedResponse::Restoration) if progress.awaits_restoration => false,
            // While the connection reset is pending, forward the client's messages only up to their first `Sync` or query. If the
            // reset fails, the server skips only that far.
            Some(ExpectedResponse::Discard) => !matches!(
                progress.due.back(),
                Some(ExpectedResponse::Sync | ExpectedResponse::Query)
            ),
            Some(_) => !is_leaving || progress.is_unsynced || progress.is_copying,
            None => self.phase() != SessionPhase::Done,
        }
    }

    fn phase(&self) -> SessionPhase {
        let progress = &self.progress;
        if progress.is_closed {
            SessionPhase::Closed
        } else if !progress.has_begun || !progress.due.is_empty() || progress.is_unsynced {
            SessionPhase::Running
        } else if progress.in_transaction {
            SessionPhase::InTransaction
        } else if progress.pin().is_some() {
            SessionPhase::Pinned
        } else {
            SessionPhase::Done
        }
    }
}
