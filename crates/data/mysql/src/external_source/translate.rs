//! Translates a source's binlog events into SQL for a session. Pure.
//!
//! Rows go to the server as they came, in `BINLOG` statements: it applies them as a follower would, without running triggers.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use mysql_async::binlog::BinlogChecksumAlg::BINLOG_CHECKSUM_ALG_CRC32 as CRC32;
use mysql_async::binlog::events::{Event, QueryEvent};

use super::binlog_position::{ExternalBinlogPosition, ExternalSourceGtid};
use super::current_user_rewrite::on_behalf_of;
use super::statement_context_sql::{self, EventFieldCursor};
use super::stop_reason::ExternalReplicationStopReason;
use crate::admin::identifier;
use crate::flavour::Flavour;
use crate::semi_sync::USER_PREFIX;

/// Binlog event types. Those from 160 on are MariaDB's.
pub(super) mod kind {
    pub(super) const QUERY: u8 = 2;
    pub(super) const ROTATE: u8 = 4;
    pub(super) const INTVAR: u8 = 5;
    pub(super) const RAND: u8 = 13;
    pub(super) const USER_VAR: u8 = 14;
    pub(crate) const FORMAT: u8 = 15;
    pub(super) const XID: u8 = 16;
    pub(crate) const TABLE_MAP: u8 = 19;
    pub(super) const HEARTBEAT: u8 = 27;
    pub(super) const GTID: u8 = 33;
    pub(super) const ANONYMOUS_GTID: u8 = 34;
    pub(super) const XA_PREPARE: u8 = 38;
    pub(super) const TAGGED_GTID: u8 = 42;
    pub(super) const MARIADB_GTID: u8 = 162;
    pub(super) const COMPRESSED_QUERY: u8 = 165;
    pub(super) const ROWS: [u8; 7] = [23, 24, 25, 30, 31, 32, 39];
    /// Event types to skip: binlog control events, and the wrapper of a compressed transaction, which the client library unpacks.
    pub(super) const NOTES: [u8; 11] = [3, 28, 29, 35, 36, 37, 40, 160, 161, 163, 164];
}

pub(super) const HEADER_BYTES: usize = 19;
pub(super) const TABLE_ID_BYTES: usize = 6;
/// Flag bits of row events, of all events, and of MariaDB's GTID events, in that order.
const ENDS_STATEMENT: u8 = 1;
const NEEDS_NO_DATABASE: u16 = 8;
const STANDS_ALONE: u64 = 1;
/// Target size of the row events in one `BINLOG` statement, far below any `max_allowed_packet` in use.
const ROWS_BYTES_MAX: usize = 256 << 10;
/// The errors of a shutdown, a broken connection, a KILL and a timeout. They could have come at any point of a statement.
const INTERRUPTIONS: [u16; 9] = [1053, 1158, 1159, 1160, 1161, 1317, 1927, 1969, 3024];
/// Prefixes of the housekeeping statements that RDS runs on its own tables.
const HOUSEKEEPING: [&str; 3] = [
    "INSERT INTO mysql.rds_",
    "DELETE FROM mysql.rds_",
    "UPDATE mysql.rds_",
];
/// The tables of the schema `mysql` that hold accounts, rights and routines. Their layout depends on the version.
const DEFINITIONS: &str = "user global_priv db tables_priv columns_priv procs_priv proxies_priv roles_mapping global_grants \
    role_edges default_roles proc";

#[derive(Debug, PartialEq, Eq)]
pub(super) enum ExternalBinlogApplyStep {
    /// A transaction from the external source's binlog begins.
    Begin,
    Run(Vec<u8>),
    /// A statement that has failed half way at the source, with this error. It must do the same here.
    RunFailing(Vec<u8>, u16),
    /// The next replicated statement commits implicitly, so after a crash it would be unknown whether it ran. Holds the statement's
    /// first words.
    Doubt(String),
    /// The transaction has changed a table outside InnoDB. MySQL refuses that after changes to other tables, so it commits alone.
    Nontransactional,
    /// The replicated transaction is complete. Holds the source's binlog position after it.
    Commit(ExternalBinlogPosition),
    /// The source has sent all of its binlog, up to this position.
    Idle(ExternalBinlogPosition),
}

