//! A read replica's run to a stop point, which users ask for with `mysql.rds_start_replication_until`.
//!
//! The procedures only record the request, in a row that is never logged. The node starts the run and ends it, as only it may change
//! the replica's source and delay. Each request has a new `turn`, and the node's writes are conditional on it.

use std::fmt;
use std::time::{Duration, Instant};

use futures_util::StreamExt;
use mysql_async::BinlogStreamRequest;
use mysql_async::prelude::Queryable;
use quorate_engines::EngineError;

use super::mysql::{ask_source, executed_by};
use super::replica_control::{FollowerSourceSettings, set_source, text};
use crate::admin::literal;
use crate::binlog::is_between_transactions;
use crate::flavour::Flavour;
use crate::gtid_domains::transactions_until;
use crate::gtid_set::GtidSet;
use crate::procedures::{FOLLOWS, refuse};
use crate::read_only::UNLOGGED;
use crate::running_server::RunningMysql;
use crate::semi_sync::NO_SUCH_TABLE;

const DOING: &str = "replicate to a stop point";
const TABLE: &str = "mysql.rds_stop_point";
/// A copy of the replica's data has the row too, but another server id.
const IS_OPEN: &str = "asked_of = @@GLOBAL.server_id";
/// How often a procedure looks for the end of a run, at ten times a second.
const POLLS_MAX: u32 = 150;
const POLL_EVERY: Duration = Duration::from_millis(50);
/// The error with which a source refuses a position that its binlog lacks.
const NOT_THERE: u16 = 1236;

pub(crate) const TABLES: [&str; 2] = [
    "CREATE TABLE IF NOT EXISTS mysql.rds_stop_point (id INT NOT NULL PRIMARY KEY, turn BIGINT NOT NULL DEFAULT 0, \
     asked_of BIGINT, has_begun BOOL NOT NULL DEFAULT 0, file VARCHAR(512), position BIGINT, gtid VARCHAR(512), \
     outcome VARCHAR(512)) ENGINE = InnoDB DEFAULT CHARSET = utf8mb4",
    "INSERT IGNORE INTO mysql.rds_stop_point (id) VALUES (1)",
];

/// The signatures and bodies of the procedures that ask for a run.
pub(crate) fn procedures(flavour: Flavour) -> [(String, String); 2] {
    let (form, example) = match flavour {
        Flavour::Mariadb => ("^[0-9]{1,10}-[0-9]{1,10}-[0-9]{1,18}$", "0-1-100"),
        Flavour::Mysql => ("^[0-9a-fA-F-]{36}:[1-9][0-9]{0,17}$", "UUID:100"),
    };
    let bad_gtid = refuse(
        &format!("(last_gtid REGEXP '{form}') IS NOT TRUE"),
        &format!("The GTID must be of the form {example}"),
    );
    let bad_position = refuse(
        "(log_name <> '' AND log_position BETWEEN 4 AND 4294967295) IS NOT TRUE",
        "Name a binary log file of the source, and a position of 4 or more",
    );
    [
        (
            String::from(
                "rds_start_replication_until(IN log_name VARCHAR(512), IN log_position BIGINT)",
            ),
            request(
                &bad_position,
                "file = log_name, position = log_position, gtid = NULL",
            ),
        ),
        (
            String::from("rds_start_replication_until_gtid(IN last_gtid VARCHAR(512))"),
            request(
                &bad_gtid,
                "file = NULL, position = NULL, gtid = LOWER(last_gtid)",
            ),
        ),
    ]
}

fn request(checks: &str, point: &str) -> String {
    let no_replica = refuse(&format!("NOT {FOLLOWS}"), "Call this on a read replica");
    format!(
        "BEGIN DECLARE looks INT DEFAULT 0; DECLARE ended VARCHAR(512); {no_replica} {checks} \
         COMMIT; STOP REPLICA; SET SESSION sql_log_bin = 0; \
         UPDATE {TABLE} SET turn = turn + 1, asked_of = @@GLOBAL.server_id, has_begun = 0, outcome = NULL, {point}; \
         COMMIT; SET SESSION sql_log_bin = 1; {} \
         SELECT outcome INTO ended FROM {TABLE}; COMMIT; \
         IF ended <> '{reached}' THEN SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = ended; END IF; \
         SELECT COALESCE(ended, 'Replication runs to the stop point. An event tells when it has stopped.') AS Message; END",
        await_end(),
        reached = StopPointOutcome::Reached,
    )
}

