//! A member's server, whichever engine it is: what all of them do.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use quorate_engines::mysql::RunningMysql;
use quorate_engines::postgres::{ExitKind, RunningPostgres, StopMode, keep_up};
use quorate_engines::{EngineError, EngineProcess, mysql};

/// A server process.
#[derive(Clone)]
pub(crate) enum Server {
    Postgres(Arc<RunningPostgres>),
    Mysql(Arc<RunningMysql>),
}

impl Server {
    pub(crate) fn process(&self) -> &EngineProcess {
        match self {
            Server::Postgres(server) => server.process(),
            Server::Mysql(server) => server.process(),
        }
    }

    /// Where it listens.
    pub(crate) async fn address(&self) -> SocketAddr {
        match self {
            Server::Postgres(server) => server.config().await.listen,
            Server::Mysql(server) => server.config().await.listen,
        }
    }

    pub(crate) async fn wait_ready(&self, within: Duration) -> Result<(), EngineError> {
        match self {
            Server::Postgres(server) => server.wait_ready(within).await,
            Server::Mysql(server) => server.wait_ready(within).await,
        }
    }

    pub(crate) async fn stop(
        &self,
        mode: StopMode,
        within: Duration,
    ) -> Result<ExitKind, EngineError> {
        match (self, mode) {
            (Server::Postgres(server), _) => server.stop(mode, within).await,
            (Server::Mysql(server), StopMode::Fast) => server.stop(within).await,
            (Server::Mysql(server), StopMode::Immediate) => Ok(server.process().kill().await),
        }
    }

    /// What a failover means for clients that read changes from the log, in a sentence; none where there are no such clients.
    pub(crate) async fn warning_for_log_readers(
        &self,
    ) -> Result<Option<&'static str>, EngineError> {
        const POSITIONS: &str = "The new primary has a binary log of its own: clients that keep a file and a position must \
                                 go on by GTID, or copy the data anew";
        Ok(match self {
            // Its slots go on, or were named at the promotion.
            Server::Postgres(_) => None,
            Server::Mysql(server) => mysql::is_log_read_by_users(server)
                .await?
                .then_some(POSITIONS),
        })
    }

    /// An earlier version may have made the engine's data. One that cannot be changed serves all the same.
    pub(crate) async fn keep_up_if_it_can(&self, master_user: &str) {
        let kept = match self {
            Server::Postgres(server) => keep_up(server, "").await,
            Server::Mysql(server) => mysql::keep_up(server, master_user).await,
        };
        if let Err(error) = kept {
            tracing::warn!(%error, "objects that an earlier version created in the engine could not be updated");
        }
    }
}
