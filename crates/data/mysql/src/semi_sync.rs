//! A writer whose commits wait until a standby has them: the servers' own semi-synchronous replication, without its time limit.
//!
//! Invariants
//! - Only one incarnation of a standby may acknowledge. Each comes with an account of its own, and those of others are gone.
//! - Once the standby is proven in sync (the sync barrier), the standby has received every earlier commit, and each later one
//!   before its client hears of it.
//!
//! While a writer only *listens* (semi-synchronous replication with a short timeout), commits wait briefly at most, and not at
//! all while the follower is behind. The server requests an acknowledgement only for its latest write, so an acknowledgement
//! means that the follower has caught up.

use std::time::Duration;

use mysql_async::Row;
use quorate_engines::{EngineError, fnv1a, millis};

use crate::admin::literal;
use crate::bootstrap_accounts::make_certified;
use crate::flavour::Flavour;
use crate::running_server::RunningMysql;
use crate::unopenable_tables::is_damage;

/// The name prefix of all standby accounts.
pub(crate) const USER_PREFIX: &str = "rdsstandby_";
/// The semi-synchronous timeout that stands for "forever": ten years, in milliseconds.
pub(crate) const FOREVER_MS: &str = "315360000000";
/// MySQL's largest semi-synchronous timeout, about seven weeks. A primary whose Quorate node is lost is killed long before its
/// commits would time out.
pub(crate) const MYSQL_FOREVER_MS: &str = "4294967295";
/// How long a commit may wait for a standby that is not yet in sync, and may still be far behind.
const LISTEN_MS: &str = "100";
const ONCE_MAX: Duration = Duration::from_millis(200);
const POLL_EVERY: Duration = Duration::from_millis(10);
/// The heartbeat table with which the writer probes a standby, as at AWS. Probes are row changes: undoing a commit also undoes
/// all later ones, and only row changes can be undone.
const HEARTBEATS: &str = "CREATE TABLE IF NOT EXISTS mysql.rds_heartbeat2 (id INT NOT NULL PRIMARY KEY, value BIGINT) \
    ENGINE = InnoDB";
const PROBE: &str =
    "INSERT INTO mysql.rds_heartbeat2 VALUES (1, 1) ON DUPLICATE KEY UPDATE value = value + 1";
/// The server's error codes for an unknown thread, an unknown table, and a table that exists.
pub(crate) const NO_SUCH_THREAD: u16 = 1094;
pub(crate) const NO_SUCH_TABLE: u16 = 1146;
const TABLE_EXISTS: u16 = 1050;

/// The name of the replication account for one incarnation of a standby.
#[must_use]
pub fn standby_user(incarnation: &str) -> String {
    format!("{USER_PREFIX}{:016x}", fnv1a(incarnation.as_bytes()))
}

/// A writer's semi-synchronous replication status.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct SemiSyncStatus {
    /// Whether the standby is connected.
    pub connected: bool,
    /// The number of acknowledgements received.
    pub answers: u64,
    /// Whether commits currently wait for the standby.
    pub awaited: bool,
    /// The number of commits that completed without an acknowledgement.
    pub alone: u64,
}

/// Allows only this incarnation of a standby to replicate, and disconnects other incarnations. True if anything changed.
///
/// # Errors
/// [`EngineError::Mysql`], [`EngineError::Timeout`], [`EngineError::Parameter`].
pub async fn admit_standby(
    server: &RunningMysql,
    user: &str,
    subject: &str,
) -> Result<bool, EngineError> {
    const DOING: &str = "create the standby's account";
    let known = format!("SELECT User FROM mysql.user WHERE User LIKE '{USER_PREFIX}%'");
    let known: Vec<String> = names(&server.ask(DOING, &known).await?);
    let mut changed = false;
    if !known.iter().any(|known| known == user) {
        make_certified(server, user, subject).await?;
        changed = true;
    }
    for other in known.iter().filter(|known| *known != user) {
        let drop = format!("DROP USER IF EXISTS {}@'%'", literal(other)?);
        server.run(DOING, &drop).await?;
        changed = true;
    }
    let connected = format!(
        "SELECT CAST(id AS CHAR) FROM information_schema.processlist WHERE user LIKE '{USER_PREFIX}%' AND user <> {}",
        literal(user)?
    );
    for thread in names(&server.ask(DOING, &connected).await?) {
        match server.run(DOING, &format!("KILL {thread}")).await {
            // The connection has already closed.
            Err(error) if error.mysql_code() == Some(NO_SUCH_THREAD) => {}
            killed => killed?,
        }
        changed = true;
    }
    Ok(changed)
}

