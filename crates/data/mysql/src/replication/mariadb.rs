//! MariaDB's replication commands.

use std::io;
use std::path::Path;

use mysql_async::Row;
use quorate_engines::{EngineError, blocking};

use super::replica_control::{
    APPLYING, FollowerSourceSettings, FollowerStatus, ReplicaThreadError, text,
};
use crate::admin::literal;
use crate::binlog::{BinlogReader, listed};
use crate::gtid_domains::{furthest, is_same, transactions_until, within};
use crate::gtid_set::GtidSet;
use crate::running_server::RunningMysql;

/// The state that a replica reports when it has nothing left to apply.
const ALL_READ: &str = "has read all relay log";

/// Starts replicating from `source`, at the position where the server's own data ends. It may have had another source before.
pub(super) async fn set_source(
    server: &RunningMysql,
    source: &FollowerSourceSettings,
) -> Result<(), EngineError> {
    let doing = "follow the writer";
    server.run(doing, "STOP SLAVE").await?;
    let MariadbGtidPositions { logged, noted } = positions(server).await?;
    let is_own = |domain| source.own_ids.iter().any(|id| u64::from(*id) == domain);
    let replicated = within(&logged, |domain| !is_own(domain));
    if !transactions_until(&noted).covers(&transactions_until(&replicated)) {
        let position = literal(&furthest(&noted, &logged))?;
        let take = format!("SET GLOBAL gtid_slave_pos = {position}");
        server.run(doing, &take).await?;
    }
    let answers = format!(
        "SET GLOBAL rpl_semi_sync_slave_enabled = {}, GLOBAL gtid_strict_mode = {}",
        u8::from(source.answers),
        u8::from(!source.may_have_gaps)
    );
    server.run(doing, &answers).await?;
    let tls = server.paths().client_tls();
    let file = |path: &Path| literal(&path.to_string_lossy());
    let sql = format!(
        "CHANGE MASTER TO MASTER_HOST = {}, MASTER_PORT = {}, MASTER_USER = {}, MASTER_SSL = 1, \
         MASTER_SSL_CA = {}, MASTER_SSL_CERT = {}, MASTER_SSL_KEY = {}, MASTER_SSL_VERIFY_SERVER_CERT = 1, \
         MASTER_USE_GTID = slave_pos, MASTER_CONNECT_RETRY = 1, MASTER_DELAY = {}",
        literal(&source.address.ip().to_string())?,
        source.address.port(),
        literal(&source.user)?,
        file(&tls.ca)?,
        file(&tls.cert)?,
        file(&tls.key)?,
        source.delay_s,
    );
    server.run(doing, &sql).await
}

/// Stops a replica's receiver and lets it apply its relay log. True once it has finished, or cannot go further.
///
/// Reconfiguring replication discards the relay log, which may by then hold the only copy of acknowledged transactions.
pub(super) async fn apply_received(server: &RunningMysql) -> Result<bool, EngineError> {
    let Some(status) = MariadbReplicaStatusRows::read(server).await? else {
        return Ok(true);
    };
    if status.get("Slave_IO_Running") != "No" {
        server.run(APPLYING, "STOP SLAVE IO_THREAD").await?;
        return Ok(false);
    }
    if status
        .number("Last_SQL_Errno")
        .is_some_and(|errno| errno != 0)
    {
        return Ok(true);
    }
    if status.get("Slave_SQL_Running") == "Yes" {
        if status.number("SQL_Delay") > Some(0) {
            // It starts again below, without the delay.
            return server.run(APPLYING, "STOP SLAVE").await.map(|()| false);
        }
        // An applier without GTIDs is one that this function started earlier, from a relay log position. It applies serially.
        return if status.get("Using_Gtid") == "No" {
            Ok(status.get("Slave_SQL_Running_State").contains(ALL_READ))
        } else {
            Ok(is_same(&status.get("Gtid_IO_Pos"), &applied(server).await?))
        };
    }
    let Some((file, position)) = first_unapplied(server).await? else {
        return Ok(true);
    };
    tracing::info!(file, position, "a follower applies its relay log");
    let from = format!(
        "CHANGE MASTER TO MASTER_USE_GTID = no, MASTER_DELAY = 0, RELAY_LOG_FILE = {}, RELAY_LOG_POS = {position}",
        literal(&file)?
    );
    server.run(APPLYING, &from).await?;
    server.run(APPLYING, "START SLAVE SQL_THREAD").await?;
    Ok(false)
}

