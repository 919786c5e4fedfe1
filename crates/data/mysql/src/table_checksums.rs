//! Checksums of a MySQL's or MariaDB's tables under one snapshot, by ranges of their primary keys.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use mysql_async::{Row, Value};
use quorate_engines::{
    ChecksumComparison, ChecksumQueryResult, EngineError, RestoreCheckChecksums,
    TableChecksumCursor, blocking,
};

use crate::admin::{MysqlAdminConnector, identifier};
use crate::binlog_archiving::logged_by;
use crate::changes_near_snapshot::{ChecksumPassBinlogBounds, ChecksumUnsafeTables};
use crate::flavour::Flavour;
use crate::pitr_replay::parse_transactions;
use crate::running_server::RunningMysql;

const DOING: &str = "take checksums";
/// Target size of one checksummed range. A user's `ALTER TABLE`, or a write to a non-transactional table, waits for at most one
/// range.
const PART_BYTES: u64 = 8 << 20;
const PART_ROWS_MAX: u64 = 50_000;
/// Timeout for queries that block no user: listing all tables, and checksumming a restored copy.
const SLOW_MAX: Duration = Duration::from_secs(600);
/// A delay for statements to become visible: MariaDB logs some shortly before other sessions see their effect.
const SETTLE: Duration = Duration::from_millis(200);
/// The most attempts at a consistent snapshot on MySQL. It is retaken if a transaction was being committed meanwhile.
const ATTEMPTS_MAX: u32 = 50;

pub(crate) const SESSION: &str =
    "SET SESSION sql_mode = '', time_zone = '+00:00', lock_wait_timeout = 1, NAMES utf8mb4";
/// Lists the tables to checksum. MariaDB's sequences are excluded, since snapshots do not cover them.
const TABLES: &str = "SELECT table_schema, table_name, engine, avg_row_length FROM information_schema.tables \
    WHERE engine IS NOT NULL AND table_type <> 'SEQUENCE' \
    AND table_schema NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema')";
/// Lists the tables that foreign key cascades can change. The binlog does not record such changes.
const CASCADED: &str = "SELECT constraint_schema, table_name FROM information_schema.referential_constraints \
    WHERE delete_rule IN ('CASCADE', 'SET NULL') OR update_rule IN ('CASCADE', 'SET NULL')";
/// The storage engines whose tables are checksummed. Others keep their rows elsewhere, or lose them at each start.
pub(crate) const KEEP_ROWS: [&str; 3] = ["InnoDB", "MyISAM", "Aria"];
/// Primary key types that allow reading by ranges: their index order matches comparison with a string literal.
const KEY_TYPES: &str = "'tinyint', 'smallint', 'mediumint', 'int', 'bigint', 'decimal', 'char', 'varchar', 'binary', \
    'varbinary', 'date', 'datetime', 'timestamp', 'uuid'";

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct TableToChecksum {
    database: String,
    name: String,
    engine: String,
    row_bytes: u64,
}

/// The two sessions of a checksum pass: one holds the snapshot, and the other reads the current table definitions.
struct ChecksumSessions {
    held: MysqlAdminConnector,
    definitions: MysqlAdminConnector,
    deadline: Instant,
}

impl RunningMysql {
    /// Checksums tables until the deadline, resuming where the previous call stopped.
    ///
    /// # Errors
    /// [`EngineError::Mysql`], [`EngineError::Timeout`], [`EngineError::Io`].
    pub async fn checksums(
        &self,
        from: Option<TableChecksumCursor>,
        deadline: Instant,
    ) -> Result<RestoreCheckChecksums, EngineError> {
        let flavour = self.flavour();
        let reader = ChecksumSessions::open(self, deadline).await?;
        let before = parse_transactions(flavour, &one(&reader.held, logged_by(flavour)).await?);
        tokio::time::sleep(SETTLE).await;
        let mut sums = RestoreCheckChecksums {
            is_from_start: from.is_none(),
            seen: reader.take_snapshot(flavour).await?,
            ..RestoreCheckChecksums::default()
        };
        // MySQL cannot tell which of the transactions that were committing are in the checksum's snapshot. So record the binlog's
        // end, as an upper bound on them.
        let unsure_until = match flavour {
            Flavour::Mariadb => None,
            Flavour::Mysql => Some(self.log_end("").await?),
        };
        let from = from.unwrap_or_default();
        let tables = reader.tables().await?;
        let is_due = |table: &&TableToChecksum| {
            (&table.database, &table.name) >= (&from.database, &from.table)
        };
        for table in tables.iter().filter(is_due) {
            let is_begun = table.database == from.database && table.name == from.table;
            let key = from.from.clone().filter(|_| is_begun);
            sums.next = reader.read(table, key, &mut sums).await?;
            if sums.next.is_some() {
                break;
            }
        }
        drop(reader);
        let window = ChecksumPassBinlogBounds {
            before,
            seen: parse_transactions(flavour, &sums.seen),
            unsure_until,
        };
        let data = self.paths().data();
        let touched = blocking(move || ChecksumUnsafeTables::read(&data, &window)).await;
        let touched = touched.map_err(EngineError::io(DOING))?;
        if touched.has_unsure_rows() {
            let rows = self.session().ask_within(SLOW_MAX, DOING, CASCADED).await?;
            let cascaded: BTreeSet<_> = rows
                .iter()
                .map(|row| (column(row, 0), column(row, 1)))
                .collect();
            sums.mark_unreliable(|part| {
                cascaded.contains(&(part.database.clone(), part.table.clone()))
            });
        }
        let is_outside_innodb = |part: &ChecksumQueryResult| {
            let found = tables
                .binary_search_by_key(&(&part.database, &part.table), |t| (&t.database, &t.name));
            found.is_ok_and(|at| tables[at].engine != "InnoDB")
        };
        sums.mark_unreliable(|part| {
            touched.may_differ(&part.database, &part.table, is_outside_innodb(part))
        });
        Ok(sums)
    }

