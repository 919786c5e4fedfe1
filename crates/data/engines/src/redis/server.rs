//! Starts a Redis server on its folder, and owns the process while it runs.

use std::time::{Duration, Instant};

use quorate_base::Backoff;

use super::AGENT_ACCOUNT;
use super::acl_users::RedisAclUsers;
use super::client::{RedisClient, RedisNotReadyReason};
use super::config::{HIDDEN_CONFIG, RedisConfig};
use super::paths::RedisPaths;
use crate::cache_installs::RedisInstall;
use crate::cgroup::CgroupLimits;
use crate::error::EngineError;
use crate::guard::{EngineGuardProgram, Signal};
use crate::lease_deadline::LeaseDeadline;
use crate::os_account::EngineOsAccount;
use crate::process::{EngineLaunchOptions, EngineProcess, millis};

const READY_POLL_BACKOFF: Backoff = Backoff::from_millis(5, 50);

/// The Redis executable, OS account and supervisor program that all Redis servers of a node share.
#[derive(Debug, Clone)]
pub struct RedisEnvironment {
    /// The installed Redis or Valkey executable that the servers run.
    pub install: RedisInstall,
    /// The OS account that the server runs as.
    pub account: EngineOsAccount,
    /// The supervisor program under which the server runs.
    pub guard: EngineGuardProgram,
}

/// One Redis or Valkey server, running or not.
#[derive(Debug, Clone)]
pub struct RedisServer {
    host: RedisEnvironment,
    paths: RedisPaths,
    limits: CgroupLimits,
}

/// A started Redis or Valkey server: its process, and a client for it.
#[derive(Debug)]
pub struct RunningRedis {
    process: EngineProcess,
    client: RedisClient,
    install: RedisInstall,
    has_json: bool,
    hides_config: bool,
    pub(super) paths: RedisPaths,
    account: EngineOsAccount,
}

impl RedisServer {
    /// Describes a Redis server on `paths`, without I/O.
    #[must_use]
    pub fn new(host: RedisEnvironment, paths: RedisPaths, limits: CgroupLimits) -> RedisServer {
        RedisServer {
            host,
            paths,
            limits,
        }
    }

    /// Starts the server with this configuration and these accounts, after clearing away an earlier server's processes. It may
    /// still be loading its data on return.
    ///
    /// # Errors
    /// [`EngineError::AlreadyServed`], [`EngineError::Parameter`], [`EngineError::ExitedEarly`], [`EngineError::Io`].
    pub async fn launch(
        &self,
        config: &RedisConfig,
        accounts: &RedisAclUsers,
        lease: Option<LeaseDeadline>,
    ) -> Result<RunningRedis, EngineError> {
        let paths = &self.paths;
        let account = &self.host.account;
        paths.prepare(account)?;
        paths.clear().await?;
        let install = &self.host.install;
        let has_json = config.extras.module.is_some();
        account.write_private(&paths.acl(), &accounts.file(install, has_json))?;
        account.write_private(&paths.config(), &config.render(paths)?)?;
        let process = EngineProcess::launch(EngineLaunchOptions {
            guard: &self.host.guard,
            account,
            folder: paths.folder(),
            command: vec![
                self.host.install.program.clone().into(),
                paths.config().into(),
            ],
            data: paths.data(),
            log: paths.log(),
            limits: &self.limits,
            lease,
            listen: config.listen,
            stop: Signal::Terminate,
            view: install
                .place
                .view(&[&install.program], &paths.folder().visible_folders()),
        });
        Ok(RunningRedis {
            process: process.await?,
            client: RedisClient::new(paths.socket(), AGENT_ACCOUNT, &config.inner_password)?,
            install: install.clone(),
            has_json,
            hides_config: config.hides_config,
            paths: paths.clone(),
            account: account.clone(),
        })
    }
}

impl RunningRedis {
    /// The server's process.
    #[must_use]
    pub fn process(&self) -> &EngineProcess {
        &self.process
    }

    /// The client for this server.
    #[must_use]
    pub fn client(&self) -> &RedisClient {
        &self.client
    }