fn await_end() -> String {
    format!(
        "WHILE looks < {POLLS_MAX} DO \
           SELECT IF(MAX({IS_OPEN}), looks + 1, {POLLS_MAX}) INTO looks FROM {TABLE}; COMMIT; DO SLEEP(0.1); \
         END WHILE;"
    )
}

/// The statements that end a run before a procedure starts replication, which would otherwise go on without the delay.
pub(crate) fn end_run_first() -> String {
    let is_open = format!("EXISTS (SELECT 1 FROM {TABLE} WHERE {IS_OPEN})");
    let still_open = refuse(&is_open, "Replication still runs to a stop point");
    format!(
        "IF {is_open} THEN COMMIT; STOP REPLICA; {} {still_open} END IF;",
        await_end()
    )
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum ReadReplicaStopPoint {
    /// Before the event at this position of the source's binlog.
    Position { file: String, position: u64 },
    /// After this transaction.
    Gtid(String),
}

/// How a run to a stop point has ended. Replication is stopped in each case.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StopPointOutcome {
    /// The replica has everything before the stop point.
    Reached,
    /// The source lacks the stop point. A run would never stop, and so apply what the user wants to keep out.
    NotInSource,
    /// The position is inside a transaction, which a run would apply whole.
    InsideTransaction,
    /// A user, an error, a restart or a change of the source has stopped it earlier.
    Interrupted,
}

impl fmt::Display for StopPointOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // MySQL's SIGNAL takes 128 characters at most.
        f.write_str(match self {
            StopPointOutcome::Reached => "Replication has been stopped since the replica reached the stop point.",
            StopPointOutcome::NotInSource => "Replication stays stopped: the binary log of the source does not have that stop point.",
            StopPointOutcome::InsideTransaction => "Replication stays stopped: that position is inside a transaction. Name that of its GTID event.",
            StopPointOutcome::Interrupted => "Replication has been stopped before the replica reached the stop point. Ask for it again to go on.",
        })
    }
}

/// A request to run to a stop point, until the node has ended it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicateUntilRequest {
    turn: u64,
    has_begun: bool,
    point: ReadReplicaStopPoint,
}

impl ReplicateUntilRequest {
    /// The open request on this server, if any.
    ///
    /// # Errors
    /// [`EngineError::Mysql`], [`EngineError::Timeout`].
    pub async fn read(server: &RunningMysql) -> Result<Option<ReplicateUntilRequest>, EngineError> {
        let query = format!(
            "SELECT CAST(turn AS CHAR) AS turn, CAST(has_begun AS CHAR) AS has_begun, file, \
             CAST(position AS CHAR) AS position, gtid FROM {TABLE} WHERE {IS_OPEN}"
        );
        let rows = match server.ask(DOING, &query).await {
            // A replica gets the table from its source, with its delay.
            Err(error) if error.mysql_code() == Some(NO_SUCH_TABLE) => return Ok(None),
            rows => rows?,
        };
        let number = |column| text(&rows, column).and_then(|it| it.parse::<u64>().ok());
        let position = text(&rows, "file").zip(number("position"));
        let point = position
            .map(|(file, position)| ReadReplicaStopPoint::Position { file, position })
            .or(text(&rows, "gtid").map(ReadReplicaStopPoint::Gtid));
        Ok(number("turn")
            .zip(point)
            .map(|(turn, point)| ReplicateUntilRequest {
                turn,
                has_begun: number("has_begun") == Some(1),
                point,
            }))
    }

    /// Whether replication has been started for it.
    #[must_use]
    pub fn has_begun(&self) -> bool {
        self.has_begun
    }