/// The relay log file and offset of the first transaction that a follower has received but not applied.
async fn first_unapplied(server: &RunningMysql) -> Result<Option<(String, u64)>, EngineError> {
    let MariadbGtidPositions { logged, noted } = positions(server).await?;
    let applied = transactions_until(&furthest(&logged, &noted));
    let data = server.paths().data();
    let found = blocking(move || first_in_relay_log(&data, &applied)).await;
    found.map_err(EngineError::io("read the relay log"))
}

/// Finds the first unapplied transaction by reading the relay log files directly. The server cannot list events larger than a
/// client's packet.
fn first_in_relay_log(data: &Path, applied: &GtidSet) -> io::Result<Option<(String, u64)>> {
    let files = match listed(&data.join("relay.index")) {
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(None),
        files => files?,
    };
    for file in files {
        let mut log = match BinlogReader::open(&data.join(&file)) {
            // A crash left this relay log file empty.
            Err(e) if e.kind() == io::ErrorKind::UnexpectedEof => continue,
            log => log?,
        };
        if log.seek_beyond(applied)? {
            return Ok(Some((file, log.position())));
        }
    }
    Ok(None)
}

/// Removes a former follower's replication configuration.
pub(super) async fn reset_replication(server: &RunningMysql) -> Result<(), EngineError> {
    let doing = "stand alone";
    server.run(doing, "STOP SLAVE").await?;
    server.run(doing, "RESET SLAVE ALL").await
}

/// The replication status; none if replication was never configured.
pub(super) async fn follow_state(
    server: &RunningMysql,
) -> Result<Option<FollowerStatus>, EngineError> {
    let Some(status) = MariadbReplicaStatusRows::read(server).await? else {
        return Ok(None);
    };
    let errno = |column| {
        let errno = status.number(column).filter(|errno| *errno != 0);
        errno.and_then(|errno| u32::try_from(errno).ok())
    };
    let receiving = errno("Last_IO_Errno").map(ReplicaThreadError::Receiving);
    Ok(Some(FollowerStatus {
        streaming: status.get("Slave_IO_Running") == "Yes"
            && status.get("Slave_SQL_Running") == "Yes",
        is_stopped: status.get("Slave_IO_Running") == "No"
            && status.get("Slave_SQL_Running") == "No"
            && errno("Last_SQL_Errno").is_none(),
        caught_up: is_same(&status.get("Gtid_IO_Pos"), &applied(server).await?),
        seconds: status.number("Seconds_Behind_Master"),
        trouble: errno("Last_SQL_Errno")
            .map(ReplicaThreadError::Applying)
            .or(receiving),
    }))
}

/// The rows of MariaDB's replication status.
struct MariadbReplicaStatusRows(Vec<Row>);

impl MariadbReplicaStatusRows {
    /// Runs `SHOW SLAVE STATUS` on a MariaDB server. Returns none if replication was never configured.
    async fn read(server: &RunningMysql) -> Result<Option<MariadbReplicaStatusRows>, EngineError> {
        let doing = "query the follower's status";
        let status = server.ask(doing, "SHOW SLAVE STATUS").await?;
        Ok((!status.is_empty()).then_some(MariadbReplicaStatusRows(status)))
    }

    fn get(&self, column: &str) -> String {
        text(&self.0, column).unwrap_or_default()
    }

    fn number(&self, column: &str) -> Option<u64> {
        self.get(column).parse().ok()
    }
}

/// A MariaDB server's GTID positions.
struct MariadbGtidPositions {
    /// The position in the server's own binlog. A writer's data matches it.
    logged: String,
    /// The applier's recorded position. It is stale on a writer that once was a follower, and may lag the binlog after a crash
    /// during DDL.
    noted: String,
}

async fn positions(server: &RunningMysql) -> Result<MariadbGtidPositions, EngineError> {
    let query = "SELECT @@GLOBAL.gtid_slave_pos, @@GLOBAL.gtid_binlog_pos";
    let rows = server.ask("query the follower's status", query).await?;
    let of = |variable: &str| text(&rows, variable).unwrap_or_default();
    Ok(MariadbGtidPositions {
        logged: of("@@GLOBAL.gtid_binlog_pos"),
        noted: of("@@GLOBAL.gtid_slave_pos"),
    })
}

/// How far a follower has applied what it received.
async fn applied(server: &RunningMysql) -> Result<String, EngineError> {
    let query = "SELECT @@GLOBAL.gtid_slave_pos";
    let applied = server.ask("query the follower's status", query).await?;
    Ok(text(&applied, "@@GLOBAL.gtid_slave_pos").unwrap_or_default())
}