pub(super) struct BinlogToSqlTranslator {
    flavour: Flavour,
    /// The position in the source's binlog after the last complete transaction.
    place: ExternalBinlogPosition,
    /// The binlog offset read so far: the end position in the last event that had one.
    read_to: u64,
    gtid: Option<ExternalSourceGtid>,
    is_begun: bool,
    /// Whether the current binlog transaction continues until an event ends it. Otherwise it is a single statement.
    is_open: bool,
    skips: bool,
    /// Whether this server will replace the source, and so must have its accounts.
    is_green: bool,
    /// The binlog's table map events for the current statement. `left_out` has the ids of the statement's tables that are not
    /// replicated.
    tables: Vec<u8>,
    left_out: Vec<u64>,
    rows: Vec<u8>,
    last_rows_at: usize,
    steps: Vec<ExternalBinlogApplyStep>,
}

impl BinlogToSqlTranslator {
    /// Creates a translator that starts at the binlog position `place`. With `skips` it skips the first transaction.
    pub(super) fn new(
        flavour: Flavour,
        place: ExternalBinlogPosition,
        skips: bool,
        is_green: bool,
    ) -> BinlogToSqlTranslator {
        BinlogToSqlTranslator {
            flavour,
            read_to: place.position,
            place,
            gtid: None,
            is_begun: false,
            is_open: false,
            skips,
            is_green,
            tables: Vec::new(),
            left_out: Vec::new(),
            rows: Vec::new(),
            last_rows_at: 0,
            steps: Vec::new(),
        }
    }

    pub(super) fn take(
        &mut self,
        event: &Event,
    ) -> Result<Vec<ExternalBinlogApplyStep>, ExternalReplicationStopReason> {
        check_sum(event)?;
        let header = event.header();
        let fields = EventFieldCursor(event.data());
        if header.log_pos() != 0 {
            self.read_to = header.log_pos().into();
        }
        match header.event_type_raw() {
            kind::HEARTBEAT => self.steps.extend(
                (!self.is_begun).then(|| ExternalBinlogApplyStep::Idle(self.place.clone())),
            ),
            kind::ROTATE => whole(self.rotate(event))?,
            kind::FORMAT => self.describe(event),
            kind::TAGGED_GTID if self.place.gtids.is_some() => {
                return Err(unsupported("GTIDs with tags"));
            }
            kind::GTID | kind::ANONYMOUS_GTID | kind::TAGGED_GTID | kind::MARIADB_GTID => {
                whole(self.begin(event))?
            }
            kind::QUERY => self.query(event)?,
            kind::XID => self.commit(),
            kind::XA_PREPARE if self.skips => self.commit(),
            kind::COMPRESSED_QUERY if self.skips && !self.is_open => self.commit(),
            other if self.skips || kind::NOTES.contains(&other) => {}
            kind::INTVAR => self.run(whole(statement_context_sql::insert_id(fields))?),
            kind::RAND => self.run(whole(statement_context_sql::seeds(fields))?),
            kind::USER_VAR => whole(statement_context_sql::variable(fields))?
                .into_iter()
                .for_each(|sql| self.run(sql)),
            kind::TABLE_MAP => self.map_table(event)?,
            other if kind::ROWS.contains(&other) => whole(self.add_rows(event))?,
            other => {
                return Err(unsupported(&format!(
                    "events of type {other} (set binlog_format to ROW there, and log_bin_compress to OFF)"
                )));
            }
        }
        Ok(std::mem::take(&mut self.steps))
    }

    fn run(&mut self, sql: impl Into<Vec<u8>>) {
        self.steps.push(ExternalBinlogApplyStep::Run(sql.into()));
    }

    fn rotate(&mut self, event: &Event) -> Option<()> {
        let mut fields = EventFieldCursor(event.data());
        self.place.position = fields.number(8)?;
        // The first rotate event arrives before the format description says whether events have checksums. So test for a trailing
        // checksum.
        let sent = encode(event, &[]);
        let (body, sum) = sent.split_last_chunk::<4>()?;
        if crc32fast::hash(body).to_le_bytes() == *sum {
            fields.0 = fields.0.split_last_chunk::<4>()?.0;
        }
        self.place.file = String::from_utf8_lossy(fields.0).into_owned();
        Some(())
    }

    /// Passes a binlog's format description event to the applying server, changed to say that the following events have no
    /// checksums.
    fn describe(&mut self, event: &Event) {
        // A source that crashed may have left a part of a transaction at the end of a file.
        self.run("ROLLBACK");
        self.forget_transaction();
        self.run(binlog(&encode(event, &[0; 5])));
        if self.flavour == Flavour::Mysql {
            self.run("SET gtid_next = 'AUTOMATIC'");
        }
    }

