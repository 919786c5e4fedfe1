//! Tells the front proxy of a serverless cache its topology and its ECPU limit, which all members share.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use quorate_cache_front::{EcpuMeter, SETTLE_COMMAND, ServerlessFrontSettings};
use quorate_control::CacheDiscoveryNodeList;
use quorate_engines::EngineError;
use quorate_engines::redis::RedisClient;
use tokio::task::JoinSet;

use crate::agent::member_state::LocalMember;
use crate::agent::proxy_checked_logins::digest;
use crate::model::{Cache, Shard};

const SETTLE_EVERY: Duration = Duration::from_millis(100);

/// The task that reports a serverless cache replica's ECPU usage to the primary, which keeps the shared budget. It ends when this
/// is dropped.
pub(crate) struct ReplicaEcpuReportTask {
    primary: SocketAddr,
    _task: JoinSet<()>,
}

impl LocalMember {
    /// The settings of the proxy (front) before a serverless cache's engine; none for other caches. `reported` is the main
    /// endpoint's configuration.
    pub(crate) fn serverless_proxy_settings(
        &self,
        cache: &Cache,
        reported: Option<&CacheDiscoveryNodeList>,
    ) -> Option<ServerlessFrontSettings> {
        let settings = cache.settings.serverless.as_ref()?;
        let own = cache.endpoint.on(self.host.config.endpoint_address);
        let main = reported
            .and_then(|reported| reported.nodes.first())
            .unwrap_or(&own);
        Some(ServerlessFrontSettings {
            id: digest(cache.resource_id.as_bytes()),
            host: settings
                .host
                .clone()
                // The name leads to the gateways' shared addresses, which a moved endpoint has left.
                .filter(|_| cache.endpoint.host.is_none())
                .or_else(|| reported?.names.first().cloned())
                .unwrap_or_else(|| main.ip().to_string()),
            ports: [
                cache.endpoint.port,
                cache.reader.unwrap_or(cache.endpoint).port,
            ],
            leads: self
                .engine
                .as_ref()
                .is_some_and(|engine| engine.role.is_none()),
            ecpus_per_second: settings.ecpus_per_second.ceiling(),
            inner_password: cache.inner_password.clone(),
        })
    }

    /// Makes a serverless cache's replica charge its ECPUs to its primary's budget, if the cache has an ECPU limit.
    pub(crate) fn share_budget(&mut self, cache: &Cache, shard: &Shard) -> Result<(), EngineError> {
        let Some(open) = self
            .engine
            .as_mut()
            .and_then(|engine| engine.front.as_mut())
        else {
            return Ok(());
        };
        let limit = cache
            .settings
            .serverless
            .as_ref()
            .and_then(|it| it.ecpus_per_second.ceiling());
        let shares = limit.is_some() && shard.primary != Some(self.id.member);
        let primary = shard
            .primary_member()
            .filter(|_| shares)
            .and_then(|member| member.address);
        open.settling
            .take_if(|settling| Some(settling.primary) != primary);
        if let (None, Some(primary)) = (&open.settling, primary) {
            // Use a separate task: a silent primary must not hold up the agent that is to replace it.
            let mut task = JoinSet::new();
            task.spawn(settle(
                open.front.meter().clone(),
                self.host.peer_client(cache, primary)?,
            ));
            open.settling = Some(ReplicaEcpuReportTask {
                primary,
                _task: task,
            });
        }
        Ok(())
    }
}

async fn settle(meter: Arc<EcpuMeter>, primary: RedisClient) {
    let mut settled = meter.usage().ecpus;
    loop {
        tokio::time::sleep(SETTLE_EVERY).await;
        let used = meter.usage().ecpus - settled;
        if used == 0 {
            continue;
        }
        // Count the ECPUs as reported before sending them to the primary, and never resend them: it may have charged them despite
        // an error.
        settled += used;
        match primary.ask(&[SETTLE_COMMAND, &used.to_string()]).await {
            Ok(balance) => meter.adopt_balance(balance),
            Err(error) => {
                tracing::debug!(%error, "a replica applies the ECPU limit alone until its primary answers")
            }
        }
    }
}
