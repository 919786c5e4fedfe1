//! A planned change waits until proxies have finished their transactions on the servers that it interrupts.
//!
//! ```text
//! the change is due ─► Drain ─► each gateway holds new transactions, and reports ─► the change ─► the drain is over
//! ```
//!
//! Safety never depends on it, so every wait is bounded.

use std::net::SocketAddr;

use quorate_base::{Epoch, NodeId, UnixMillis};
use quorate_control::{Catalog, CatalogError, PlannedCatalogChange, Record, Txn, View, key_of};
use serde::{Deserialize, Serialize};

use super::{GatewayProxyReport, Proxy, ProxyTargetDatabase};
use crate::clusters::model::{Cluster, ClusterMember};
use crate::model::Instance;

/// The grace period for running transactions.
const GRACE_MS: u64 = 5_000;
/// After this long, a planned failover or reboot goes ahead, even if some gateways have not reported that their proxies are
/// drained.
const GO_AHEAD_MS: u64 = GRACE_MS + 1_000;
/// If a planned failover or reboot has not begun after this long, DB proxies must be drained again.
const RENEW_MS: u64 = GO_AHEAD_MS + 2_000;
/// After this long a DB proxy drain expires and clients resume, even if the planned failover or reboot never came.
const EXPIRY_MS: u64 = RENEW_MS + 2_000;

/// A planned failover or reboot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProxyDrainCause {
    /// The resource id of an instance or a cluster.
    pub database: String,
    /// The database's epoch before the planned failover or reboot.
    pub epoch: Epoch,
    /// The servers that stop or change their role.
    pub servers: Vec<SocketAddr>,
    /// For a reboot: the resource id of the DB instance. It is a `reader_id` instead if no reboot request in the catalog shows when
    /// the restart is over.
    pub reboot_of: Option<String>,
}

/// A request that DB proxies drain their transactions before a planned failover or reboot. Id in the catalog: the resource id of
/// the database, or of the instance that reboots.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProxyDrainRequest {
    /// The planned failover or reboot.
    pub interruption: ProxyDrainCause,
    /// When the drain was requested.
    pub since: UnixMillis,
}

impl Record for ProxyDrainRequest {
    const TABLE: &'static str = "rds/drain";
    const VERSION: u32 = 1;
}

/// Whether DB proxies have drained, so that a planned failover or reboot may begin.
#[derive(Debug)]
pub enum ProxyDrainStatus {
    /// The planned failover or reboot may begin.
    Granted,
    /// The failover or reboot must wait for DB proxies to drain. The plan, if any, requests that drain from the gateways.
    Pending(Option<PlannedCatalogChange>),
}

pub(super) fn reader_id(resource_id: &str, node: &NodeId) -> String {
    format!("{resource_id}:{node}")
}

impl ProxyDrainCause {
    /// A failover of an instance or a Multi-AZ DB cluster, whose readers then follow another writer.
    pub(crate) fn failover(instance: &Instance) -> ProxyDrainCause {
        let servers = instance
            .topology
            .members
            .values()
            .filter_map(|member| member.address)
            .collect();
        ProxyDrainCause {
            database: instance.resource_id.clone(),
            epoch: instance.topology.epoch,
            servers,
            reboot_of: None,
        }
    }

    /// The interruption that a reboot of this instance's primary causes for DB proxies.
    pub fn reboot(instance: &Instance) -> ProxyDrainCause {
        let servers = Vec::from_iter(
            instance
                .topology
                .primary_member()
                .and_then(|member| member.address),
        );
        ProxyDrainCause {
            servers,
            reboot_of: Some(instance.resource_id.clone()),
            ..ProxyDrainCause::failover(instance)
        }
    }

    /// The interruption that restarting the reader on this node causes for DB proxies; none unless it serves a Multi-AZ DB cluster.
    /// The reader's agent ends the drain with `finish`.
    pub fn reader(instance: &Instance, node: &NodeId) -> Option<ProxyDrainCause> {
        let member = instance
            .cluster
            .as_ref()
            .and(instance.topology.members.get(node))?;
        Some(ProxyDrainCause {
            servers: vec![member.address?],
            reboot_of: Some(reader_id(&instance.resource_id, node)),
            ..ProxyDrainCause::failover(instance)
        })
    }

