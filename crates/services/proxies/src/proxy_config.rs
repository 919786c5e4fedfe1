//! Derives a DB proxy's settings and target database servers from the catalog.

use std::time::Duration;

use quorate_base::UnixMillis;
use quorate_control::{CatalogError, Endpoint, StoredRecord, View};
use quorate_proxy::{PoolTargetServers, ProxyConfig};
use quorate_rds::model::DesiredInstanceState;
use quorate_rds::offerings::{EngineProgram, program_version};
use quorate_rds::proxies::{Proxy, ProxyDrainRequest, ProxyTargetDatabase};

const IDLE_SERVER_TIMEOUT: Duration = Duration::from_secs(300);
/// The idle timeout of pooled connections to a serverless cluster, which pauses only without connections.
const IDLE_SERVERLESS_TIMEOUT: Duration = Duration::from_secs(5);

/// A snapshot of one proxy's configuration.
#[derive(Clone, PartialEq)]
pub(crate) struct ProxyConfigSnapshot {
    pub(crate) name: String,
    pub(crate) proxy: Proxy,
    pub(crate) database: Option<ProxyTargetDatabase>,
    /// The routes to the writer and to the readers.
    pub(crate) routes: [PoolTargetServers; 2],
    /// The active requests for the proxy to drain its transactions before a failover or reboot, with their catalog ids.
    pub(crate) drains: Vec<(String, ProxyDrainRequest)>,
}

fn refusal(why: &'static str) -> PoolTargetServers {
    PoolTargetServers {
        refusal: Some(why),
        ..PoolTargetServers::default()
    }
}

impl ProxyConfigSnapshot {
    pub(crate) fn read(
        view: &View,
        stored: StoredRecord<Proxy>,
        now: UnixMillis,
    ) -> Result<ProxyConfigSnapshot, CatalogError> {
        // Read the drains before the endpoints, so that a drain never appears to be over while the endpoint still leads to the
        // old server.
        let drains = view
            .list::<ProxyDrainRequest>()?
            .into_iter()
            .map(|it| (it.id, it.record));
        let database = stored.record.database(view)?;
        let drains = Vec::from_iter(drains.filter(|(_, drain)| {
            database
                .as_ref()
                .is_some_and(|it| drain.is_in_force(it, now))
        }));
        let mut routes = match &database {
            Some(database) if database.desired == DesiredInstanceState::Running => {
                routes(view, database)?
            }
            Some(_) => ["The proxy's database is stopped."; 2].map(refusal),
            None => ["The target group doesn't have any associated instances."; 2].map(refusal),
        };
        for route in &mut routes {
            for (_, drain) in &drains {
                let drained = Vec::from_iter(
                    route
                        .targets
                        .extract_if(.., |server| drain.interruption.servers.contains(server)),
                );
                route
                    .draining
                    .extend(drained.into_iter().filter(|_| drain.has_grace(now)));
            }
        }
        Ok(ProxyConfigSnapshot {
            name: stored.id,
            proxy: stored.record,
            database,
            routes,
            drains,
        })
    }

    /// Builds the DB proxy's connection pool configuration. The connection limit is divided among this number of `gateways`.
    pub(crate) fn config(&self, gateways: usize) -> ProxyConfig {
        let proxy = &self.proxy;
        let group = &self.proxy.group;
        let share = |percent: u32| f64::from(percent) / 100.0 / gateways as f64;
        let version = |it: &ProxyTargetDatabase| match (
            EngineProgram::of_version(&it.engine_version).title(),
            program_version(&it.engine_version),
        ) {
            // Add the `5.5.5-` version prefix, which MariaDB 10 sends for the sake of old MySQL replicas. Client drivers strip it.
            ("MariaDB", version) => format!("5.5.5-{version}-MariaDB"),
            (_, version) => version.to_owned(),
        };
        ProxyConfig {
            requires_tls: proxy.requires_tls,
            logs_leases: proxy.debug_logging,
            idle_client_timeout: Duration::from_secs(proxy.idle_client_timeout_s.into()),
            borrow_timeout: Duration::from_secs(group.borrow_timeout_s.into()),
            idle_server_timeout: if self.database.as_ref().is_some_and(|it| it.pauses) {
                IDLE_SERVERLESS_TIMEOUT
            } else {
                IDLE_SERVER_TIMEOUT
            },
            connections_share: share(group.max_connections_percent),
            gateways,
            idle_share: share(group.max_idle_percent),
            init_query: group.init_query.clone(),
            server_version: self
                .database
                .as_ref()
                .map_or_else(|| String::from("8.4.0"), version),
        }
    }
}

fn routes(
    view: &View,
    database: &ProxyTargetDatabase,
) -> Result<[PoolTargetServers; 2], CatalogError> {
    let route = |id: &str| {
        let route = |it: Endpoint| PoolTargetServers {
            epoch: it.epoch,
            targets: it.targets,
            retiring: it.draining,
            ..PoolTargetServers::default()
        };
        view.read(id)
            .map(|found| found.map(|it| route(it.record)).unwrap_or_default())
    };
    let mut readers = database.reader_endpoint().map_or_else(
        || {
            Ok(refusal(
                "Target group doesn't have any associated read-only instances.",
            ))
        },
        |id| route(&id),
    )?;
    let writer = route(&database.writer_endpoint())?;
    // A cluster's reader endpoint falls back on the writer. A DB proxy's read-only endpoint must not.
    readers
        .targets
        .retain(|server| database.is_secondary || !writer.targets.contains(server));
    Ok([writer, readers])
}
