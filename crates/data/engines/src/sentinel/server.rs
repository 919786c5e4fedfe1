//! Starts a Sentinel and holds it while it runs.

use std::fs;
use std::time::Duration;

use futures_util::StreamExt;

use super::config::{SentinelConfig, epoch_in};
use crate::cgroup::CgroupLimits;
use crate::error::EngineError;
use crate::guard::Signal;
use crate::process::{EngineLaunchOptions, EngineProcess};
use crate::redis::{AGENT_ACCOUNT, RedisClient, RedisEnvironment, RedisPaths, wait_ready};

/// Overrides of Sentinel's timers, whose defaults suit a 30 s timeout. It polls INFO every second instead of every 10 s, and
/// pings servers and queries other Sentinels more than once a second. After a pause of its own it blocks failovers for 2 s
/// instead of 30 s.
///
/// The Sentinel sends hello messages only after its own failovers: the caller introduces the other Sentinels. Servers refuse
/// those messages, and a Sentinel that expected them would keep reconnecting.
///
/// A replica is promotable only if its INFO is at most five ping periods old, and a failover polls INFO once a second. With pings
/// every 0.2 s there is often no candidate, and the retry comes 4 s later.
const PERIODS: [&str; 10] = [
    "info-period",
    "1000",
    "publish-period",
    "31536000000",
    "ping-period",
    "400",
    "ask-period",
    "100",
    "tilt-period",
    "2000",
];
/// The channel on which a Sentinel announces a new primary.
const TURNS: [&str; 1] = ["+switch-master"];

/// A Sentinel, running or not.
#[derive(Debug, Clone)]
pub struct SentinelServer {
    host: RedisEnvironment,
    paths: RedisPaths,
}

/// A subscription to a Sentinel's events.
pub struct SentinelEventSubscription(redis::aio::PubSub);

impl SentinelEventSubscription {
    /// Waits until the Sentinel announces a new primary. False if the connection has ended.
    pub async fn wait_for_new_primary(&mut self) -> bool {
        self.0.on_message().next().await.is_some()
    }
}

/// A started Sentinel.
#[derive(Debug)]
pub struct RunningSentinel {
    process: EngineProcess,
    client: RedisClient,
}

impl SentinelServer {
    /// Describes a Sentinel on `paths`, without I/O.
    #[must_use]
    pub fn new(host: RedisEnvironment, paths: RedisPaths) -> SentinelServer {
        SentinelServer { host, paths }
    }

    /// Starts the Sentinel, which watches nothing yet, and waits until it answers, at most `within`.
    ///
    /// # Errors
    /// As a Redis server's start.
    pub async fn start(
        &self,
        mut config: SentinelConfig,
        within: Duration,
    ) -> Result<RunningSentinel, EngineError> {
        let paths = &self.paths;
        let account = &self.host.account;
        paths.prepare(account)?;
        paths.clear().await?;
        match fs::read_to_string(paths.config()) {
            Ok(earlier) => config.epoch = config.epoch.max(epoch_in(&earlier) + 1),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
            Err(error) => {
                let doing = format!("read {}", paths.config().display());
                return Err(EngineError::io(doing)(error));
            }
        }
        account.write_private(&paths.acl(), &config.acl())?;
        account.write_private(&paths.config(), &config.render(paths)?)?;
        let process = EngineProcess::launch(EngineLaunchOptions {
            guard: &self.host.guard,
            account,
            folder: paths.folder(),
            command: vec![
                self.host.install.program.clone().into(),
                paths.config().into(),
                "--sentinel".into(),
            ],
            data: paths.data(),
            log: paths.log(),
            limits: &CgroupLimits::default(),
            lease: None,
            listen: config.listen,
            stop: Signal::Terminate,
            view: self.host.install.place.view(
                &[&self.host.install.program],
                &paths.folder().visible_folders(),
            ),
        })
        .await?;
        let running = RunningSentinel {
            process,
            client: RedisClient::new(paths.socket(), AGENT_ACCOUNT, &config.inner_password)?,
        };
        wait_ready(&running.process, &running.client, within).await?;
        let mut periods = vec!["SENTINEL", "DEBUG"];
        periods.extend(PERIODS);
        if let Err(e) = running.client.ask::<()>(&periods).await {
            tracing::warn!(error = %e, "a Sentinel keeps its default intervals: it discovers replicas more slowly");
        }
        Ok(running)
    }
}

impl RunningSentinel {
    /// The server's process.
    #[must_use]
    pub fn process(&self) -> &EngineProcess {
        &self.process
    }

    /// The client for this Sentinel.
    #[must_use]
    pub fn client(&self) -> &RedisClient {
        &self.client
    }

    /// Subscribes to the Sentinel's announcements of new primaries.
    ///
    /// # Errors
    /// [`EngineError::Redis`].
    pub async fn events(&self) -> Result<SentinelEventSubscription, EngineError> {
        self.client
            .subscribe(&TURNS)
            .await
            .map(SentinelEventSubscription)
    }
}