    /// The interruption, for DB proxies, of these members of an Aurora cluster.
    pub fn of_members<'a>(
        cluster: &Cluster,
        members: impl IntoIterator<Item = &'a ClusterMember>,
    ) -> ProxyDrainCause {
        let servers = members
            .into_iter()
            .filter_map(|member| member.address)
            .collect();
        ProxyDrainCause {
            database: cluster.resource_id.clone(),
            epoch: cluster.epoch,
            servers,
            reboot_of: None,
        }
    }

    /// The interruption that an unrequested restart of an Aurora reader causes for DB proxies. The reader's agent ends the drain
    /// with `finish`.
    pub fn of_reader(cluster: &Cluster, member: &ClusterMember, node: &NodeId) -> ProxyDrainCause {
        ProxyDrainCause {
            reboot_of: Some(reader_id(&member.resource_id, node)),
            ..ProxyDrainCause::of_members(cluster, [member])
        }
    }

    /// Whether DB proxies have drained, so that this failover or reboot may begin. Unreadable records do not delay it.
    pub fn clearance(&self, view: &View, now: UnixMillis) -> ProxyDrainStatus {
        self.decide(view, now).unwrap_or_else(|error| {
            tracing::error!(%error, "a planned change does not wait for proxies");
            ProxyDrainStatus::Granted
        })
    }

    fn decide(&self, view: &View, now: UnixMillis) -> Result<ProxyDrainStatus, CatalogError> {
        if view
            .table::<Proxy>()?
            .indexed(&self.database)
            .next()
            .is_none()
        {
            return Ok(ProxyDrainStatus::Granted);
        }
        let id = self.id();
        let announced = view
            .read::<ProxyDrainRequest>(id)?
            .map(|it| it.record)
            .filter(|it| it.interruption == *self && now.millis_since(it.since) < RENEW_MS);
        let Some(ProxyDrainRequest { since, .. }) = announced else {
            let txn = Txn::new().put(
                id,
                &ProxyDrainRequest {
                    interruption: self.clone(),
                    since: now,
                },
            );
            return Ok(ProxyDrainStatus::Pending(Some(PlannedCatalogChange {
                txn,
                what: format!("{id}: proxies drain"),
            })));
        };
        let have_reported = GatewayProxyReport::alive(view, now)?
            .iter()
            .all(|it| it.record.drained.get(id) == Some(&since));
        Ok(if have_reported || now.millis_since(since) >= GO_AHEAD_MS {
            ProxyDrainStatus::Granted
        } else {
            ProxyDrainStatus::Pending(None)
        })
    }

    /// Asks DB proxies to drain for this failover or reboot, if needed. Returns true once it may begin. Agents call this.
    pub async fn request(&self, catalog: &Catalog) -> Result<bool, CatalogError> {
        match self.clearance(catalog.view(), UnixMillis::now()) {
            ProxyDrainStatus::Granted => Ok(true),
            ProxyDrainStatus::Pending(Some(plan)) => catalog.commit(plan.txn).await.map(|_| false),
            ProxyDrainStatus::Pending(None) => Ok(false),
        }
    }

    /// Ends the DB proxies' drain for this failover or reboot, if there is one.
    pub async fn finish(&self, catalog: &Catalog) -> Result<(), CatalogError> {
        if let Some(stored) = catalog.view().read::<ProxyDrainRequest>(self.id())? {
            catalog.commit(Txn::new().remove(&stored)).await?;
        }
        Ok(())
    }

    fn id(&self) -> &str {
        self.reboot_of.as_ref().unwrap_or(&self.database)
    }

    /// The catalog key prefix to watch while waiting for proxies to drain.
    pub fn inputs() -> String {
        key_of::<GatewayProxyReport>("")
    }
}

impl ProxyDrainRequest {
    /// Whether this drain still keeps DB proxies from starting transactions on the affected servers.
    pub fn is_in_force(&self, database: &ProxyTargetDatabase, now: UnixMillis) -> bool {
        let ProxyDrainCause {
            database: id,
            epoch,
            reboot_of,
            ..
        } = &self.interruption;
        *id == database.resource_id
            && *epoch == database.epoch
            && reboot_of.iter().all(|id| database.rebooting.contains(id))
            && now.millis_since(self.since) < EXPIRY_MS
    }

    /// Whether transactions that were running when DB proxies began this drain still have time to finish.
    pub fn has_grace(&self, now: UnixMillis) -> bool {
        now.millis_since(self.since) < GRACE_MS
    }

    /// Plans the removal of DB proxy drain requests that have ended.
    pub(crate) fn plan_removals(
        view: &View,
        now: UnixMillis,
    ) -> Result<Vec<PlannedCatalogChange>, CatalogError> {
        let mut plans = Vec::new();
        for stored in view.list::<ProxyDrainRequest>()? {
            if !ProxyTargetDatabase::find(view, &stored.record.interruption.database)?
                .is_some_and(|it| stored.record.is_in_force(&it, now))
            {
                plans.push(PlannedCatalogChange {
                    txn: Txn::new().remove(&stored),
                    what: format!("{}: the drain is over", stored.id),
                });
            }
        }
        Ok(plans)
    }
}