    /// Runs the source server's checksum queries on this restored server, and compares the results.
    ///
    /// # Errors
    /// [`EngineError::Mysql`], [`EngineError::Timeout`].
    pub async fn compare(
        &self,
        sums: &RestoreCheckChecksums,
    ) -> Result<ChecksumComparison, EngineError> {
        let session = self.session();
        let mut answers = Vec::new();
        session.ask(DOING, SESSION).await?;
        for part in &sums.parts {
            let rows = session.ask_within(SLOW_MAX, DOING, &part.query).await;
            answers.push(unless_refused(rows)?.map(|rows| first(&rows)));
        }
        Ok(sums.compare(&answers))
    }
}

impl ChecksumSessions {
    async fn open(
        server: &RunningMysql,
        deadline: Instant,
    ) -> Result<ChecksumSessions, EngineError> {
        // Limit the statement time: a table without a usable key is read in one query, however large it is.
        let limit = match server.flavour() {
            Flavour::Mariadb => "SET SESSION max_statement_time = 2",
            Flavour::Mysql => "SET SESSION max_execution_time = 2000",
        };
        let held = server.session();
        let definitions = server.session();
        for sql in [
            SESSION,
            limit,
            "SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ",
        ] {
            held.ask(DOING, sql).await?;
        }
        definitions.ask(DOING, SESSION).await?;
        Ok(ChecksumSessions {
            held,
            definitions,
            deadline,
        })
    }

    /// Takes a consistent snapshot, and returns the GTIDs that it certainly includes.
    async fn take_snapshot(&self, flavour: Flavour) -> Result<String, EngineError> {
        const START: &str = "START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY";
        const OF_SNAPSHOT: &str = "SELECT BINLOG_GTID_POS(MAX(IF(variable_name LIKE '%file', variable_value, NULL)), \
            MAX(IF(variable_name LIKE '%position', variable_value, NULL))) \
            FROM information_schema.session_status WHERE variable_name IN ('binlog_snapshot_file', 'binlog_snapshot_position')";
        const SINCE: &str = "SELECT CONCAT(@@GLOBAL.gtid_owned, @@GLOBAL.gtid_executed)";
        let mut seen = String::new();
        for _ in 0..ATTEMPTS_MAX {
            seen = one(&self.held, logged_by(flavour)).await?;
            self.held.ask(DOING, START).await?;
            if flavour == Flavour::Mariadb {
                seen = one(&self.held, OF_SNAPSHOT).await?;
                break;
            }
            if one(&self.held, SINCE).await? == seen {
                break;
            }
        }
        self.held.ask(DOING, "SAVEPOINT part").await?;
        Ok(seen)
    }

    async fn tables(&self) -> Result<Vec<TableToChecksum>, EngineError> {
        let rows = self.definitions.ask_within(SLOW_MAX, DOING, TABLES).await?;
        let table = |row: &Row| TableToChecksum {
            database: column(row, 0),
            name: column(row, 1),
            engine: column(row, 2),
            row_bytes: column(row, 3).parse().unwrap_or(0),
        };
        let mut tables: Vec<TableToChecksum> = rows.iter().map(table).collect();
        tables.sort();
        Ok(tables)
    }