    /// Replicates from `source` without its delay, up to the stop point. Returns the end of a run that must not begin.
    ///
    /// # Errors
    /// [`EngineError::Mysql`], [`EngineError::Timeout`].
    pub async fn begin(
        &self,
        server: &RunningMysql,
        source: &FollowerSourceSettings,
    ) -> Result<Option<StopPointOutcome>, EngineError> {
        if let Some(end) = self.point.check(server, source).await? {
            return Ok(Some(end));
        }
        // First, so that a failure below ends the run and does not repeat it.
        self.note(server, "has_begun = 1").await?;
        let mut prompt = source.clone();
        prompt.delay_s = 0;
        set_source(server, &prompt).await?;
        let until = match (&self.point, server.flavour()) {
            (ReadReplicaStopPoint::Position { file, position }, flavour) => {
                let source = source_word(flavour);
                let file = literal(file)?;
                format!("{source}_Log_File = {file}, {source}_Log_Pos = {position}")
            }
            (ReadReplicaStopPoint::Gtid(gtid), Flavour::Mariadb) => {
                format!("master_gtid_pos = {}", literal(gtid)?)
            }
            (ReadReplicaStopPoint::Gtid(gtid), Flavour::Mysql) => {
                format!("SQL_AFTER_GTIDS = {}", literal(gtid)?)
            }
        };
        let start = format!("START REPLICA UNTIL {until}");
        server.run(DOING, &start).await?;
        Ok(None)
    }

    /// How a run that has begun has ended; none while it goes on.
    ///
    /// # Errors
    /// [`EngineError::Mysql`], [`EngineError::Timeout`].
    pub async fn outcome(
        &self,
        server: &RunningMysql,
    ) -> Result<Option<StopPointOutcome>, EngineError> {
        let status = server.ask(DOING, "SHOW REPLICA STATUS").await?;
        let column = |name: &str| text(&status, name).unwrap_or_default();
        let runs = |thread| {
            let names = ["Replica", "Slave"].map(|word| format!("{word}_{thread}_Running"));
            names
                .iter()
                .any(|name| !matches!(&*column(name), "" | "No"))
        };
        let has_failed = |thread| !matches!(&*column(&format!("Last_{thread}_Errno")), "" | "0");
        if runs("SQL") && (runs("IO") || !has_failed("IO")) {
            return Ok(None);
        }
        let is_reached = match &self.point {
            // A position stops only the applier. The replica's own position says too little: it lags if the point was passed earlier.
            ReadReplicaStopPoint::Position { .. } => runs("IO") && !has_failed("SQL"),
            ReadReplicaStopPoint::Gtid(gtid) => {
                let applied = match server.flavour() {
                    Flavour::Mariadb => "SELECT @@GLOBAL.gtid_slave_pos AS applied",
                    Flavour::Mysql => "SELECT @@GLOBAL.gtid_executed AS applied",
                };
                let applied = text(&server.ask(DOING, applied).await?, "applied");
                has_gtid(server.flavour(), &applied.unwrap_or_default(), gtid)
            }
        };
        Ok(Some(match is_reached {
            true => StopPointOutcome::Reached,
            false => StopPointOutcome::Interrupted,
        }))
    }

    /// Waits until a run that has begun has ended, for `within` at most.
    ///
    /// # Errors
    /// [`EngineError::Mysql`], [`EngineError::Timeout`].
    pub async fn wait(
        &self,
        server: &RunningMysql,
        within: Duration,
    ) -> Result<StopPointOutcome, EngineError> {
        let since = Instant::now();
        while self.has_begun && since.elapsed() < within {
            match self.outcome(server).await? {
                Some(end) => return Ok(end),
                None => tokio::time::sleep(POLL_EVERY).await,
            }
        }
        Ok(StopPointOutcome::Interrupted)
    }

    /// Tells the procedure how the run has ended. The replica must have its delay again, as users may then start it.
    ///
    /// # Errors
    /// [`EngineError::Mysql`], [`EngineError::Timeout`].
    pub async fn close(
        &self,
        server: &RunningMysql,
        end: StopPointOutcome,
    ) -> Result<(), EngineError> {
        let changes = format!("asked_of = NULL, outcome = '{end}'");
        self.note(server, &changes).await
    }

    async fn note(&self, server: &RunningMysql, changes: &str) -> Result<(), EngineError> {
        let update = format!("UPDATE {TABLE} SET {changes} WHERE turn = {}", self.turn);
        server.ask_apart(DOING, &[UNLOGGED, &update]).await
    }
}

