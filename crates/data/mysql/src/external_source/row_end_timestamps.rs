//! Carries MariaDB's system-versioned rows from a source before 11.5 to a later server.
//!
//! A current row ends at the last `TIMESTAMP`, which 11.5 has moved from 2038 to 2106 (MDEV-32188). The server converts that for its
//! own replication, but not in `BINLOG` statements: it would take new rows for history, and not find those that change.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use mysql_async::Conn;
use mysql_async::binlog::BinlogVersion;
use mysql_async::binlog::events::{Event, FormatDescriptionEvent, TableMapEvent};
use mysql_async::binlog::value::BinlogValue;
use mysql_async::consts::ColumnType;
use mysql_async::prelude::Queryable;
use mysql_common::io::ParseBuf;

use super::statement_context_sql::EventFieldCursor;
use super::stop_reason::ExternalReplicationStopReason;
use super::translate::{HEADER_BYTES, TABLE_ID_BYTES, binlog, kind};
use crate::{Flavour, MysqlVersion};

const FIRST_WITH_LATE_END: MysqlVersion = MysqlVersion(11, 5, 0);
/// 2038-01-19 03:14:07.999999 in a row image. The end in 2106 differs in the first byte.
const EARLY_END: [u8; 7] = [0x7f, 0xff, 0xff, 0xff, 0x0f, 0x42, 0x3f];
const UPDATE_ROWS: u8 = 24;

/// Converts the statements of one applier session.
pub(super) struct RowEndTimestampConverter {
    is_needed: bool,
    /// By database and table, the index of the column with the row's end; none for a table without versions.
    columns: BTreeMap<(Vec<u8>, Vec<u8>), Option<usize>>,
}

impl RowEndTimestampConverter {
    /// A later source never logs the earlier end for a current row, so only the applying server's version matters.
    pub(super) fn new(flavour: Flavour, version: MysqlVersion) -> RowEndTimestampConverter {
        RowEndTimestampConverter {
            is_needed: flavour == Flavour::Mariadb && version >= FIRST_WITH_LATE_END,
            columns: BTreeMap::new(),
        }
    }

    /// The statement to run in place of `sql`. `session` must have run all statements before it.
    pub(super) async fn convert(
        &mut self,
        session: &mut Conn,
        sql: Vec<u8>,
    ) -> Result<Vec<u8>, ExternalReplicationStopReason> {
        let encoded = sql.strip_prefix(b"BINLOG '").filter(|_| self.is_needed);
        let Some(encoded) = encoded.and_then(|rest| rest.strip_suffix(b"'")) else {
            // It may change a table.
            self.columns.clear();
            return Ok(sql);
        };
        let mut events = STANDARD
            .decode(encoded)
            .map_err(ExternalReplicationStopReason::damaged)?;
        if memchr::memmem::find(&events, &EARLY_END).is_none() {
            return Ok(sql);
        }
        let mut tables = BTreeMap::new();
        let mut rest = &mut events[..];
        while !rest.is_empty() {
            let bytes = rest
                .get(9..)
                .and_then(|header| EventFieldCursor(header).number(4));
            let bytes = bytes.and_then(|bytes| usize::try_from(bytes).ok());
            let event = bytes
                .filter(|bytes| *bytes > HEADER_BYTES + TABLE_ID_BYTES)
                .and_then(|bytes| rest.split_off_mut(..bytes))
                .ok_or_else(unreadable)?;
            let id = event[HEADER_BYTES..][..TABLE_ID_BYTES].to_vec();
            if event[4] == kind::TABLE_MAP {
                let table = table_of(event).ok_or_else(unreadable)?;
                if let Some(column) = self.column_of(session, &table).await? {
                    tables.insert(id, (table, column));
                }
            } else if let Some((table, column)) = tables.get(&id) {
                for at in early_ends(event, table, *column).ok_or_else(unreadable)? {
                    event[at] = 0xff;
                }
            }
        }
        Ok(binlog(&events).into_bytes())
    }

    async fn column_of(
        &mut self,
        session: &mut Conn,
        table: &TableMapEvent<'_>,
    ) -> Result<Option<usize>, ExternalReplicationStopReason> {
        let name = (
            table.database_name_raw().to_vec(),
            table.table_name_raw().to_vec(),
        );
        if let Some(known) = self.columns.get(&name) {
            return Ok(*known);
        }
        let [database, table] = [&name.0, &name.1].map(hex::encode);
        let named =
            format!("table_schema = _utf8mb4 X'{database}' AND table_name = _utf8mb4 X'{table}'");
        // Implicit columns are not listed. They follow the others, the start before the end.
        let query = format!(
            "SELECT (SELECT COALESCE(MAX(IF(generation_expression = 'ROW END', ordinal_position - 1, NULL)), COUNT(*) + 1) \
             FROM information_schema.columns WHERE {named}) \
             FROM information_schema.tables WHERE {named} AND table_type = 'SYSTEM VERSIONED'"
        );
        let column = session.query_first(query).await?;
        self.columns.insert(name, column);
        Ok(column)
    }
}

fn unreadable() -> ExternalReplicationStopReason {
    ExternalReplicationStopReason::fatal(
        "The rows of a system-versioned table cannot be converted for this version",
    )
}

fn table_of(event: &[u8]) -> Option<TableMapEvent<'static>> {
    let format = FormatDescriptionEvent::new(BinlogVersion::Version4);
    let event = Event::read(&format, event).ok()?;
    Some(event.read_event::<TableMapEvent<'_>>().ok()?.into_owned())
}

/// The offsets in a rows event at which the column `end` has the earlier versions' last time.
fn early_ends(event: &[u8], table: &TableMapEvent<'_>, end: usize) -> Option<Vec<usize>> {
    let mut fields = EventFieldCursor(event.get(HEADER_BYTES + TABLE_ID_BYTES + 2..)?);
    let count = match fields.number(1)? {
        0xfc => fields.number(2)?,
        count => count,
    };
    let is_set = |bits: &[u8], at: usize| bits[at / 8] >> (at % 8) & 1 == 1;
    // An update has an image before and one after, each with its own columns.
    let mut images = Vec::new();
    for _ in 0..=usize::from(event[4] == UPDATE_ROWS) {
        let bits = fields.bytes(count.div_ceil(8))?;
        let columns = (0..usize::try_from(count).ok()?).filter(|at| is_set(bits, *at));
        images.push(Vec::from_iter(columns));
    }
    let mut found = Vec::new();
    while !fields.0.is_empty() && images.iter().any(|columns| !columns.is_empty()) {
        for columns in &images {
            let nulls = fields.bytes(columns.len().div_ceil(8) as u64)?;
            for (_, column) in columns.iter().enumerate().filter(|it| !is_set(nulls, it.0)) {
                let kind = table.get_column_type(*column).ok()??;
                let is_end = *column == end && kind == ColumnType::MYSQL_TYPE_TIMESTAMP2;
                if is_end && fields.0.starts_with(&EARLY_END) {
                    found.push(event.len() - fields.0.len());
                }
                let shape = (kind, table.get_column_metadata(*column)?, false, false);
                let mut values = ParseBuf(fields.0);
                values.parse::<BinlogValue<'_>>(shape).ok()?;
                fields.0 = values.0;
            }
        }
    }
    Some(found)
}
