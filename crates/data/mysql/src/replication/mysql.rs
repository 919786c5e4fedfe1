//! MySQL's replication commands: each server numbers its own transactions, and knows others' by the server that they began on.
//!
//! A source detects a replica's extra transactions only under the source's own UUID. A former primary may have errant
//! transactions under its own UUID. So the GTID sets are compared before replication starts.

use std::net::SocketAddr;
use std::time::Duration;

use mysql_async::prelude::Queryable;
use mysql_async::{ClientIdentity, Conn, OptsBuilder, Row, SslOpts};
use quorate_engines::{EngineError, TlsFiles, millis};

use super::cascade_deletes::pass_cascade;
use super::replica_control::{
    APPLYING, FollowerSourceSettings, FollowerStatus, ReplicaThreadError, text,
};
use crate::REPLICATION_USER;
use crate::admin::literal;
use crate::error_conversion::mysql_error;
use crate::running_server::RunningMysql;
use crate::semi_sync::NO_SUCH_THREAD;
use crate::server::uuid;

/// Timeout for querying the source's executed GTIDs.
const ASK_MAX: Duration = Duration::from_secs(5);
pub(super) const START_APPLIER: &str = "START REPLICA SQL_THREAD";
const FOLLOWING: &str = "follow the writer";
/// The error for requesting transactions that the source lacks: MariaDB's code, and MySQL's newer one.
const NOT_THERE: u32 = 1236;
const NOT_THERE_EITHER: u32 = 13114;

pub(super) async fn set_source(
    server: &RunningMysql,
    source: &FollowerSourceSettings,
) -> Result<(), EngineError> {
    // Safe to reset: the relay log is fully applied, or the replication metadata was copied from another server.
    forget(server, FOLLOWING).await?;
    let more = more_than(server, source).await?;
    server.note_stray(!more.is_empty());
    if !more.is_empty() {
        tracing::warn!(more, "a follower has transactions that its source lacks");
        return Ok(());
    }
    let answers = u8::from(source.answers);
    let answers = format!("SET GLOBAL rpl_semi_sync_replica_enabled = {answers}");
    server.run(FOLLOWING, &answers).await?;
    let tls = server.paths().client_tls();
    let file = |path: &std::path::Path| literal(&path.to_string_lossy());
    let sql = format!(
        "CHANGE REPLICATION SOURCE TO SOURCE_HOST = {}, SOURCE_PORT = {}, SOURCE_USER = {}, SOURCE_SSL = 1, SOURCE_SSL_CA = {}, \
         SOURCE_SSL_CERT = {}, SOURCE_SSL_KEY = {}, SOURCE_SSL_VERIFY_SERVER_CERT = 1, SOURCE_AUTO_POSITION = 1, \
         SOURCE_CONNECT_RETRY = 1, SOURCE_RETRY_COUNT = 0, SOURCE_DELAY = {}",
        literal(&source.address.ip().to_string())?,
        source.address.port(),
        literal(&source.user)?,
        file(&tls.ca)?,
        file(&tls.cert)?,
        file(&tls.key)?,
        source.delay_s,
    );
    server.run(FOLLOWING, &sql).await
}

/// The transactions that a server has and its source lacks, but for a read replica's own.
async fn more_than(
    server: &RunningMysql,
    source: &FollowerSourceSettings,
) -> Result<String, EngineError> {
    let mut has = executed_by(source.address, &server.paths().client_tls()).await?;
    for id in &source.own_ids {
        has += &format!(",{}:1-{}", uuid(*id), i64::MAX - 1);
    }
    let ask = format!(
        "SELECT GTID_SUBTRACT(@@GLOBAL.gtid_executed, {}) AS more",
        literal(&has)?
    );
    let more = server.ask(FOLLOWING, &ask).await?;
    Ok(one_line(&text(&more, "more").unwrap_or_default()))
}

/// TLS with a follower's certificate.
pub(crate) fn client_tls(files: &TlsFiles) -> SslOpts {
    let identity = ClientIdentity::new(files.cert.clone().into(), files.key.clone().into());
    SslOpts::default()
        .with_root_certs(vec![files.ca.clone().into()])
        .with_disable_built_in_roots(true)
        .with_client_identity(Some(identity))
}

/// Queries the executed GTID set of the server at an address.
pub(crate) async fn executed_by(
    address: SocketAddr,
    tls: &TlsFiles,
) -> Result<String, EngineError> {
    ask_source(address, tls, async |mut connection| {
        let set: Option<String> = connection
            .query_first("SELECT @@GLOBAL.gtid_executed")
            .await?;
        connection.disconnect().await?;
        Ok(one_line(&set.unwrap_or_default()))
    })
    .await
}

/// Puts a question to the server at an address, on a connection of the replication account.
pub(super) async fn ask_source<T>(
    address: SocketAddr,
    tls: &TlsFiles,
    question: impl AsyncFnOnce(Conn) -> mysql_async::Result<T>,
) -> Result<T, EngineError> {
    let options = OptsBuilder::default()
        .ip_or_hostname(address.ip().to_string())
        .tcp_port(address.port())
        .user(Some(REPLICATION_USER))
        .prefer_socket(false)
        .ssl_opts(client_tls(tls));
    let asking = async { question(Conn::new(options).await?).await };
    let doing = "query another server's transactions";
    match tokio::time::timeout(ASK_MAX, asking).await {
        Ok(answer) => answer.map_err(mysql_error(doing)),
        Err(_) => Err(EngineError::Timeout {
            doing: doing.to_owned(),
            waited_ms: millis(ASK_MAX),
        }),
    }
}

