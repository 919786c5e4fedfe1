//! Reconfigures a running Redis server: its listening port, its TLS connections, and its persistence.

use std::time::{Duration, Instant};

use super::config::{RedisTlsMode, cluster_tls_lines, tls_lines};
use super::server::RunningRedis;
use crate::durable_files;
use crate::error::EngineError;
use crate::process::millis;

const POLL_EVERY: Duration = Duration::from_millis(20);

impl RunningRedis {
    /// Closes the server's port, so that our front proxy can bind it. Open connections stay.
    ///
    /// # Errors
    /// [`EngineError::Redis`].
    pub async fn give_up_port(&self) -> Result<(), EngineError> {
        self.set_configs(&["port", "0", "tls-port", "0"]).await
    }

    /// Has the server use TLS or not, from its next connection to another server on. Its certificates must be in its folder.
    /// `cluster_port`: the port that it announces, if it is in a cluster.
    ///
    /// # Errors
    /// [`EngineError::Redis`].
    pub async fn connect_with(
        &self,
        tls: RedisTlsMode,
        cluster_port: Option<u16>,
    ) -> Result<(), EngineError> {
        if tls == RedisTlsMode::Off {
            let off = ["tls-replication", "no", "tls-cluster", "no"];
            return self.set_configs(&off).await;
        }
        let mut settings = Vec::new();
        let mut line = |name: &str, words: &[&str]| {
            settings.extend([name.to_owned(), words.join(" ")]);
            Ok(())
        };
        tls_lines(&self.paths.tls(), &mut line)?;
        if let Some(port) = cluster_port {
            cluster_tls_lines(&self.paths.client_tls(), &port.to_string(), &mut line)?;
        }
        let settings: Vec<&str> = settings.iter().map(String::as_str).collect();
        self.set_configs(&settings).await
    }

    /// Enables the append-only file (AOF) of a server that has just started. A primary's file is complete when this returns.
    ///
    /// # Errors
    /// [`EngineError::Redis`]; [`EngineError::NotReady`] after `within`.
    pub async fn begin_log(&self, within: Duration) -> Result<(), EngineError> {
        self.set_config("appendonly", "yes").await?;
        let since = Instant::now();
        loop {
            let info = self.client().info().await?;
            if info.is_logging || info.replica.is_some() {
                return Ok(());
            }
            if since.elapsed() > within {
                return Err(EngineError::NotReady {
                    waited_ms: millis(since.elapsed()),
                    phase: String::from("it is writing its append-only file"),
                    log_tail: self.process().read_log_tail(),
                });
            }
            tokio::time::sleep(POLL_EVERY).await;
        }
    }

    /// Disables the append-only file (AOF) that a starting server loaded, if any. Saves an RDB file, and then deletes the AOF.
    ///
    /// # Errors
    /// [`EngineError::Redis`], [`EngineError::Io`].
    pub async fn end_log(&self, within: Duration) -> Result<(), EngineError> {
        if !self.paths.has_log() {
            return Ok(());
        }
        self.set_config("appendonly", "no").await?;
        let save = redis::cmd("SAVE");
        self.client().ask_within(&save, "SAVE", within).await?;
        let folder = self.paths.log_folder();
        let failed = EngineError::io(format!("remove {}", folder.display()));
        durable_files::remove_tree(&folder).map_err(failed)
    }
}
