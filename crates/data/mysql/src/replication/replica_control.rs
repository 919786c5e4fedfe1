//! Replica operations and status, for both flavours.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use mysql_async::Row;
use quorate_engines::{EngineError, LastRelayLogTransaction, ReplayWaitReason, millis};

use super::cascade_deletes::pass_cascade;
use super::{mariadb, mysql};
use crate::REPLICATION_USER;
use crate::flavour::Flavour;
use crate::gtid_set::GtidSet;
use crate::running_server::RunningMysql;
use crate::semi_sync::standby_user;
use crate::server::uuid;

const POLL_EVERY: Duration = Duration::from_millis(20);
pub(super) const APPLYING: &str = "apply the relay log";

/// The replication source.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FollowerSourceSettings {
    /// The address of the replication source.
    pub address: SocketAddr,
    /// The account with which the replica logs in to the source.
    pub(super) user: String,
    /// Whether the follower sends semi-synchronous acknowledgements.
    pub(super) answers: bool,
    /// The seconds that the follower stays behind.
    pub delay_s: u64,
    /// The server ids under which a read replica may have taken writes, which its source lacks.
    pub own_ids: Vec<u32>,
    /// Whether the source may be a read replica with filters. MariaDB's log then lacks some numbers.
    pub may_have_gaps: bool,
}

impl FollowerSourceSettings {
    /// The settings with which a replica replicates asynchronously from the server at `address`.
    #[must_use]
    pub fn new(address: SocketAddr) -> FollowerSourceSettings {
        FollowerSourceSettings {
            address,
            user: String::from(REPLICATION_USER),
            answers: false,
            delay_s: 0,
            own_ids: Vec::new(),
            may_have_gaps: false,
        }
    }

    /// The settings with which a standby replicates semi-synchronously from `address`. `copy` names the standby's incarnation,
    /// which has its own account.
    #[must_use]
    pub fn of_standby(address: SocketAddr, copy: &str) -> FollowerSourceSettings {
        FollowerSourceSettings {
            user: standby_user(copy),
            answers: true,
            ..FollowerSourceSettings::new(address)
        }
    }
}

/// A follower's replication status.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FollowerStatus {
    /// Whether both the receiver and the applier are running.
    pub streaming: bool,
    /// Whether the replica's receiver and applier threads are both stopped, for a reason other than an applier error.
    pub is_stopped: bool,
    /// Whether the replica has applied all events that it has received.
    pub caught_up: bool,
    /// The whole seconds since the replica's last applied binlog event was logged; none if that is unknown.
    pub seconds: Option<u64>,
    /// The error that stops replication, if any.
    pub trouble: Option<ReplicaThreadError>,
}

impl FollowerStatus {
    /// Why a follower that is behind is currently applying nothing.
    ///
    /// # Errors
    /// [`EngineError::Mysql`], [`EngineError::Timeout`].
    pub async fn wait(
        self,
        server: &RunningMysql,
    ) -> Result<Option<ReplayWaitReason>, EngineError> {
        // Query the process list: the replica's status shows only the coordinator's state, and not its workers'.
        const WAITS: &str = "SELECT state AS state FROM information_schema.processlist
            WHERE user = 'system user' AND state RLIKE '^Waiting for table.* lock|_DELAY'";
        if self.seconds.is_none_or(|seconds| seconds == 0) {
            return Ok(None);
        }
        let rows = server.ask("ask why it lags", WAITS).await?;
        Ok(text(&rows, "state").map(|state| {
            if state.contains("_DELAY") {
                ReplayWaitReason::Delay
            } else {
                ReplayWaitReason::Session
            }
        }))
    }
}

/// A replication error, with the server's error code.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReplicaThreadError {
    /// The receiver failed: the source refuses the connection, or lacks the requested binlog.
    Receiving(u32),
    /// The replica's applier thread failed on a binlog event that it had received.
    Applying(u32),
}

impl ReplicaThreadError {
    /// Whether the applier has failed to read the relay log, by MariaDB's or MySQL's number for that.
    #[must_use]
    pub fn is_damaged_relay_log(self) -> bool {
        matches!(self, ReplicaThreadError::Applying(1594 | 13121))
    }
}

/// Whether [`follow`] has failed because the server cannot read or open its replication metadata or its relay log.
#[must_use]
pub fn has_damaged_replication_files(error: &EngineError) -> bool {
    matches!(
        error.mysql_code(),
        Some(2 | 29 | 1201 | 1371 | 1380 | 1871 | 1872)
    )
}

/// Starts replicating from `source` at the server's current position. It discards what is left of an earlier relay log.
///
/// # Errors
/// [`EngineError::Mysql`], [`EngineError::Timeout`].
pub async fn follow(
    server: &RunningMysql,
    source: &FollowerSourceSettings,
) -> Result<(), EngineError> {
    set_source(server, source).await?;
    if server.is_stray() {
        return Ok(());
    }
    server.run("follow the writer", "START REPLICA").await
}

/// As [`follow`], but leaves replication stopped.
///
/// # Errors
/// [`EngineError::Mysql`], [`EngineError::Timeout`].
pub async fn set_source(
    server: &RunningMysql,
    source: &FollowerSourceSettings,
) -> Result<(), EngineError> {
    match server.flavour() {
        Flavour::Mariadb => mariadb::set_source(server, source).await,
        Flavour::Mysql => mysql::set_source(server, source).await,
    }
}

