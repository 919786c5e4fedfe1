//! The status rows of Multi-AZ DB clusters, which the catalog stores as instance records.

use quorate_control::StoredRecord;
use quorate_rds::model::{Instance, InstanceMemberLifecycle, PrimaryOrStandby, cluster_named};

use super::clusters::ClusterStatus;
use super::region::MemberStatusRow;

/// The status row of a Multi-AZ DB cluster; none for a standalone instance.
pub(super) fn cluster(stored: &StoredRecord<Instance>) -> Option<ClusterStatus> {
    let instance = &stored.record;
    let id = cluster_named(&stored.id)?;
    let form = instance.cluster.as_ref()?;
    let topology = &instance.topology;
    let name = |node| form.instance_on(node).map(|its| its.id.clone());
    Some(ClusterStatus {
        id: id.to_owned(),
        status: instance.reported_status().to_owned(),
        engine_version: instance.settings.engine_version.clone(),
        epoch: topology.epoch,
        serving: topology.is_serving(),
        writer: topology.primary.as_ref().and_then(name),
        readers: topology.followers().filter_map(name).collect(),
        writer_port: instance.endpoint.port,
        writer_host: instance.endpoint.host,
        reader_port: form.reader.port,
        reader_host: form.reader.host,
        detail: instance.status_detail.clone(),
    })
}

/// Relabels a Multi-AZ cluster member's status row as the DB instance that users see.
pub(super) fn named(stored: &StoredRecord<Instance>, row: MemberStatusRow) -> MemberStatusRow {
    let instance = &stored.record;
    let node = row.node.as_ref();
    let form = instance.cluster.as_ref();
    let Some((its, node)) = form
        .zip(node)
        .and_then(|(f, n)| Some((f.instance_on(n)?, n)))
    else {
        return row;
    };
    let topology = &instance.topology;
    let state = topology.members.get(node).map(|member| member.state);
    let is_silent = form.is_some_and(|form| form.silent.contains(node));
    MemberStatusRow {
        id: its.id.clone(),
        role: match topology.role_of(node) {
            Some(PrimaryOrStandby::Primary) => "writer",
            _ => "reader",
        },
        in_sync: row.in_sync && state == Some(InstanceMemberLifecycle::Running) && !is_silent,
        endpoint_port: its.endpoint.port,
        endpoint_host: its.endpoint.host,
        ..row
    }
}