    /// Checksums a table range by range, from a given key. Returns where it stopped, unless it reached the table's end.
    async fn read(
        &self,
        table: &TableToChecksum,
        mut key: Option<String>,
        sums: &mut RestoreCheckChecksums,
    ) -> Result<Option<TableChecksumCursor>, EngineError> {
        let part = |query, answer| ChecksumQueryResult {
            database: table.database.clone(),
            table: table.name.clone(),
            query,
            answer,
            is_certain: true,
        };
        loop {
            if !sums.parts.is_empty() && Instant::now() >= self.deadline {
                return Ok(Some(TableChecksumCursor {
                    database: table.database.clone(),
                    table: table.name.clone(),
                    from: key,
                }));
            }
            if key.is_none() {
                let query = format!(
                    "SELECT engine FROM information_schema.tables WHERE {}",
                    table.is_named()
                );
                sums.parts.push(part(query, table.engine.clone()));
            }
            if !KEEP_ROWS.contains(&table.engine.as_str()) {
                return Ok(None);
            }
            let read = unless_refused(self.rows(table, key.as_deref()).await)?;
            // Release the table's metadata lock but keep the snapshot. This fails if the session has lost its snapshot.
            self.held.ask(DOING, "ROLLBACK TO SAVEPOINT part").await?;
            let Some((query, answer, next)) = read else {
                sums.unread
                    .insert(format!("{}.{}", table.database, table.name));
                return Ok(None);
            };
            sums.parts.push(part(query, answer));
            key = next;
            if key.is_none() {
                return Ok(None);
            }
        }
    }

    /// Checksums the range of a table's rows that starts at a primary key. Returns the query, its result, and the next range's
    /// first key.
    async fn rows(
        &self,
        table: &TableToChecksum,
        from: Option<&str>,
    ) -> Result<(String, String, Option<String>), EngineError> {
        let named = format!(
            "{}.{}",
            identifier(&table.database),
            identifier(&table.name)
        );
        let mut range = vec![String::from("TRUE")];
        let mut next = None;
        if let Some(key) = self.key(table).await? {
            let rows = (PART_BYTES / table.row_bytes.max(1)).clamp(1, PART_ROWS_MAX);
            let above = from
                .map(|from| format!("WHERE {key} > {from}"))
                .unwrap_or_default();
            let last =
                format!("SELECT {key} FROM {named} {above} ORDER BY 1 LIMIT 1 OFFSET {rows}");
            let found = self.held.ask(DOING, &last).await?;
            next = found
                .first()
                .and_then(|row| row.as_ref(0))
                .map(|value| value.as_sql(false));
            range.extend(from.map(|from| format!("{key} >= {from}")));
            range.extend(next.as_ref().map(|next| format!("{key} < {next}")));
        }
        // Leave generated columns out of the checksum. They either derive from other columns, or differ between servers, as the ids
        // of system-versioned tables do.
        let stored = format!(
            "SELECT column_name FROM information_schema.columns WHERE {} AND COALESCE(generation_expression, '') = '' \
             ORDER BY ordinal_position",
            table.is_named()
        );
        let value = |row: &Row| {
            format!(
                ", IFNULL(CRC32(CAST({} AS BINARY)), '')",
                identifier(&column(row, 0))
            )
        };
        let values: String = self
            .definitions
            .ask(DOING, &stored)
            .await?
            .iter()
            .map(value)
            .collect();
        let query = format!(
            "SELECT CONCAT_WS(' ', COUNT(*), SUM(CRC32(CONCAT_WS(',', ''{values})))) FROM {named} WHERE {}",
            range.join(" AND ")
        );
        let answer = one(&self.held, &query).await?;
        Ok((query, answer, next))
    }

    /// The first column of the primary key, if the table can be read by ranges of it.
    async fn key(&self, table: &TableToChecksum) -> Result<Option<String>, EngineError> {
        let is_named = table.is_named();
        let query = format!(
            "SELECT column_name FROM information_schema.columns WHERE {is_named} AND data_type IN ({KEY_TYPES}) AND column_name = \
             (SELECT column_name FROM information_schema.statistics \
               WHERE {is_named} AND index_name = 'PRIMARY' AND seq_in_index = 1 AND sub_part IS NULL)"
        );
        let found = self.definitions.ask(DOING, &query).await?;
        Ok(found.first().map(|row| identifier(&column(row, 0))))
    }
}

impl TableToChecksum {
    /// The SQL condition that selects this table's rows in `information_schema`.
    fn is_named(&self) -> String {
        let [database, name] = [&self.database, &self.name].map(hex::encode);
        format!("table_schema = _utf8mb4 X'{database}' AND table_name = _utf8mb4 X'{name}'")
    }
}

async fn one(session: &MysqlAdminConnector, query: &str) -> Result<String, EngineError> {
    Ok(first(&session.ask(DOING, query).await?))
}

pub(crate) fn first(rows: &[Row]) -> String {
    rows.first().map(|row| column(row, 0)).unwrap_or_default()
}

/// A column's value as text; empty for NULL.
pub(crate) fn column(row: &Row, at: usize) -> String {
    match row.as_ref(at) {
        Some(Value::Bytes(bytes)) => String::from_utf8_lossy(bytes).into_owned(),
        _ => String::new(),
    }
}

/// Maps the server's refusal of a query to `None`: the table may be locked, slow or dropped.
fn unless_refused<T>(reply: Result<T, EngineError>) -> Result<Option<T>, EngineError> {
    match reply {
        Err(error) if error.mysql_code().is_some() => {
            tracing::info!(%error, "a table gives no checksum");
            Ok(None)
        }
        reply => reply.map(Some),
    }
}