pub(super) async fn apply_received(server: &RunningMysql) -> Result<bool, EngineError> {
    let Some(status) = MysqlReplicaStatusRows::read(server).await? else {
        return Ok(true);
    };
    if status.get("Replica_IO_Running") != "No" {
        server.run(APPLYING, "STOP REPLICA IO_THREAD").await?;
        return Ok(false);
    }
    if status.errno("Last_SQL_Errno").is_some() {
        return Ok(!pass_cascade(server, START_APPLIER).await?);
    }
    if status.has_applied(server).await? {
        return Ok(true);
    }
    if status.get("Replica_SQL_Running") != "Yes" {
        tracing::info!("a follower applies its relay log");
        server.run(APPLYING, START_APPLIER).await?;
    }
    Ok(false)
}

pub(super) async fn stand_alone(server: &RunningMysql) -> Result<(), EngineError> {
    forget(server, "stand alone").await
}

/// Resets the replication configuration of a server that has applied its entire relay log.
async fn forget(server: &RunningMysql, doing: &str) -> Result<(), EngineError> {
    server.run(doing, "STOP REPLICA IO_THREAD").await?;
    // Kill the idle applier. It may hold a partial transaction from a dead source, and would wait a minute for the rest, with
    // rows locked.
    let idle = "SELECT CAST(id AS CHAR) AS id FROM information_schema.processlist \
                WHERE user = 'system user' AND state LIKE '% has read all relay log%'";
    if let Some(thread) = text(&server.ask(doing, idle).await?, "id") {
        match server.run(doing, &format!("KILL {thread}")).await {
            Err(error) if error.mysql_code() == Some(NO_SUCH_THREAD) => {}
            killed => killed?,
        }
    }
    server.run(doing, "STOP REPLICA").await?;
    server.run(doing, "RESET REPLICA ALL").await
}

pub(super) async fn follow_state(
    server: &RunningMysql,
) -> Result<Option<FollowerStatus>, EngineError> {
    if server.is_stray() {
        return Ok(Some(FollowerStatus {
            streaming: false,
            is_stopped: false,
            caught_up: false,
            seconds: None,
            trouble: Some(ReplicaThreadError::Receiving(NOT_THERE)),
        }));
    }
    let Some(status) = MysqlReplicaStatusRows::read(server).await? else {
        return Ok(None);
    };
    let receiving = status.errno("Last_IO_Errno").map(|errno| {
        let is_missing = errno == NOT_THERE_EITHER;
        ReplicaThreadError::Receiving(if is_missing { NOT_THERE } else { errno })
    });
    let applying = status
        .errno("Last_SQL_Errno")
        .map(ReplicaThreadError::Applying);
    Ok(Some(FollowerStatus {
        streaming: status.get("Replica_IO_Running") == "Yes"
            && status.get("Replica_SQL_Running") == "Yes",
        is_stopped: status.get("Replica_IO_Running") == "No"
            && status.get("Replica_SQL_Running") == "No"
            && applying.is_none(),
        caught_up: status.has_applied(server).await?,
        seconds: status.get("Seconds_Behind_Source").parse().ok(),
        trouble: applying.or(receiving),
    }))
}

/// The rows of MySQL's replication status.
struct MysqlReplicaStatusRows(Vec<Row>);

impl MysqlReplicaStatusRows {
    /// Runs `SHOW REPLICA STATUS`; none if replication was never configured.
    async fn read(server: &RunningMysql) -> Result<Option<MysqlReplicaStatusRows>, EngineError> {
        let doing = "query the follower's status";
        let status = server.ask(doing, "SHOW REPLICA STATUS").await?;
        Ok((!status.is_empty()).then_some(MysqlReplicaStatusRows(status)))
    }

    fn get(&self, column: &str) -> String {
        text(&self.0, column).unwrap_or_default()
    }

    fn errno(&self, column: &str) -> Option<u32> {
        self.get(column).parse().ok().filter(|errno| *errno != 0)
    }

    /// Whether the replica has applied all transactions that it has received.
    async fn has_applied(&self, server: &RunningMysql) -> Result<bool, EngineError> {
        let received = literal(&one_line(&self.get("Retrieved_Gtid_Set")))?;
        let ask = format!("SELECT GTID_SUBSET({received}, @@GLOBAL.gtid_executed) AS has");
        let rows = server.ask("query the follower's status", &ask).await?;
        Ok(text(&rows, "has").as_deref() == Some("1"))
    }
}

/// Joins a multi-line GTID set into one line.
fn one_line(set: &str) -> String {
    set.replace('\n', "")
}

/// How many transactions are in a set: `UUID:1-5:7,UUID:TAG:1-2` has eight. All copies apply transactions in one order, so the
/// count measures a copy's progress.
pub(crate) fn transactions(set: &str) -> u64 {
    let parts = set.split([',', ':']).map(str::trim);
    let counts = parts.filter_map(|part| {
        let (first, last) = part.split_once('-').unwrap_or((part, part));
        let first = first.parse::<u64>().ok()?;
        let last = last.parse::<u64>().ok()?;
        Some((last + 1).saturating_sub(first))
    });
    counts.sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sets_transactions_are_counted() {
        let one = "b32cf6ca-ffbc-11f1-b46e-02fc00000001";
        for (set, count) in [
            (String::new(), 0),
            (format!("{one}:1-5:7"), 6),
            (
                format!("{one}:1-5,\n00000000-0000-4000-8000-000012345678:3"),
                6,
            ),
            (format!("{one}:shop:1-2:4"), 3),
        ] {
            assert_eq!(transactions(&set), count, "{set}");
        }
    }
}