impl ReadReplicaStopPoint {
    /// Asks the source whether a run would stop here. Returns why not.
    async fn check(
        &self,
        server: &RunningMysql,
        source: &FollowerSourceSettings,
    ) -> Result<Option<StopPointOutcome>, EngineError> {
        let (address, tls) = (source.address, server.paths().client_tls());
        let (file, position) = match self {
            ReadReplicaStopPoint::Position { file, position } => (file, *position),
            ReadReplicaStopPoint::Gtid(gtid) => {
                let logged = match server.flavour() {
                    Flavour::Mysql => executed_by(address, &tls).await?,
                    Flavour::Mariadb => {
                        let position = ask_source(address, &tls, async |mut connection| {
                            let logged = connection.query_first("SELECT @@GLOBAL.gtid_binlog_pos");
                            let logged: Option<String> = logged.await?;
                            connection.disconnect().await.map(|()| logged)
                        });
                        position.await?.unwrap_or_default()
                    }
                };
                let is_there = has_gtid(server.flavour(), &logged, gtid);
                return Ok((!is_there).then_some(StopPointOutcome::NotInSource));
            }
        };
        // The replica compares names as text, whereas the source would take a path too.
        let number = file.strip_prefix("binlog.");
        if number.is_none_or(|number| !number.bytes().all(|it| it.is_ascii_digit())) {
            return Ok(Some(StopPointOutcome::NotInSource));
        }
        let first = ask_source(address, &tls, async |mut connection| {
            // Without this, MariaDB sends other events in place of its GTID events.
            let wish = "SET @mariadb_slave_capability = 4";
            connection.query_drop(wish).await?;
            let request = BinlogStreamRequest::new(0)
                .with_filename(file.as_bytes())
                .with_pos(position)
                .with_non_blocking();
            let mut events = connection.get_binlog_stream(request).await?;
            while let Some(event) = events.next().await {
                let header = event?.header();
                // The source first sends events of its own making, which have no position.
                if header.log_pos() != 0 {
                    return Ok(Some(header.event_type_raw()));
                }
            }
            Ok(None)
        });
        match first.await {
            Ok(Some(kind)) if !is_between_transactions(kind) => {
                Ok(Some(StopPointOutcome::InsideTransaction))
            }
            Ok(_) => Ok(None),
            Err(error) if error.mysql_code() == Some(NOT_THERE) => {
                Ok(Some(StopPointOutcome::NotInSource))
            }
            Err(error) => Err(error),
        }
    }
}

fn source_word(flavour: Flavour) -> &'static str {
    match flavour {
        Flavour::Mariadb => "Master",
        Flavour::Mysql => "Source",
    }
}

/// Whether a server whose GTID set, or MariaDB's position, is `all` has a transaction.
fn has_gtid(flavour: Flavour, all: &str, gtid: &str) -> bool {
    let parse = match flavour {
        Flavour::Mariadb => transactions_until,
        Flavour::Mysql => GtidSet::parse,
    };
    let wanted = parse(gtid);
    wanted.count() > 0 && parse(all).covers(&wanted)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stop_point_must_be_among_the_sources_transactions() {
        let uuid = "b32cf6ca-ffbc-11f1-b46e-02fc00000001";
        let has = |gtid: &str| has_gtid(Flavour::Mysql, &format!("{uuid}:1-5:7"), gtid);
        assert!(has(&format!("{uuid}:5")));
        assert!(!has(&format!("{uuid}:6")));
        assert!(!has(&format!("{}:5", uuid.replace('b', "c"))));
        assert!(!has("nonsense"));
        let has = |gtid| has_gtid(Flavour::Mariadb, "0-7-120,9-9-3", gtid);
        assert!(has("0-7-120") && has("9-9-2"));
        assert!(!has("0-7-121") && !has("1-7-1"));
    }

    #[test]
    fn each_end_fits_into_a_signal() {
        use StopPointOutcome::{InsideTransaction, Interrupted, NotInSource, Reached};
        for end in [Reached, NotInSource, InsideTransaction, Interrupted] {
            let text = end.to_string();
            assert!(text.len() <= 128 && !text.contains('\''), "{text}");
        }
    }
}
