//! Prepared statements. Clients use ids that the proxy assigns, and each server connection has its own ids.

use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Weak};

use super::MysqlServerConnection;
use super::packet::{com, put_command};
use super::query_effects::MysqlQueryEffects;
use crate::field_cursor::FieldCursor;
use crate::session_error::{Result, SessionError};

const CLIENT_BYTES_MAX: usize = 64 << 20;
const OVERHEAD_BYTES: usize = 256;
/// Maximum prepared statements kept on one connection. All connections share the server's `max_prepared_stmt_count`.
const SERVER_STATEMENTS_MAX: usize = 100;

pub(super) struct MysqlPreparedStatement {
    pub(super) sql: Vec<u8>,
    pub(super) effects: Arc<MysqlQueryEffects>,
    pub(super) parameters: usize,
}

/// One client's prepared statements, each with the parameter types of its last execution.
#[derive(Default)]
pub(super) struct MysqlClientStatements {
    by_id: HashMap<u32, (Arc<MysqlPreparedStatement>, Vec<u8>)>,
    last_id: u32,
    /// The id from the last PREPARE, if that succeeded.
    newest: Option<u32>,
    bytes: usize,
}

impl MysqlClientStatements {
    pub(super) fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// Whether the client has a statement that depends on `sql_mode` or the character set. One that only sets those does not count,
    /// since some frameworks prepare it and close it a moment later.
    pub(super) fn depend_on_parsing(&self) -> bool {
        self.by_id
            .values()
            .any(|(statement, _)| !statement.effects.changes_parsing())
    }

    /// Maps the statement id -1 to the last prepared statement. MariaDB's drivers use that id to pipeline an EXECUTE behind its
    /// PREPARE.
    pub(super) fn resolve(&self, id: u32) -> u32 {
        self.newest.filter(|_| id == u32::MAX).unwrap_or(id)
    }

    pub(super) fn forget_newest(&mut self) {
        self.newest = None;
    }

    pub(super) fn get(&self, id: u32) -> Option<Arc<MysqlPreparedStatement>> {
        self.by_id.get(&id).map(|(statement, _)| statement.clone())
    }

    pub(super) fn insert(&mut self, statement: Arc<MysqlPreparedStatement>) -> Result<u32> {
        self.bytes += statement.sql.len() + OVERHEAD_BYTES;
        let id = self
            .last_id
            .checked_add(1)
            .filter(|_| self.bytes <= CLIENT_BYTES_MAX);
        self.last_id = id.ok_or(SessionError::Unsupported(
            "more than 64 MiB of prepared statements in one session",
        ))?;
        self.by_id.insert(self.last_id, (statement, Vec::new()));
        self.newest = Some(self.last_id);
        Ok(self.last_id)
    }

    pub(super) fn remove(&mut self, id: u32) {
        self.bytes -= self
            .by_id
            .remove(&id)
            .map_or(0, |(statement, _)| statement.sql.len() + OVERHEAD_BYTES);
    }

    pub(super) fn clear(&mut self) {
        (self.by_id, self.bytes) = (HashMap::new(), 0);
    }

    /// Adds the parameter types to an EXECUTE's payload. A client sends them only when they change, but the server connection may
    /// have changed.
    pub(super) fn with_types(&mut self, argument: &[u8]) -> Result<Vec<u8>> {
        let found = self.by_id.get_mut(&FieldCursor(argument).u32_le()?);
        let Some((statement, types)) = found.filter(|(statement, _)| statement.parameters > 0)
        else {
            return Ok(argument.to_vec());
        };
        let mut fields = FieldCursor(argument);
        // The fixed part of an EXECUTE: statement id, flags, iteration count, and the bitmap of NULL parameters.
        let head = fields.bytes(9 + statement.parameters.div_ceil(8))?;
        if fields.byte()? != 0 {
            *types = fields.bytes(2 * statement.parameters)?.to_vec();
        }
        Ok([head, &[u8::from(!types.is_empty())], types, fields.0].concat())
    }
}

/// One server connection's prepared statements. The most recently used one is last.
pub(super) type MysqlServerStatements = VecDeque<(Weak<MysqlPreparedStatement>, u32)>;

impl MysqlServerConnection {
    /// Closes the server's prepared statements that their clients have closed. With `trims`, also closes the oldest others while
    /// there are too many.
    pub(super) fn close_statements(&mut self, trims: bool) {
        let mut left = self.prepared.len();
        self.prepared.retain(|(statement, id)| {
            let stays = statement.strong_count() > 0 && (!trims || left < SERVER_STATEMENTS_MAX);
            if !stays {
                left -= 1;
                put_command(&mut self.peer, com::CLOSE, &id.to_le_bytes());
            }
            stays
        });
    }

    /// Prepares all of a client's statements before it changes its database or `sql_mode`, since a statement keeps those that
    /// it was prepared under.
    pub(super) async fn prepare_all(&mut self, statements: &MysqlClientStatements) -> Result<()> {
        for (statement, _) in statements.by_id.values() {
            match self.id_of(statement).await {
                // A statement's table may have been dropped. That must not fail the change of database.
                Err(refusal @ SessionError::Server { .. }) if !refusal.is_server_away() => {}
                other => _ = other?,
            }
        }
        Ok(())
    }

    /// The server connection's id for a prepared statement. Prepares it first if necessary.
    pub(super) async fn id_of(&mut self, statement: &Arc<MysqlPreparedStatement>) -> Result<u32> {
        let at = self
            .prepared
            .iter()
            .rposition(|(known, _)| known.as_ptr() == Arc::as_ptr(statement));
        let id = match at.and_then(|at| self.prepared.remove(at)) {
            Some((_, id)) => id,
            None => parse_prepared(&self.call(com::PREPARE, &statement.sql).await?)?.0,
        };
        self.prepared.push_back((Arc::downgrade(statement), id));
        Ok(id)
    }
}

/// Parses the response to a PREPARE: the new statement's id and its number of parameters.
pub(super) fn parse_prepared(packet: &[u8]) -> Result<(u32, usize)> {
    let mut fields = FieldCursor(packet);
    let _ok = fields.byte()?;
    let id = fields.u32_le()?;
    let _columns = fields.u16_le()?;
    let parameters = fields.u16_le()?;
    Ok((id, parameters.into()))
}
