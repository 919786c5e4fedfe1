//! Each gateway's report on the proxies that it runs.

use std::collections::{BTreeMap, BTreeSet};

use quorate_base::UnixMillis;
use quorate_control::{CatalogError, Record, StoredRecord, View};
use serde::{Deserialize, Serialize};

use super::Proxy;

/// A gateway's report on its DB proxies, written while the region has proxies. Id in the catalog: the gateway's name.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GatewayProxyReport {
    /// When the gateway wrote this report.
    pub seen_at: UnixMillis,
    /// The DB proxies that have clients on this gateway, by resource id. Such gateways divide a proxy's connection limit among
    /// them.
    pub busy: BTreeSet<String>,
    /// The drain requests that this gateway's proxies have completed: each one's id and start time.
    pub drained: BTreeMap<String, UnixMillis>,
    /// The health of each proxy's target, by the proxy's resource id.
    pub health: BTreeMap<String, ProxyTargetHealth>,
}

/// The outcome of a DB proxy's last test login to its database.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProxyTargetHealth {
    /// The resource id of the database that was tried.
    pub database: String,
    /// `TargetHealth.Reason`; none if a login succeeded.
    pub reason: Option<String>,
    /// `TargetHealth.Description`: which of the proxy's secrets and test logins failed.
    pub description: Option<String>,
}

impl GatewayProxyReport {
    /// The interval at which a gateway rewrites its unchanged proxy report, as a heartbeat.
    pub const RENEW_MS: u64 = 5_000;

    /// The worst health that any gateway reports for a proxy's current target.
    pub fn health_of(
        view: &View,
        proxy: &Proxy,
        now: UnixMillis,
    ) -> Result<Option<ProxyTargetHealth>, CatalogError> {
        let reports = GatewayProxyReport::alive(view, now)?
            .into_iter()
            .filter_map(|mut it| it.record.health.remove(&proxy.resource_id));
        Ok(reports
            .filter(|it| Some(&it.database) == proxy.group.database.as_ref())
            .max_by_key(|it| it.reason.is_some()))
    }

    /// The proxy reports of the gateways that are alive, meaning that they have not missed two heartbeats.
    pub fn alive(
        view: &View,
        now: UnixMillis,
    ) -> Result<Vec<StoredRecord<GatewayProxyReport>>, CatalogError> {
        view.select(|it: &GatewayProxyReport| {
            now.millis_since(it.seen_at) < 3 * GatewayProxyReport::RENEW_MS
        })
    }
}

impl Record for GatewayProxyReport {
    const TABLE: &'static str = "rds/proxy-gateway";
    const VERSION: u32 = 1;
}
