//! Gives a member a front (a proxy before its engine) once its engine alone cannot serve its clients, and keeps the front's
//! policy up to date.
//!
//! A front proxy stays until its engine exits, because removing it would disconnect the clients.

use std::io;
use std::sync::Arc;

use quorate_cache_front::memcached_discovery::DiscoveryNodes;
use quorate_cache_front::{
    CacheProtocol, FrontProxy, FrontSettings, ServerlessFrontSettings, TlsIdentity,
};
use quorate_control::{Endpoint, StoredRecord};
use quorate_engines::EngineError;
use quorate_engines::redis::{AGENT_ACCOUNT, RedisTlsMode};

use crate::agent::ecpu_budget::ReplicaEcpuReportTask;
use crate::agent::engine::{CacheServerProcess, RunningEngine};
use crate::agent::member_state::LocalMember;
use crate::agent::proxy_checked_logins::ProxyCheckedLogins;
use crate::agent::reconcile_loop::ReconcileError;
use crate::decide::endpoints::main_endpoint_id;
use crate::model::{Cache, CacheApiResourceKind, Durability, TransitEncryption};

/// The running proxy in front of a cache node's server, and the settings that it was configured from.
pub(crate) struct RunningFrontProxy {
    pub(crate) front: FrontProxy,
    pub(crate) terms: FrontProxySettings,
    pub(crate) settling: Option<ReplicaEcpuReportTask>,
}

/// The settings from the catalog for the proxy that runs in front of a cache node's server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct FrontProxySettings {
    pub(crate) transit: TransitEncryption,
    logins: ProxyCheckedLogins,
    nodes: Option<DiscoveryNodes>,
    serverless: Option<ServerlessFrontSettings>,
}

/// Whether a cache's members connect to each other with TLS.
pub(crate) fn inner_tls(cache: &Cache) -> RedisTlsMode {
    match cache.settings.transit_encryption {
        true => RedisTlsMode::Only,
        false => RedisTlsMode::Off,
    }
}

impl LocalMember {
    /// Whether a cache server that starts with the cache's current settings needs Quorate's proxy (the front) on its client port.
    pub(crate) fn needs_front(&self, cache: &Cache) -> Result<bool, ReconcileError> {
        let settings = &cache.settings;
        Ok(settings.transit() == TransitEncryption::Preferred
            || settings.is_serverless()
            || settings.durable() == Some(Durability::Sync)
            || (settings.transit_encryption && cache.kind == CacheApiResourceKind::Memcached)
            || !ProxyCheckedLogins::of(self.host.catalog.view(), cache)?.is_empty())
    }

    /// Writes the certificates that a Redis engine with TLS needs.
    pub(crate) fn write_certificates(&self, cache: &Cache) -> Result<(), EngineError> {
        let paths = self.paths()?;
        let account = &self.host.account;
        if cache.settings.transit_encryption {
            paths.write_tls(account, &self.host.certificates()?)?;
            if cache.settings.cluster_mode {
                paths.write_client_tls(account, &self.host.client_certificates()?)?;
            }
        }
        Ok(())
    }

    /// Brings a running cache server's TLS mode and its proxy on the client port in line with the catalog record.
    pub(crate) async fn reconcile_listeners(
        &mut self,
        cache: &StoredRecord<Cache>,
    ) -> Result<(), ReconcileError> {
        let Some(engine) = &self.engine else {
            return Ok(());
        };
        let terms = self.terms(cache)?;
        let tls = inner_tls(&cache.record);
        // A cache with synchronous durability also needs the proxy in front of its engine. That is not checked here: enabling
        // durability restarts the engine, which then starts with the proxy.
        let is_wanted = engine.front.is_some()
            || engine.tls != tls
            || terms.transit == TransitEncryption::Preferred
            || !terms.logins.is_empty();
        match engine.front.as_ref().filter(|open| open.front.is_open()) {
            Some(open) if open.terms != terms => open.front.set_policy(self.policy(cache, &terms)?),
            None if is_wanted => {
                if let Some(redis) = engine.redis() {
                    redis.give_up_port().await?;
                }
                self.open_front(cache)?;
            }
            _ => {}
        }
        let changes = self.engine.as_ref().filter(|engine| engine.tls != tls);
        if let Some((engine, redis)) = changes.and_then(|engine| Some((engine, engine.redis()?))) {
            self.write_certificates(&cache.record)?;
            let announced = cache
                .record
                .settings
                .cluster_mode
                .then_some(engine.listen.port());
            redis.connect_with(tls, announced).await?;
        }
        if let Some(engine) = &mut self.engine {
            engine.tls = tls;
            if let Some(open) = &mut engine.front {
                open.terms = terms;
            }
        }
        Ok(())
    }