    fn begin(&mut self, event: &Event) -> Option<()> {
        let mut fields = EventFieldCursor(event.data());
        match event.header().event_type_raw() {
            kind::MARIADB_GTID => {
                let number = fields.number(8)?;
                let domain = fields.number(4)?.try_into().ok()?;
                let server = event.header().server_id();
                self.gtid = Some(ExternalSourceGtid::Mariadb {
                    domain,
                    server,
                    number,
                });
                self.is_open = fields.number(1)? & STANDS_ALONE == 0;
            }
            kind::GTID => {
                let server = fields.bytes(17)?[1..].try_into().ok()?;
                self.gtid = Some(ExternalSourceGtid::Mysql {
                    server,
                    number: fields.number(8)?,
                });
            }
            _ => {}
        }
        self.is_begun = true;
        self.steps.push(ExternalBinlogApplyStep::Begin);
        Some(())
    }

    fn commit(&mut self) {
        self.send_rows();
        self.place.position = self.read_to;
        if let Some(gtid) = &self.gtid {
            self.place.pass(gtid);
        }
        self.forget_transaction();
        self.skips = false;
        self.steps
            .push(ExternalBinlogApplyStep::Commit(self.place.clone()));
    }

    fn forget_transaction(&mut self) {
        (self.gtid, self.is_begun, self.is_open) = (None, false, false);
        self.rows.clear();
        self.tables.clear();
        self.left_out.clear();
    }

    fn query(&mut self, event: &Event) -> Result<(), ExternalReplicationStopReason> {
        let query: QueryEvent<'_> = event
            .read_event()
            .map_err(ExternalReplicationStopReason::damaged)?;
        let sql = query.query_raw();
        if begins(sql, &["XA "]) && !self.skips {
            return Err(unsupported("XA transactions"));
        }
        if sql == b"BEGIN" || begins(sql, &["XA START"]) {
            (self.is_begun, self.is_open) = (true, true);
        } else if sql == b"COMMIT" {
            self.steps.push(ExternalBinlogApplyStep::Nontransactional);
            self.is_open = false;
        } else if sql == b"ROLLBACK" {
            self.run(sql);
            self.is_open = false;
        } else if !self.skips && !begins(sql, &HOUSEKEEPING) && !is_about_standby(sql) {
            self.run_statement(event, &query)?;
        }
        if !self.is_open {
            self.commit();
        }
        Ok(())
    }

    fn run_statement(
        &mut self,
        event: &Event,
        query: &QueryEvent<'_>,
    ) -> Result<(), ExternalReplicationStopReason> {
        let header = event.header();
        let sql = query.query_raw();
        let session = whole(statement_context_sql::session(
            query,
            header.timestamp(),
            self.flavour,
        ))?;
        if session.is_uncommitted {
            return Ok(());
        }
        if INTERRUPTIONS.contains(&query.error_code()) {
            let why = format!(
                "A statement was interrupted half way at the source: {}",
                first_words(query)
            );
            return Err(ExternalReplicationStopReason::Lasting(
                query.error_code(),
                why,
            ));
        }
        // A DDL statement commits implicitly. Check the text too, because `CREATE TABLE … SELECT` is logged inside a transaction.
        if !self.is_open || begins(sql, &["CREATE TABLE", "CREATE OR REPLACE TABLE"]) {
            self.steps
                .push(ExternalBinlogApplyStep::Doubt(first_words(query)));
        }
        if !query.schema_raw().is_empty() && header.flags_raw() & NEEDS_NO_DATABASE == 0 {
            self.run("SET character_set_client = utf8mb4");
            self.run(format!("USE {}", identifier(&query.schema())));
        }
        session.settings.into_iter().for_each(|sql| self.run(sql));
        // As on a replica. Without it, MariaDB's EXCHANGE PARTITION waits for its own locks.
        if !self.is_open {
            self.run("SET autocommit = 1");
        }
        // MariaDB also logs the missing tables of a DROP that has failed, and no error.
        if self.flavour == Flavour::Mariadb && begins(sql, &["DROP TABLE", "DROP SEQUENCE"]) {
            self.run("SET sql_if_exists = 1");
        }
        let mut statements = match session.invoker {
            Some(invoker) => on_behalf_of(&invoker, sql, self.flavour),
            None => vec![sql.to_vec()],
        };
        if let code @ 1.. = query.error_code() {
            self.steps.push(ExternalBinlogApplyStep::RunFailing(
                statements.remove(0),
                code,
            ));
        }
        statements.into_iter().for_each(|sql| self.run(sql));
        if !self.is_open {
            self.run("SET autocommit = 0");
        }
        Ok(())
    }