/// Reads the writer's semi-synchronous replication status.
///
/// # Errors
/// [`EngineError::Mysql`], [`EngineError::Timeout`].
pub async fn standby_state(server: &RunningMysql) -> Result<SemiSyncStatus, EngineError> {
    let seen = SemiSyncCounters::read(server).await?;
    Ok(SemiSyncStatus {
        connected: seen.followers > 0,
        answers: seen.answers,
        awaited: seen.waiting > 0,
        alone: seen.alone,
    })
}

/// Enables semi-synchronous replication with a short timeout, and commits a heartbeat. The standby acknowledges it once it has
/// caught up.
///
/// # Errors
/// [`EngineError::Mysql`], [`EngineError::Timeout`].
pub async fn listen_to_standby(server: &RunningMysql) -> Result<(), EngineError> {
    set(server, LISTEN_MS, true).await?;
    probe(server).await
}

/// Commits a heartbeat for the standby to acknowledge. Clients' commits may be waiting for such an acknowledgement: see `in_step`.
///
/// # Errors
/// [`EngineError::Mysql`].
pub async fn commit_once(server: &RunningMysql) -> Result<(), EngineError> {
    briefly(probe(server)).await
}

/// Runs a write, but stops waiting for it after a short timeout while the server carries on. The node must not block: only it can
/// end a commit's wait for a dead standby.
pub(crate) async fn briefly(
    write: impl Future<Output = Result<(), EngineError>>,
) -> Result<(), EngineError> {
    let call = tokio::time::timeout(ONCE_MAX, write);
    call.await.unwrap_or(Ok(()))
}

/// Commits a heartbeat row. Creates the heartbeat table if it is missing, as at first or after a user dropped it, or damaged.
async fn probe(server: &RunningMysql) -> Result<(), EngineError> {
    const DOING: &str = "ask the standby";
    let write = async || match server.run(DOING, PROBE).await {
        Err(error) if error.mysql_code() == Some(NO_SUCH_TABLE) => {
            server.run(DOING, HEARTBEATS).await?;
            server.run(DOING, PROBE).await
        }
        requested => requested,
    };
    // Without a probe no standby gets in sync, and so none could replace this copy. The first drop may remove only a damaged
    // definition, and leave InnoDB's table.
    for _ in 0..2 {
        match write().await {
            Err(error) if is_damage(&error) || error.mysql_code() == Some(TABLE_EXISTS) => {
                server
                    .run(DOING, "DROP TABLE IF EXISTS mysql.rds_heartbeat2")
                    .await?;
            }
            written => return written,
        }
    }
    write().await
}

/// Makes every commit wait for the standby, and returns once the standby also has all earlier commits.
///
/// # Errors
/// [`EngineError::Mysql`]; [`EngineError::Timeout`] after `within`. Commits may wait then: see [`go_on_alone`].
pub async fn wait_for_standby(server: &RunningMysql, within: Duration) -> Result<(), EngineError> {
    let passed = tokio::time::timeout(within, pass_barrier(server)).await;
    passed.unwrap_or_else(|_| {
        Err(EngineError::Timeout {
            doing: String::from("wait for the standby"),
            waited_ms: millis(within),
        })
    })
}