/// Stops a replica's receiver and lets it apply its relay log. True once it has finished, or cannot go further.
///
/// Reconfiguring replication discards the relay log, which may by then hold the only copy of acknowledged transactions.
///
/// # Errors
/// [`EngineError::Mysql`], [`EngineError::Timeout`], [`EngineError::Io`].
pub async fn apply_received(server: &RunningMysql) -> Result<bool, EngineError> {
    match server.flavour() {
        Flavour::Mariadb => mariadb::apply_received(server).await,
        Flavour::Mysql => {
            set_delay(server, 0).await?;
            mysql::apply_received(server).await
        }
    }
}

/// As [`follow_state`], but also restarts an applier that stopped on a harmless error.
///
/// # Errors
/// [`EngineError::Mysql`], [`EngineError::Timeout`].
pub async fn keep_applying(server: &RunningMysql) -> Result<Option<FollowerStatus>, EngineError> {
    let Some(mut state) = follow_state(server).await? else {
        return Ok(None);
    };
    if matches!(state.trouble, Some(ReplicaThreadError::Applying(_)))
        && pass_cascade(server, mysql::START_APPLIER).await?
    {
        state.trouble = None;
    }
    Ok(Some(state))
}

/// The last whole transaction that a follower has received from its source; none if it has no source.
pub(crate) async fn last_received(
    server: &RunningMysql,
) -> Result<Option<LastRelayLogTransaction>, EngineError> {
    let rows = server
        .ask("ask what is received", "SHOW REPLICA STATUS")
        .await?;
    let source = text(&rows, "Master_Server_Id").or(text(&rows, "Source_Server_Id"));
    let Some(source) = source.and_then(|id| id.parse().ok()).filter(|id| *id != 0) else {
        return Ok(None);
    };
    let number = match server.flavour() {
        Flavour::Mariadb => text(&rows, "Gtid_IO_Pos")
            .as_deref()
            .and_then(crate::gtid_domains::sequence),
        Flavour::Mysql => text(&rows, "Retrieved_Gtid_Set")
            .map(|set| GtidSet::parse(&set).last_of(&uuid(source).replace('-', ""))),
    };
    Ok(number.map(|number| LastRelayLogTransaction { source, number }))
}

/// Starts a follower's receiver again, which some errors end for good. Does nothing while it runs or reconnects.
///
/// # Errors
/// [`EngineError::Mysql`], [`EngineError::Timeout`].
pub async fn resume_receiving(server: &RunningMysql) -> Result<(), EngineError> {
    server
        .run("resume receiving", "START REPLICA IO_THREAD")
        .await
}

/// The seconds that a follower's applier stays behind; none without a source.
///
/// # Errors
/// [`EngineError::Mysql`], [`EngineError::Timeout`].
pub async fn delay_in_force(server: &RunningMysql) -> Result<Option<u64>, EngineError> {
    let status = server.ask("read its delay", "SHOW REPLICA STATUS").await?;
    Ok(text(&status, "SQL_Delay").and_then(|seconds| seconds.parse().ok()))
}

/// Sets a follower's apply delay. A server without a source has no delay.
pub(crate) async fn set_delay(server: &RunningMysql, seconds: u64) -> Result<(), EngineError> {
    const DOING: &str = "set the delay of a follower";
    // MariaDB takes the change only while its receiver is stopped too, and then fetches its relay log again.
    let (threads, change) = match server.flavour() {
        Flavour::Mariadb => ("REPLICA", "CHANGE MASTER TO MASTER_DELAY"),
        Flavour::Mysql => (
            "REPLICA SQL_THREAD",
            "CHANGE REPLICATION SOURCE TO SOURCE_DELAY",
        ),
    };
    let present = delay_in_force(server).await?;
    if present.is_none_or(|present| present == seconds) {
        return Ok(());
    }
    for sql in [
        format!("STOP {threads}"),
        format!("{change} = {seconds}"),
        format!("START {threads}"),
    ] {
        server.run(DOING, &sql).await?;
    }
    Ok(())
}

/// Repeats [`apply_received`] until it returns true.
///
/// # Errors
/// [`EngineError::Mysql`], [`EngineError::Io`]; [`EngineError::Timeout`] after `within`.
pub async fn apply_rest(server: &RunningMysql, within: Duration) -> Result<(), EngineError> {
    let since = Instant::now();
    while !apply_received(server).await? {
        if since.elapsed() > within {
            return Err(EngineError::Timeout {
                doing: APPLYING.to_owned(),
                waited_ms: millis(within),
            });
        }
        tokio::time::sleep(POLL_EVERY).await;
    }
    Ok(())
}

/// Removes a former follower's replication configuration.
///
/// # Errors
/// [`EngineError::Mysql`], [`EngineError::Timeout`].
pub async fn reset_replication(server: &RunningMysql) -> Result<(), EngineError> {
    match server.flavour() {
        Flavour::Mariadb => mariadb::reset_replication(server).await?,
        Flavour::Mysql => mysql::stand_alone(server).await?,
    }
    server.forget_replica_parameters().await
}

/// The replication status; none if replication was never configured.
///
/// # Errors
/// [`EngineError::Mysql`], [`EngineError::Timeout`].
pub async fn follow_state(server: &RunningMysql) -> Result<Option<FollowerStatus>, EngineError> {
    match server.flavour() {
        Flavour::Mariadb => mariadb::follow_state(server).await,
        Flavour::Mysql => mysql::follow_state(server).await,
    }
}

/// The text of a column of the first row, whatever its type.
pub(crate) fn text(rows: &[Row], column: &str) -> Option<String> {
    let row = rows.first()?;
    let at = row
        .columns_ref()
        .iter()
        .position(|c| c.name_str() == column)?;
    row.get_opt::<Option<String>, usize>(at)?.ok().flatten()
}
