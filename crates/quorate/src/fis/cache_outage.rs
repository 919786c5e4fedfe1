//! Requests a simulated power outage of one cache replication group in one zone. The zone's nodes carry it out (`outage_executor`).

use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use quorate_base::{NodeId, ZoneName};
use quorate_control::{NodeSessionStatus, Record, Txn};
use quorate_elasticache::model::Cache;
use quorate_fis::{FaultError, SharedFaultClaim};

use crate::fis::fault_injector::FisRegionClients;

/// The timeout and polling interval for nodes to confirm that a simulated power outage has begun or ended.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(15);
const ASK_EVERY: Duration = Duration::from_millis(30);

/// A simulated power outage of one replication group in one zone. Id in the catalog: that of the FIS fault.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct FisCacheOutageRecord {
    pub(super) group: String,
    /// The group's resource id, which prefixes the folder names of its members.
    pub(super) resource_id: String,
    pub(super) zone: ZoneName,
    pub(super) duration_ms: u64,
}

impl Record for FisCacheOutageRecord {
    const TABLE: &'static str = "fis/outage";
    const VERSION: u32 = 1;
}

/// The key in a node's session under which it confirms a simulated power outage.
pub(super) fn report_key(id: &str) -> String {
    format!("fis/outage/{id}")
}

/// Begins a simulated power outage of a cache in one zone. Returns once each live node of the zone has frozen the cache's engines.
pub(super) async fn begin(
    reach: &FisRegionClients,
    hold: &SharedFaultClaim,
    group: &str,
    zone: &ZoneName,
) -> Result<(), FaultError> {
    let catalog = reach.remote.catalog();
    let cache = catalog.read::<Cache>(group).await?;
    let cache = cache.ok_or_else(|| FaultError(String::from("It does not exist any more.")))?;
    let outage = FisCacheOutageRecord {
        group: group.to_owned(),
        resource_id: cache.record.resource_id,
        zone: zone.clone(),
        duration_ms: u64::try_from(hold.duration.as_millis()).unwrap_or(u64::MAX),
    };
    catalog.commit(Txn::new().put(&hold.id, &outage)).await?;
    let key = report_key(&hold.id);
    let is_late = |s: &NodeSessionStatus| s.node.zone() == *zone && !s.observed.contains_key(&key);
    late_node(reach, is_late).await?.map_or(Ok(()), |node| {
        Err(FaultError(format!(
            "The node {node} did not cut the power. It may run an older release."
        )))
    })
}

/// Ends a simulated power outage. Returns once no live node keeps the engines frozen.
pub(super) async fn end(reach: &FisRegionClients, id: &str) -> Result<(), FaultError> {
    let txn = Txn::new().discard::<FisCacheOutageRecord>(id);
    reach.remote.catalog().commit(txn).await?;
    let key = report_key(id);
    let late = late_node(reach, |session| session.observed.contains_key(&key)).await?;
    late.map_or(Ok(()), |node| {
        Err(FaultError(format!(
            "The node {node} did not restore the power."
        )))
    })
}

/// Waits until all live nodes have confirmed a simulated outage's start or end. Returns a node that has not done so by the timeout.
async fn late_node(
    reach: &FisRegionClients,
    is_late: impl Fn(&NodeSessionStatus) -> bool,
) -> Result<Option<NodeId>, FaultError> {
    let began = Instant::now();
    loop {
        let sessions = reach.remote.sessions().await?.sessions;
        let late = sessions.into_iter().find(|s| s.alive && is_late(s));
        if late.is_none() || began.elapsed() > CONFIRM_TIMEOUT {
            return Ok(late.map(|session| session.node));
        }
        tokio::time::sleep(ASK_EVERY).await;
    }
}
