//! The smoke tests of Redis, Valkey and Memcached.

use std::net::SocketAddr;
use std::path::Path;

use super::environment::{
    STEP_WAIT, SmokeTestEnvironment, SmokeTestError, during, free_address, secret, wait_followed,
};
use crate::cache_installs::{MemcachedInstall, RedisInstall};
use crate::cgroup::CgroupLimits;
use crate::error::EngineError;
use crate::memcached::{MemcachedConfig, MemcachedEnvironment, MemcachedServer};
use crate::redis::{
    RedisAclUsers, RedisConfig, RedisEnvironment, RedisPaths, RedisServer, RedisTlsMode,
    RunningRedis,
};

impl SmokeTestEnvironment {
    /// Smoke-tests a Redis or Valkey installation.
    ///
    /// # Errors
    /// When the server cannot start, save its keys, or replicate to a replica.
    pub async fn try_redis(&self, install: &RedisInstall) -> Result<(), SmokeTestError> {
        let ([first, second], password) = (self.members(), secret());
        self.run(async {
            let started = self.start_redis(install, &first, &password, None).await;
            let (source, address) = started.map_err(during("start"))?;
            let tried = async {
                let saved = async {
                    source.client().ask::<()>(&["SET", "trial", "1"]).await?;
                    source.client().ask::<()>(&["SAVE"]).await
                };
                saved.await.map_err(during("be backed up"))?;
                let started = self.start_redis(install, &second, &password, Some(address));
                let (follower, _) = started.await.map_err(during("replicate"))?;
                let has_it = || async {
                    let replica = follower.client().info().await?.replica;
                    // Check the link first: a replica rejects key commands while it loads its data.
                    Ok(replica.is_some_and(|replica| replica.linked)
                        && follower.client().ask(&["EXISTS", "trial"]).await?)
                };
                let followed = wait_followed(has_it).await;
                follower.process().kill().await;
                followed.map_err(during("replicate"))
            };
            let tried = tried.await;
            source.process().kill().await;
            tried
        })
        .await
    }

    /// Smoke-tests a Memcached installation.
    ///
    /// # Errors
    /// When it cannot start.
    pub async fn try_memcached(&self, install: &MemcachedInstall) -> Result<(), SmokeTestError> {
        let host = MemcachedEnvironment {
            install: install.clone(),
            account: self.account.clone(),
            guard: self.guard.clone(),
        };
        let started = async {
            let [folder, _] = self.members();
            let config = MemcachedConfig {
                listen: free_address()?,
                memory_mb: 64,
                connections_max: 64,
                arguments: Vec::new(),
                is_fronted: false,
            };
            let running = MemcachedServer::new(host, &folder)?
                .start(&config, STEP_WAIT)
                .await?;
            running.process().kill().await;
            Ok(())
        };
        self.run(async { started.await.map_err(during("start")) })
            .await
    }

    async fn start_redis(
        &self,
        install: &RedisInstall,
        folder: &Path,
        password: &str,
        primary: Option<SocketAddr>,
    ) -> Result<(RunningRedis, SocketAddr), EngineError> {
        let host = RedisEnvironment {
            install: install.clone(),
            account: self.account.clone(),
            guard: self.guard.clone(),
        };
        let config = RedisConfig {
            listen: free_address()?,
            tls: RedisTlsMode::Off,
            primary,
            cluster: None,
            hides_config: true,
            inner_password: password.to_owned(),
            parameters: Vec::new(),
            extras: crate::redis::RedisFeatureConfig::default(),
        };
        let accounts = RedisAclUsers {
            blocked: Vec::new(),
            inner_password: password.to_owned(),
            users: Vec::new(),
        };
        let server = RedisServer::new(
            host,
            RedisPaths::new(folder, &self.account)?,
            CgroupLimits::default(),
        );
        let running = server.launch(&config, &accounts, None).await?;
        if let Err(error) = running.wait_ready(STEP_WAIT).await {
            running.process().kill().await;
            return Err(error);
        }
        Ok((running, config.listen))
    }
}
