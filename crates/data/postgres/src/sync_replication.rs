//! Turns waiting for the synchronous standby on and off, and proves it.
//!
//! After a reload nothing in SQL tells whether every backend waits already: the switch that they check
//! (`WalSndCtl->sync_standbys_defined`) is set by the checkpointer some time later. The proof:
//!
//! 1. set the synchronous standby's name to one that does not exist;
//! 2. commit test transactions until one is seen to *wait*: synchronous replication is on. Every commit record written from here
//!    on waits, and every one that did not wait lies before the log's present end, the *barrier*;
//! 3. set the real standby's name: synchronous replication stays on across that change;
//! 4. the test commit returns, and the standby has flushed the WAL up to the barrier position.
//!
//! Invariant: whatever goes wrong, also when the future is dropped, the previous synchronous standby name is restored.

use std::time::{Duration, Instant};

use quorate_engines::{EngineError, WalPosition, millis};
use tokio::sync::MutexGuard;
use tokio::task::JoinHandle;
use tokio_postgres::Client;

use crate::admin_connection::CommitWaitMode;
use crate::config::PostgresConfig;
use crate::error_conversion::sql_error;
use crate::installations::PostgresVersion;
use crate::running_server::RunningPostgres;
use crate::status_queries;

/// A value for `synchronous_standby_names` that matches no standby, so that every commit waits.
const NOBODY: &str = "quorate_barrier";
/// A statement that changes no data but writes WAL, so that its commit waits for the synchronous standby.
const PROBE: &str = "SELECT pg_logical_emit_message(true, 'quorate', 'barrier')";
const PAUSE: Duration = Duration::from_millis(5);

/// Whether this version honours `synchronous_standby_names` from its very first commit. Before 17.5, 16.9, 15.13 and 14.18 it may
/// not (release notes of 17.5: "race condition in handling of `synchronous_standby_names` immediately after startup").
#[must_use]
pub fn waits_from_start(version: PostgresVersion) -> bool {
    let since = match version.major {
        ..=13 => return false,
        14 => 18,
        15 => 13,
        16 => 9,
        17 => 5,
        18.. => 0,
    };
    version.minor >= since
}

/// Holds the configuration lock while synchronous replication is being enabled and proven. Restores the previous synchronous
/// standby unless that completes.
struct SyncReplicationEnableGuard<'a> {
    server: &'a RunningPostgres,
    held: MutexGuard<'a, PostgresConfig>,
    previous: Option<String>,
    done: bool,
}

impl SyncReplicationEnableGuard<'_> {
    fn name(&mut self, standby: Option<&str>) -> Result<(), EngineError> {
        let mut config = self.held.clone();
        config.synchronous_standby = standby.map(str::to_owned);
        self.server.apply(&mut self.held, config)
    }
}

impl Drop for SyncReplicationEnableGuard<'_> {
    fn drop(&mut self) {
        if !self.done {
            let previous = self.previous.take();
            if let Err(error) = self.name(previous.as_deref()) {
                tracing::warn!(%error, "the earlier synchronous standby could not be named again");
            }
        }
    }
}

/// A test commit that waits for the synchronous standby, on a connection of its own.
struct SyncStandbyProbeCommit {
    pid: i32,
    commit: JoinHandle<Result<(), tokio_postgres::Error>>,
}

impl RunningPostgres {
    /// Makes every commit wait for the follower called `application_name`, which must stream
    /// already. When this returns, each commit that was acknowledged before the returned position,
    /// and each one from then on, is on that follower's disk. Writers stall for milliseconds.
    ///
    /// # Errors
    /// [`EngineError::Timeout`] after `within`, [`EngineError::Sql`], [`EngineError::NotRunning`].
    /// Then, and when the future is dropped, the earlier standby is named again.
    pub async fn establish_sync_standby(
        &self,
        application_name: &str,
        within: Duration,
    ) -> Result<WalPosition, EngineError> {
        let work = self.pass_barrier(application_name);
        tokio::time::timeout(within, work)
            .await
            .map_err(|_| EngineError::Timeout {
                doing: format!(
                    "confirm that every commit waits for the standby {application_name}"
                ),
                waited_ms: millis(within),
            })?
    }

    async fn pass_barrier(&self, application_name: &str) -> Result<WalPosition, EngineError> {
        let admin = self.admin().await?;
        // Wait until the standby is streaming before stalling any commits.
        while !streams(&admin, application_name).await? {
            tokio::time::sleep(PAUSE).await;
        }
        let held = self.config.lock().await;
        let previous = held.synchronous_standby.clone();
        let mut undo = SyncReplicationEnableGuard {
            server: self,
            held,
            previous,
            done: false,
        };
        undo.name(Some(NOBODY))?;
        let probe = self.probe_until_it_waits(&admin).await?;
        let barrier = barrier_position(&admin).await?;
        undo.name(Some(application_name))?;
        loop {
            // Write some WAL, since a standby reports its position after a flush. This commit does not wait for the standby.
            admin
                .batch_execute(PROBE)
                .await
                .map_err(sql_error("write to the log"))?;
            let has_it = standby_has(&admin, application_name, barrier).await?;
            if has_it && probe.commit.is_finished() {
                break;
            }
            tokio::time::sleep(PAUSE).await;
        }
        finish(probe.commit).await?;
        undo.done = true;
        Ok(barrier)
    }