    /// Starts the front proxy on the client port, for an engine that listens only on a Unix socket.
    pub(crate) fn open_front(&mut self, cache: &StoredRecord<Cache>) -> Result<(), ReconcileError> {
        let terms = self.terms(cache)?;
        let policy = self.policy(cache, &terms)?;
        let paths = self.paths()?;
        let Some(engine) = &mut self.engine else {
            return Ok(());
        };
        let socket = match &engine.server {
            CacheServerProcess::Memcached(server) => {
                server.socket().map_or_else(|| paths.socket(), Into::into)
            }
            CacheServerProcess::Redis(_) => paths.socket(),
        };
        let address = engine.listen;
        let protocol = protocol(engine, &cache.record);
        let front =
            FrontProxy::open(address, &socket, protocol, policy).map_err(|e| match e.kind() {
                io::ErrorKind::AddrInUse => EngineError::PortInUse { address },
                _ => EngineError::io(format!("listen on {address}"))(e),
            })?;
        engine.front = Some(RunningFrontProxy {
            front,
            terms,
            settling: None,
        });
        engine.sync.reset_sync_state();
        Ok(())
    }

    fn terms(&self, cache: &StoredRecord<Cache>) -> Result<FrontProxySettings, ReconcileError> {
        let view = self.host.catalog.view();
        let endpoint = view.read::<Endpoint>(&main_endpoint_id(&cache.id))?;
        let cluster = endpoint.and_then(|endpoint| endpoint.record.cluster);
        Ok(FrontProxySettings {
            transit: cache.record.settings.transit(),
            logins: ProxyCheckedLogins::of(view, &cache.record)?,
            serverless: self.serverless_proxy_settings(&cache.record, cluster.as_ref()),
            nodes: cluster.map(|cluster| DiscoveryNodes {
                version: cluster.version,
                addresses: cluster.nodes,
                names: cluster.names,
            }),
        })
    }

    fn policy(
        &self,
        cache: &StoredRecord<Cache>,
        terms: &FrontProxySettings,
    ) -> Result<FrontSettings, EngineError> {
        let tls = (terms.transit != TransitEncryption::Off).then(|| {
            let pem = self.host.certificates()?;
            TlsIdentity::from_pem(&pem.cert, &pem.key)
                .map_err(EngineError::io("read a certificate"))
        });
        let logins = Some(terms.logins.clone()).filter(|logins| !logins.is_empty());
        Ok(FrontSettings {
            allows_plain: terms.transit != TransitEncryption::Required,
            tls: tls.transpose()?,
            logins: logins.map(|logins| logins.into_check(&self.host, cache)),
            nodes: terms.nodes.clone(),
            serverless: terms.serverless.clone().map(Arc::new),
        })
    }
}

fn protocol(engine: &RunningEngine, cache: &Cache) -> CacheProtocol {
    match (&engine.server, engine.durable) {
        (CacheServerProcess::Memcached(_), _) => CacheProtocol::Memcached,
        (CacheServerProcess::Redis(_), Some(Durability::Sync)) => CacheProtocol::DurableRedis {
            account: AGENT_ACCOUNT.to_owned(),
            password: cache.inner_password.clone(),
        },
        (CacheServerProcess::Redis(_), _) => CacheProtocol::Redis,
    }
}
