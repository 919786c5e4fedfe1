//! PITR: replays the archived binlog onto a base backup.
//!
//! The server's own applier replays the binlog, from relay logs, as on a follower. A client that is fed the log as text cannot:
//! it splits transactions, stops at statements that failed halfway on the source, and has a limit of size.

use std::fs;
use std::time::Duration;

use quorate_base::UnixMillis;
use quorate_engines::{EngineError, RestoreCheckChecksums, blocking, durable_files};

use crate::binlog::ONE_SEQUENCE;
use crate::binlog_archiving::logged_by;
use crate::config::{MysqlConfig, MysqlRole, SemiSyncRole};
use crate::flavour::Flavour;
use crate::gtid_domains::transactions_until;
use crate::gtid_set::GtidSet;
use crate::install::MysqlVersion;
use crate::replication::{pass_cascade, text};
use crate::restore_relay_logs::{ArchivedPrimaryBinlog, ReplayTarget, RestoreRelayLogs};
use crate::running_server::RunningMysql;
use crate::scheduled_events::restore_event_status;
use crate::server::MysqlServer;
use crate::table_name_case::LOWER_CASE;

pub(crate) const START_MAX: Duration = Duration::from_secs(3_600);
pub(crate) const STOP_MAX: Duration = Duration::from_secs(600);
const POLL_EVERY: Duration = Duration::from_millis(50);
const DOING: &str = "replay the binary log";
/// The file name prefix of the relay logs of the channel `restore`. A separate channel avoids any replication metadata in the
/// backup.
const RELAY_STEM: &str = "relay-restore";
/// The first MySQL that can replay in parallel. Each binlog file resets the applier's logical clock, at which older versions stop
/// with error 1755.
const PARALLEL_SINCE: MysqlVersion = MysqlVersion(8, 4, 0);

/// The parameters that decide what a logged statement does, and that the log does not carry. A replay needs its source's values.
pub const REPLAY_PARAMETERS: [&str; 13] = [
    "default_storage_engine",
    "explicit_defaults_for_timestamp",
    "innodb_compression_default",
    "innodb_default_row_format",
    "innodb_file_per_table",
    "innodb_ft_max_token_size",
    "innodb_ft_min_token_size",
    LOWER_CASE,
    "max_allowed_packet",
    "ngram_token_size",
    "old_mode",
    "partial_revokes",
    "restrict_fk_on_non_standard_key",
];

/// The SQL statements and status columns for the replication channel through which a restore replays the binlog.
struct ReplayChannelSql {
    /// The start of the statement that configures the channel. The first relay log's name and position are appended.
    change: &'static str,
    changed: &'static str,
    start: &'static str,
    status: &'static str,
    running: &'static str,
    state: &'static str,
    end: [&'static str; 2],
}

/// MariaDB's statements for the restore channel. Only the applier is started, so no source is ever contacted.
const OF_MARIADB: ReplayChannelSql = ReplayChannelSql {
    change: "CHANGE MASTER 'restore' TO MASTER_HOST = 'localhost', MASTER_USE_GTID = no,",
    changed: "",
    start: "START SLAVE 'restore' SQL_THREAD",
    status: "SHOW SLAVE 'restore' STATUS",
    running: "Slave_SQL_Running",
    state: "Slave_SQL_Running_State",
    end: ["STOP SLAVE 'restore'", "RESET SLAVE 'restore' ALL"],
};
const OF_MYSQL: ReplayChannelSql = ReplayChannelSql {
    change: "CHANGE REPLICATION SOURCE TO SOURCE_HOST = 'localhost',",
    changed: "FOR CHANNEL 'restore'",
    start: "START REPLICA SQL_THREAD FOR CHANNEL 'restore'",
    status: "SHOW REPLICA STATUS FOR CHANNEL 'restore'",
    running: "Replica_SQL_Running",
    state: "Replica_SQL_Running_State",
    end: [
        "STOP REPLICA FOR CHANNEL 'restore'",
        "RESET REPLICA ALL FOR CHANNEL 'restore'",
    ],
};

impl MysqlServer {
    /// Replays archived binlogs onto a copy, up to a point in time or else to their end. The binlog files in `legs` are consumed.
    /// No server runs on the copy before or afterwards, and it is durable when this returns.
    ///
    /// # Errors
    /// As [`MysqlServer::launch`] and `RunningMysql::wait_ready`; [`EngineError::Io`] when the log has a gap or is damaged;
    /// [`EngineError::Replay`] when it does not fit the data.
    pub async fn replay(
        &self,
        config: MysqlConfig,
        admin_password: &str,
        legs: Vec<ArchivedPrimaryBinlog>,
        to: Option<UnixMillis>,
    ) -> Result<(), EngineError> {
        self.replay_until(config, admin_password, legs, ReplayTarget::PointInTime(to))
            .await
    }

    /// As [`MysqlServer::replay`], up to the snapshot at which checksums were taken.
    ///
    /// # Errors
    /// As [`MysqlServer::replay`].
    pub async fn replay_to_checksums(
        &self,
        config: MysqlConfig,
        admin_password: &str,
        legs: Vec<ArchivedPrimaryBinlog>,
        sums: &RestoreCheckChecksums,
    ) -> Result<(), EngineError> {
        let seen = parse_transactions(self.host().install.flavour, &sums.seen);
        self.replay_until(config, admin_password, legs, ReplayTarget::Seen(seen))
            .await
    }

