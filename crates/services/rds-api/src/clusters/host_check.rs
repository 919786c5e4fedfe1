//! Checks that the region's hosts can run an Aurora cluster.

use std::collections::BTreeSet;

use quorate_base::{NodeId, ZoneName};
use quorate_control::StoredRecord;
use quorate_rds::model::HostEngineList;
use quorate_rds::offerings::{EngineProgram, program_version};

use crate::{RdsError, RequestContext, Result};

/// The number of zones that an Aurora volume spans.
const ZONES: usize = 3;

/// Checks that some host can mount a volume and run the engine, in the requested zone if there is one. The check passes while some
/// zones have not reported yet: the member is then placed once they have.
pub(super) async fn check(
    context: &RequestContext<'_>,
    version: &str,
    zone: Option<&ZoneName>,
) -> Result<()> {
    let zones_all = &context.region.zones;
    if zones_all.len() < ZONES {
        return Err(RdsError::InsufficientStorageCapacity(format!(
            "A DB cluster's volume needs {ZONES} zones; region {} has {}.",
            context.region.name,
            zones_all.len()
        )));
    }
    let hosts: Vec<StoredRecord<HostEngineList>> = context.list().await?;
    let hosts: Vec<(NodeId, HostEngineList)> = hosts
        .into_iter()
        .filter_map(|host| Some((host.id.parse().ok()?, host.record)))
        .collect();
    let reported: BTreeSet<ZoneName> = hosts.iter().map(|(node, _)| node.zone()).collect();
    if !zones_all.iter().all(|zone| reported.contains(zone)) {
        return Ok(());
    }
    let program = EngineProgram::of_version(version);
    let with_engine: Vec<&(NodeId, HostEngineList)> = hosts
        .iter()
        .filter(|(node, _)| zone.is_none_or(|zone| node.zone() == *zone))
        .filter(|(_, host)| host.can_run(program, program_version(version)))
        .collect();
    let place = zone.map_or_else(
        || format!("region {}", context.region.name),
        |zone| format!("zone {zone}"),
    );
    let Some((_, first)) = with_engine.first() else {
        return Err(RdsError::InsufficientCapacity(format!(
            "No host of {place} has {} {}. Install it there (apt-get install {}), or choose another zone or version.",
            program.title(),
            program_version(version),
            program.package()
        )));
    };
    let refused = with_engine
        .iter()
        .all(|(_, host)| host.volumes_refused.is_some());
    match &first.volumes_refused {
        Some(why) if refused => Err(RdsError::InsufficientCapacity(format!(
            "No host of {place} can mount a DB cluster's volume: {why}"
        ))),
        _ => Ok(()),
    }
}