    /// Repeats test commits until one is seen to wait for the synchronous standby.
    async fn probe_until_it_waits(
        &self,
        admin: &Client,
    ) -> Result<SyncStandbyProbeCommit, EngineError> {
        loop {
            let probe = self.start_probe().await?;
            while !probe.commit.is_finished() {
                if status_queries::waiting_for_sync(admin, probe.pid).await? {
                    return Ok(probe);
                }
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
            finish(probe.commit).await?;
        }
    }

    async fn start_probe(&self) -> Result<SyncStandbyProbeCommit, EngineError> {
        let doing = || sql_error("commit a probe");
        let client = self
            .admin
            .connect_somewhere(CommitWaitMode::Synchronous)
            .await
            .map_err(doing())?;
        let row = client
            .query_one("SELECT pg_backend_pid()", &[])
            .await
            .map_err(doing())?;
        let pid = row.try_get(0).map_err(doing())?;
        let commit = tokio::spawn(async move { client.batch_execute(PROBE).await });
        Ok(SyncStandbyProbeCommit { pid, commit })
    }

    /// Turns synchronous replication off, and returns once no commit waits. Call it only after recording that the standby must
    /// not be promoted. Dropping the future does not undo it.
    ///
    /// # Errors
    /// [`EngineError::Timeout`] after `within`, [`EngineError::Sql`], [`EngineError::NotRunning`].
    pub async fn release_sync_standby(&self, within: Duration) -> Result<(), EngineError> {
        {
            let mut held = self.config.lock().await;
            let mut config = held.clone();
            config.synchronous_standby = None;
            self.apply(&mut held, config)?;
        }
        let work = async {
            let since = Instant::now();
            // The test commit returns once synchronous replication is off, which also releases all other waiting commits.
            finish(self.start_probe().await?.commit).await?;
            let admin = self.admin().await?;
            while !status_queries::sync_waiters(&admin).await?.is_empty() {
                tokio::time::sleep(PAUSE).await;
            }
            tracing::debug!(
                took_ms = millis(since.elapsed()),
                "commits wait for no standby"
            );
            Ok(())
        };
        tokio::time::timeout(within, work)
            .await
            .map_err(|_| EngineError::Timeout {
                doing: String::from("let commits continue without a standby"),
                waited_ms: millis(within),
            })?
    }
}

async fn finish(commit: JoinHandle<Result<(), tokio_postgres::Error>>) -> Result<(), EngineError> {
    match commit.await {
        Ok(result) => result.map_err(sql_error("commit a probe")),
        Err(error) => Err(EngineError::Unexpected {
            doing: String::from("commit a probe"),
            answer: error.to_string(),
        }),
    }
}

async fn streams(admin: &Client, name: &str) -> Result<bool, EngineError> {
    let peers = status_queries::replication_peers(admin).await?;
    Ok(peers
        .iter()
        .any(|peer| peer.application_name == name && peer.state == "streaming"))
}

async fn standby_has(
    admin: &Client,
    name: &str,
    barrier: WalPosition,
) -> Result<bool, EngineError> {
    let peers = status_queries::replication_peers(admin).await?;
    Ok(peers.iter().any(|peer| {
        peer.application_name == name
            && peer.sync_state == "sync"
            && peer.flush.is_some_and(|flush| flush >= barrier)
    }))
}

async fn barrier_position(admin: &Client) -> Result<WalPosition, EngineError> {
    let doing = || sql_error("ask for the end of the log");
    let row = admin
        .query_one("SELECT pg_current_wal_insert_lsn()::text", &[])
        .await
        .map_err(doing())?;
    let text: &str = row.try_get(0).map_err(doing())?;
    text.parse().map_err(|answer| EngineError::Unexpected {
        doing: String::from("ask for the end of the log"),
        answer,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn servers_wait_from_their_start_since_the_release_that_mended_it() {
        for (major, minor, waits) in [
            (13, 23, false),
            (14, 17, false),
            (14, 18, true),
            (15, 12, false),
            (15, 13, true),
            (16, 8, false),
            (16, 9, true),
            (17, 4, false),
            (17, 5, true),
            (18, 0, true),
        ] {
            let version = PostgresVersion { major, minor };
            assert_eq!(waits_from_start(version), waits, "{version}");
        }
    }
}