    async fn replay_until(
        &self,
        mut config: MysqlConfig,
        admin_password: &str,
        legs: Vec<ArchivedPrimaryBinlog>,
        until: ReplayTarget,
    ) -> Result<(), EngineError> {
        config.role = MysqlRole::Writer {
            // No doublewrite buffer is needed: a copy whose replay is interrupted is discarded.
            doublewrite: false,
            in_order: false,
            // Log the replayed transactions in the copy's own binlog, which determines the GTIDs of later transactions.
            replicates: true,
            pair: SemiSyncRole::Apart,
        };
        // Each logged statement has passed at its source, where a session may have turned this off.
        let lenient = (String::from("innodb_strict_mode"), String::from("0"));
        config.parameters.extend([lenient]);
        let running = self.start(config, admin_password).await?;
        let data = self.paths().data();
        let has = transactions_of(&running).await?;
        let relay =
            blocking(move || RestoreRelayLogs::write((&data, RELAY_STEM), &legs, has, until)).await;
        let relay = relay.map_err(EngineError::io("read the archived log"))?;
        if !relay.files.is_empty() {
            self.list_relay_logs(&relay)?;
            apply(&running, &relay).await?;
            // Enable scheduled events again: the applier disables each one that it creates or alters.
            restore_event_status(&running, &relay.events).await?;
        }
        running.process().stop(STOP_MAX).await?;
        let data = self.paths().data();
        blocking(move || durable_files::sync_below(&data))
            .await
            .map_err(EngineError::io(DOING))
    }

    fn list_relay_logs(&self, relay: &RestoreRelayLogs) -> Result<(), EngineError> {
        let data = self.paths().data();
        let mut index = String::new();
        for name in &relay.files {
            let given = self.account().chown(&data.join(name));
            given.map_err(EngineError::io(DOING))?;
            index.extend(["./", name, "\n"]);
        }
        let list = data.join(format!("{RELAY_STEM}.index"));
        self.account().write_private(&list, &index)
    }
}

/// Makes the MySQL or MariaDB server apply a restore's relay logs to their end.
async fn apply(server: &RunningMysql, relay: &RestoreRelayLogs) -> Result<(), EngineError> {
    let channel = match server.flavour() {
        Flavour::Mariadb => OF_MARIADB,
        Flavour::Mysql => OF_MYSQL,
    };
    if server.flavour() == Flavour::Mysql && server.version() < PARALLEL_SINCE {
        server
            .run(DOING, "SET GLOBAL replica_parallel_workers = 0")
            .await?;
    }
    let change = channel.change;
    let first = &relay.files[0];
    let changed = channel.changed;
    let data = server.paths().data();
    let sizes = || -> Vec<_> {
        let size = |name| fs::metadata(data.join(name)).ok().map(|file| file.len());
        relay.files.iter().map(size).collect()
    };
    let written = sizes();
    for sql in [
        "SET GLOBAL sync_binlog = 0, GLOBAL innodb_flush_log_at_trx_commit = 0",
        &format!("{change} RELAY_LOG_FILE = '{first}', RELAY_LOG_POS = 4 {changed}"),
    ] {
        server.run(DOING, sql).await?;
    }
    // Detect a shrunken relay log: MySQL truncates one that it considers torn, and its applier would then wait forever.
    if sizes().iter().zip(&written).any(|(now, then)| now < then) {
        let why = String::from("the server has discarded a part of it");
        return Err(EngineError::Replay { why });
    }
    server.run(DOING, channel.start).await?;
    while !has_applied(server, &channel, relay).await? {
        tokio::time::sleep(POLL_EVERY).await;
    }
    for sql in channel.end {
        server.ask_within(STOP_MAX, DOING, sql).await?;
    }
    Ok(())
}

async fn has_applied(
    server: &RunningMysql,
    channel: &ReplayChannelSql,
    relay: &RestoreRelayLogs,
) -> Result<bool, EngineError> {
    let status = server.ask_within(START_MAX, DOING, channel.status).await?;
    let get = |column| text(&status, column).unwrap_or_default();
    if get(channel.running) != "Yes" {
        if pass_cascade(server, channel.start).await? {
            return Ok(false);
        }
        let why = format!("error {}: {}", get("Last_SQL_Errno"), get("Last_SQL_Error"));
        return Err(EngineError::Replay { why });
    }
    let has_read_all = get(channel.state).contains("has read all relay log");
    let mut has = transactions_of(server).await?;
    match server.flavour() {
        // On MySQL, compare GTIDs: parallel workers may still be applying after the whole relay log is read.
        Flavour::Mysql => Ok(has.covers(&relay.reached)),
        Flavour::Mariadb if !has_read_all => Ok(false),
        Flavour::Mariadb => {
            has.add(
                ONE_SEQUENCE,
                (1, has.last_of(ONE_SEQUENCE) + relay.rollbacks),
            );
            let why =
                String::from("the server has read all of it, and lacks some of its transactions");
            has.covers(&relay.reached)
                .then_some(true)
                .ok_or(EngineError::Replay { why })
        }
    }
}

/// The transactions that a server has logged.
pub(crate) async fn transactions_of(server: &RunningMysql) -> Result<GtidSet, EngineError> {
    let call = server.ask_within(START_MAX, DOING, logged_by(server.flavour()));
    let logged = text(&call.await?, "at").unwrap_or_default();
    Ok(parse_transactions(server.flavour(), &logged))
}

/// Reads MySQL's set of transactions, or MariaDB's position.
pub(crate) fn parse_transactions(flavour: Flavour, text: &str) -> GtidSet {
    match flavour {
        Flavour::Mysql => GtidSet::parse(text),
        Flavour::Mariadb => transactions_until(text),
    }
}