async fn pass_barrier(server: &RunningMysql) -> Result<(), EngineError> {
    if !waits(server).await? {
        // Switch semi-synchronous replication off and on, so that commits wait at once. A server that has fallen back to
        // asynchronous mode may take long to return by itself.
        let forever = forever(server);
        set(server, forever, false).await?;
        set(server, forever, true).await?;
    }
    loop {
        let before = SemiSyncCounters::read(server).await?;
        probe(server).await?;
        let after = SemiSyncCounters::read(server).await?;
        // The heartbeat commit proves the standby in sync only if no commit completed unacknowledged meanwhile.
        if after.is_on && after.alone == before.alone {
            return Ok(());
        }
        tokio::time::sleep(POLL_EVERY).await;
    }
}

/// Stops commits from waiting for a standby.
///
/// # Errors
/// [`EngineError::Mysql`], [`EngineError::Timeout`].
pub async fn go_on_alone(server: &RunningMysql) -> Result<(), EngineError> {
    set(server, LISTEN_MS, false).await
}

async fn set(server: &RunningMysql, wait_ms: &str, on: bool) -> Result<(), EngineError> {
    let doing = "set how long commits wait for the standby";
    let (timeout, enabled) = variables(server);
    let limit = format!("SET GLOBAL {timeout} = {wait_ms}");
    server.run(doing, &limit).await?;
    let on = if on { "ON" } else { "OFF" };
    server
        .run(doing, &format!("SET GLOBAL {enabled} = {on}"))
        .await
}

fn forever(server: &RunningMysql) -> &'static str {
    match server.flavour() {
        Flavour::Mariadb => FOREVER_MS,
        Flavour::Mysql => MYSQL_FOREVER_MS,
    }
}

/// The names of the variables that set the semi-synchronous timeout and enable the wait.
fn variables(server: &RunningMysql) -> (&'static str, &'static str) {
    let flavour = server.flavour();
    (
        flavour.word("rpl_semi_sync_master_timeout"),
        flavour.word("rpl_semi_sync_master_enabled"),
    )
}

/// Whether every commit already waits for the standby.
pub(crate) async fn waits(server: &RunningMysql) -> Result<bool, EngineError> {
    let (timeout, enabled) = variables(server);
    let query = format!(
        "SELECT 'yes' FROM DUAL WHERE @@GLOBAL.{enabled} = 1 AND @@GLOBAL.{timeout} = {}",
        forever(server)
    );
    let rows = server.ask("query the standby's status", &query).await?;
    Ok(!rows.is_empty())
}

/// A server's semi-synchronous replication counters.
#[derive(Debug, Default)]
struct SemiSyncCounters {
    is_on: bool,
    followers: u64,
    answers: u64,
    waiting: u64,
    /// The number of commits that completed without a standby's acknowledgement.
    alone: u64,
}

impl SemiSyncCounters {
    async fn read(server: &RunningMysql) -> Result<SemiSyncCounters, EngineError> {
        let (prefix, answers) = match server.flavour() {
            Flavour::Mariadb => ("Rpl_semi_sync_master_", "get_ack"),
            // MySQL counts acknowledged commits instead of acknowledgements.
            Flavour::Mysql => ("Rpl_semi_sync_source_", "yes_tx"),
        };
        let ask = format!("SHOW GLOBAL STATUS LIKE '{prefix}%'");
        let rows = server.ask("query the standby's status", &ask).await?;
        let mut counters = SemiSyncCounters::default();
        for row in rows {
            let (name, value): (String, String) = mysql_async::from_row(row);
            let number = || value.parse().unwrap_or_default();
            match name.trim_start_matches(prefix) {
                "status" => counters.is_on = value == "ON",
                "clients" => counters.followers = number(),
                "wait_sessions" => counters.waiting = number(),
                "no_tx" => counters.alone = number(),
                name if name == answers => counters.answers = number(),
                _ => {}
            }
        }
        Ok(counters)
    }
}

fn names(rows: &[Row]) -> Vec<String> {
    rows.iter().filter_map(|row| row.get(0)).collect()
}
