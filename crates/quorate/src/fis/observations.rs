//! Observes a region for FIS experiments, from the data of `quorate status`.

use quorate_dynamodb::operator_table_status::{TableStatusCollector, TableStatusReport};
use quorate_fis::{FaultError, ResourceObservation, TargetKind};
use quorate_views::metrics::ResourceMemberHealth;
use quorate_views::status::{MemberStatusRow, RegionStatus, region_status};

use crate::fis::cache_outage::FisCacheOutageRecord;
use crate::fis::fault_injector::FisRegionClients;

/// A member in one of these states has not recovered from a fault.
const UNSETTLED: [&str; 3] = ["rebooting", "failing-over", "starting"];
/// A region has caught up if its oldest unreplicated write is younger than this.
const CAUGHT_UP_MS: u64 = 1_000;

/// Observes, for an FIS experiment, the state of a DB instance, a cluster or a replication group. An instance of a cluster is
/// seen as its cluster.
pub(super) async fn of_engines(
    own: &FisRegionClients,
    kind: TargetKind,
    id: &str,
) -> Result<Option<ResourceObservation>, FaultError> {
    let catalog = own.remote.catalog();
    let all = ResourceMemberHealth::all(&status(own).await?, catalog.view())?;
    let found = all.into_iter().find(|resource| match kind {
        TargetKind::DbInstance => {
            resource.kind != "cache" && resource.members.iter().any(|m| m.id == id)
        }
        TargetKind::DbCluster => resource.kind == "db-cluster" && resource.id == id,
        TargetKind::ReplicationGroup | TargetKind::GlobalTable => {
            resource.kind == "cache" && resource.id == id
        }
    });
    let Some(mut resource) = found else {
        return Ok(None);
    };
    // Treat the cache nodes in a zone with a simulated power outage as down at once. Their agents report a frozen engine only after
    // its health check has timed out.
    for outage in catalog.view().list::<FisCacheOutageRecord>()? {
        if resource.kind == "cache" && outage.record.group == id {
            let zone = Some(outage.record.zone);
            for member in resource.members.iter_mut().filter(|m| m.zone == zone) {
                member.engine = None;
            }
        }
    }
    let place = |member: &MemberStatusRow| match &member.zone {
        Some(zone) if member.id == resource.id => zone.to_string(),
        Some(zone) => format!("{zone} ({})", member.id),
        None => member.id.clone(),
    };
    let mut states = resource.members.iter().map(|m| &m.status);
    let is_unsettled = |status: &String| UNSETTLED.contains(&status.as_str());
    Ok(Some(ResourceObservation {
        writer: Vec::from_iter(resource.writers().map(place)).join(" and "),
        takes_writes: resource.takes_writes(),
        is_settled: !is_unsettled(&resource.status) && !states.any(is_unsettled),
        copies: resource.copies(),
        copies_ready: resource.copies_ready(),
        waiting_writes: None,
    }))
}

/// Observes the state of a global table for an FIS experiment. Each replication direction from a served region to another one
/// counts as a copy.
pub(super) async fn of_table(
    own: &FisRegionClients,
    served: &[FisRegionClients],
    name: &str,
) -> Result<Option<ResourceObservation>, FaultError> {
    let Some(first) = table(own, name).await? else {
        return Ok(None);
    };
    let mut tables = Vec::new();
    for reach in served {
        if first.replication.contains_key(&reach.name) {
            tables.extend(table(reach, name).await?);
        }
    }
    tables.push(first);
    let backlogs: Vec<_> = tables.iter().flat_map(|t| t.replication.values()).collect();
    // Under load, some writes are always queued for replication. So replication from one region to another counts as caught up if
    // no queued write is old.
    let has_caught_up = backlogs.iter().filter(|backlog| {
        let flows = backlog.trouble.is_none() && backlog.oldest_ms < CAUGHT_UP_MS;
        !backlog.is_copying && (backlog.pending == 0 || flows)
    });
    let mut partitions = tables.iter().flat_map(|table| &table.partitions);
    Ok(Some(ResourceObservation {
        writer: String::new(),
        takes_writes: None,
        is_settled: partitions.all(|partition| partition.leader.is_some()),
        copies: backlogs.len(),
        copies_ready: has_caught_up.count(),
        waiting_writes: Some(backlogs.iter().map(|backlog| backlog.pending).sum()),
    }))
}

async fn tables(reach: &FisRegionClients) -> Result<Vec<TableStatusReport>, FaultError> {
    let surveyor = TableStatusCollector::new(reach.remote.catalog(), reach.caller.clone());
    Ok(surveyor.survey().await?)
}

async fn table(
    reach: &FisRegionClients,
    name: &str,
) -> Result<Option<TableStatusReport>, FaultError> {
    Ok(tables(reach).await?.into_iter().find(|t| t.name == name))
}

async fn status(own: &FisRegionClients) -> Result<RegionStatus, FaultError> {
    let status = region_status(&own.name, &own.remote, None).await;
    status.map_err(|error| FaultError(format!("The region cannot be seen: {error}.")))
}
