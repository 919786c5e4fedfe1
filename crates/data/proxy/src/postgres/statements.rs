//! Prepared statements. A client has them by its own names; servers have them by the digests of those names.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use ring::digest;

use super::query_effects::PostgresQueryEffects;
use super::session_state_sql::PostgresSessionSettings;
use crate::field_cursor::FieldCursor;
use crate::session_error::{Result, SessionError};

const CLIENT_BYTES_MAX: usize = 64 << 20;
const OVERHEAD_BYTES: usize = 256;

pub(super) type StatementNameDigest = [u8; 32];

/// The next process-wide sequence number, which orders all Parse messages.
pub(super) fn next_serial() -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(1);
    NEXT.fetch_add(1, Ordering::Relaxed)
}

/// The server's description of a prepared statement, as the client may have seen it.
pub(super) struct StatementDescription {
    /// The number and types of the parameters, encoded as in a `Parse` message.
    pub(super) parameters: Vec<u8>,
    /// The names and types of the result's columns.
    pub(super) columns: Vec<u8>,
}

/// The parts of a `RowDescription` message that a server refuses to change in a prepared statement.
pub(super) fn result_columns(body: &[u8]) -> Result<Vec<u8>> {
    let mut fields = FieldCursor(body);
    let mut columns = Vec::new();
    let _count = fields.bytes(2)?;
    while !fields.0.is_empty() {
        columns.extend(fields.string()?);
        let _table_and_number = fields.bytes(6)?;
        columns.push(0);
        columns.extend(fields.bytes(10)?);
        let _format = fields.bytes(2)?;
    }
    Ok(columns)
}

pub(super) struct PostgresPreparedStatement {
    /// The digest under which servers know the prepared statement; none for the unnamed statement.
    pub(super) digest: Option<StatementNameDigest>,
    /// The prepared statement's SQL and parameter types, encoded as in PostgreSQL's `Parse` message.
    pub(super) definition: Vec<u8>,
    pub(super) effects: PostgresQueryEffects,
    pub(super) description: OnceLock<StatementDescription>,
    /// The session's settings when the client prepared it.
    settings: Arc<PostgresSessionSettings>,
    /// The sequence number of the client's Parse. An older copy on a server is not reused: the client may have prepared it again
    /// after a schema change.
    pub(super) serial: u64,
}

impl PostgresPreparedStatement {
    pub(super) fn new(
        name: &[u8],
        definition: &[u8],
        settings: &Arc<PostgresSessionSettings>,
    ) -> Result<PostgresPreparedStatement> {
        let digest = (!name.is_empty()).then(|| {
            let mut digest = StatementNameDigest::default();
            let hash = digest::digest(&digest::SHA256, name);
            hex::encode_to_slice(&hash.as_ref()[..16], &mut digest)
                .expect("16 bytes are 32 digits");
            digest
        });
        Ok(PostgresPreparedStatement {
            digest,
            definition: definition.to_vec(),
            effects: PostgresQueryEffects::of(FieldCursor(definition).string()?),
            description: OnceLock::new(),
            settings: settings.clone(),
            serial: next_serial(),
        })
    }

    /// The SQL with its final NUL, and the parameters' types. Once a server has inferred those, they stay, as the client sends its
    /// values in them.
    pub(super) fn parts(&self) -> (&[u8], &[u8]) {
        let end = memchr::memchr(0, &self.definition).map_or(0, |at| at + 1);
        let (sql, given) = self.definition.split_at(end);
        (
            sql,
            self.description.get().map_or(given, |it| &it.parameters),
        )
    }

    /// Whether a server would read other characters in the SQL under these settings. It never reads a statement's text twice.
    pub(super) fn is_misread_under(&self, settings: &PostgresSessionSettings) -> bool {
        let has_changed = |name: &str| self.settings.get(name) != settings.get(name);
        let (sql, _) = self.parts();
        (has_changed("client_encoding") && !sql.is_ascii())
            || (has_changed("standard_conforming_strings") && sql.contains(&b'\\'))
    }

    pub(super) fn server_name(&self) -> &[u8] {
        self.digest.as_ref().map_or(&[], |digest| digest)
    }

    fn cost(&self, name: &[u8]) -> usize {
        if name.is_empty() {
            0
        } else {
            name.len() + self.definition.len() + OVERHEAD_BYTES
        }
    }
}

/// One client's prepared statements.
#[derive(Default)]
pub(super) struct PostgresClientStatements {
    by_name: HashMap<Vec<u8>, Arc<PostgresPreparedStatement>>,
    bytes: usize,
}

impl PostgresClientStatements {
    pub(super) fn get(&self, name: &[u8]) -> Option<Arc<PostgresPreparedStatement>> {
        self.by_name.get(name).cloned()
    }

    pub(super) fn insert(
        &mut self,
        name: &[u8],
        statement: Arc<PostgresPreparedStatement>,
    ) -> Result<()> {
        self.bytes += statement.cost(name);
        self.bytes -= self
            .by_name
            .insert(name.to_vec(), statement)
            .map_or(0, |old| old.cost(name));
        if self.bytes > CLIENT_BYTES_MAX {
            return Err(SessionError::Unsupported(
                "more than 64 MiB of prepared statements in one session",
            ));
        }
        Ok(())
    }

    pub(super) fn remove(&mut self, name: &[u8]) -> Option<Arc<PostgresPreparedStatement>> {
        let removed = self.by_name.remove(name)?;
        self.bytes -= removed.cost(name);
        Some(removed)
    }

    /// Removes the named statements that were prepared before this Parse sequence number.
    pub(super) fn remove_before(&mut self, serial: u64) {
        self.by_name
            .retain(|name, statement| name.is_empty() || statement.serial > serial);
        self.bytes = self
            .by_name
            .iter()
            .map(|(name, statement)| statement.cost(name))
            .sum();
    }
}