    fn map_table(&mut self, event: &Event) -> Result<(), ExternalReplicationStopReason> {
        let mut fields = EventFieldCursor(event.data());
        let table = whole(fields.number(TABLE_ID_BYTES as u64))?;
        let _flags = fields.number(2);
        if whole(fields.counted(1))? != b"mysql" {
            self.tables.extend(encode(event, &[]));
            return Ok(());
        }
        let _terminator = fields.bytes(1);
        let name = String::from_utf8_lossy(whole(fields.counted(1))?);
        if self.is_green && DEFINITIONS.split(' ').any(|it| it == name) {
            return Err(unsupported(&format!("a direct write to mysql.{name}")));
        }
        // Skip row changes to tables of the `mysql` schema: the external source and this server each keep their own.
        self.left_out.push(table);
        Ok(())
    }

    fn add_rows(&mut self, event: &Event) -> Option<()> {
        let mut fields = EventFieldCursor(event.data());
        let table = fields.number(TABLE_ID_BYTES as u64)?;
        let flags = fields.bytes(2)?[0];
        if !self.left_out.contains(&table) {
            self.last_rows_at = self.rows.len();
            self.rows.extend(encode(event, &[]));
        }
        if flags & ENDS_STATEMENT != 0 {
            self.send_rows();
            self.tables.clear();
            self.left_out.clear();
        } else if self.rows.len() >= ROWS_BYTES_MAX {
            self.send_rows();
        }
        Some(())
    }

    /// Emits the buffered row events as one `BINLOG` statement.
    fn send_rows(&mut self) {
        let mut rows = std::mem::take(&mut self.rows);
        if let Some(flags) = rows.get_mut(self.last_rows_at + HEADER_BYTES + TABLE_ID_BYTES) {
            *flags |= ENDS_STATEMENT;
            self.run(binlog(&[&self.tables[..], &rows].concat()));
        }
    }
}

/// The text of a logged statement before its first string literal, which may be a password.
fn first_words(query: &QueryEvent<'_>) -> String {
    query
        .query()
        .chars()
        .take_while(|c| !['\'', '"'].contains(c))
        .collect()
}

fn check_sum(event: &Event) -> Result<(), ExternalReplicationStopReason> {
    let footer = event.footer();
    // Do not verify the checksum of the binlog's format description event: the source modifies that event while sending it.
    let is_summed = footer.get_checksum_enabled()
        && footer.get_checksum_alg() == Ok(Some(CRC32))
        && event.header().event_type_raw() != kind::FORMAT;
    if is_summed && event.checksum() != Some(event.calc_checksum(CRC32).to_le_bytes()) {
        return Err(ExternalReplicationStopReason::damaged(
            "an event has a wrong checksum",
        ));
    }
    Ok(())
}

/// Serializes a binlog event, with `tail` instead of its checksum.
fn encode(event: &Event, tail: &[u8]) -> Vec<u8> {
    let header = event.header();
    let bytes = (HEADER_BYTES + event.data().len() + tail.len()) as u64;
    [
        &header.timestamp().to_le_bytes()[..],
        &[header.event_type_raw()],
        &header.server_id().to_le_bytes(),
        &bytes.to_le_bytes()[..4],
        &header.log_pos().to_le_bytes(),
        &header.flags_raw().to_le_bytes(),
        event.data(),
        tail,
    ]
    .concat()
}

pub(super) fn binlog(events: &[u8]) -> String {
    format!("BINLOG '{}'", STANDARD.encode(events))
}

fn begins(sql: &[u8], any: &[&str]) -> bool {
    any.iter().any(|words| {
        sql.get(..words.len())
            .is_some_and(|first| first.eq_ignore_ascii_case(words.as_bytes()))
    })
}

fn whole<T>(read: Option<T>) -> Result<T, ExternalReplicationStopReason> {
    read.ok_or_else(|| ExternalReplicationStopReason::damaged("an event is truncated"))
}

fn unsupported(what: &str) -> ExternalReplicationStopReason {
    ExternalReplicationStopReason::fatal(format!(
        "The source has logged {what}, which cannot be replicated"
    ))
}

/// Whether a statement manages the account of the source's standby. That account is of no use on this server.
fn is_about_standby(sql: &[u8]) -> bool {
    begins(
        sql,
        &[
            "CREATE USER",
            "ALTER USER",
            "DROP USER",
            "GRANT REPLICATION",
        ],
    ) && String::from_utf8_lossy(sql).contains(USER_PREFIX)
}