    /// Waits until the server answers and has loaded its data.
    ///
    /// # Errors
    /// [`EngineError::ExitedEarly`], [`EngineError::NoSpace`], [`EngineError::PortInUse`] when it ended;
    /// [`EngineError::Parameter`] when it refused a setting;
    /// [`EngineError::NotReady`] after `within` (it still runs then); [`EngineError::Redis`] when it refuses the account.
    pub async fn wait_ready(&self, within: Duration) -> Result<(), EngineError> {
        wait_ready(&self.process, &self.client, within).await
    }

    /// Rewrites the ACL file, and makes the server reload it.
    ///
    /// # Errors
    /// [`EngineError::Io`]; [`EngineError::Redis`] when the server refuses them: the older ones then stand.
    pub async fn set_accounts(&self, accounts: &RedisAclUsers) -> Result<(), EngineError> {
        let file = accounts.file(&self.install, self.has_json);
        self.account.write_private(&self.paths.acl(), &file)?;
        self.client.load_acl().await
    }

    /// Changes a setting of the running server.
    ///
    /// # Errors
    /// [`EngineError::Redis`] when it refuses; some settings wait for a restart.
    pub async fn set_config(&self, name: &str, value: &str) -> Result<(), EngineError> {
        self.set_configs(&[name, value]).await
    }

    /// Changes several settings atomically. `settings` alternates names and values.
    pub(super) async fn set_configs(&self, settings: &[&str]) -> Result<(), EngineError> {
        let command = if self.hides_config {
            HIDDEN_CONFIG
        } else {
            "CONFIG"
        };
        self.client
            .ask(&[&[command, "SET"], settings].concat())
            .await
    }
}

/// Turns an early exit into a parameter error, if the server's log names a configuration line that it refused.
fn refused_setting(error: EngineError) -> EngineError {
    let EngineError::ExitedEarly { log_tail, .. } = &error else {
        return error;
    };
    if let Some(line) = log_tail
        .lines()
        .find(|line| line.contains("Can't load module"))
    {
        return EngineError::Parameter {
            parameter: String::from("loadmodule"),
            why: line.rsplit("# ").next().unwrap_or(line).to_owned(),
        };
    }
    let mut lines = log_tail.lines();
    let line = lines.find_map(|line| line.trim().strip_prefix(">>> '"));
    let name = line.and_then(|line| line.split([' ', '\'']).next());
    match (name, lines.next()) {
        (Some(name), Some(why)) => EngineError::Parameter {
            parameter: name.to_owned(),
            why: why.trim().to_owned(),
        },
        _ => error,
    }
}

/// Polls a started Redis process until it responds.
pub(crate) async fn wait_ready(
    process: &EngineProcess,
    client: &RedisClient,
    within: Duration,
) -> Result<(), EngineError> {
    let since = Instant::now();
    let mut backoff = READY_POLL_BACKOFF;
    loop {
        if let Some(kind) = process.exit() {
            return Err(refused_setting(process.explain_end(&kind)));
        }
        let phase = match client.is_ready().await {
            Ok(()) => return Ok(()),
            Err(RedisNotReadyReason::Refused(e)) => return Err(EngineError::redis("log in")(e)),
            Err(RedisNotReadyReason::Loading) => String::from("it is loading its data"),
            Err(RedisNotReadyReason::Silent(e)) => e.to_string(),
        };
        if since.elapsed() > within {
            return Err(EngineError::NotReady {
                waited_ms: millis(since.elapsed()),
                phase,
                log_tail: process.read_log_tail(),
            });
        }
        tokio::time::sleep(backoff.next_pause()).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refused_setting_is_named_with_the_servers_words() {
        let ended = |log_tail: &str| EngineError::ExitedEarly {
            exit: String::from("exit status 1"),
            log_tail: log_tail.to_owned(),
        };
        // The output of Debian's Redis 7.0.15.
        let log = "*** FATAL CONFIG FILE ERROR (Redis 7.0.15) ***\nReading the configuration file, at line 24\n\
            >>> 'activedefrag \"yes\"'\nActive defragmentation cannot be enabled: it requires a modified Jemalloc\n";
        let refused = refused_setting(ended(log));
        let EngineError::Parameter { parameter, why } = refused else {
            panic!("{refused}");
        };
        assert_eq!(parameter, "activedefrag");
        assert!(why.starts_with("Active defragmentation cannot"), "{why}");
        let other = refused_setting(ended("Bad file format reading the append only file"));
        assert!(matches!(other, EngineError::ExitedEarly { .. }), "{other}");
    }
}
