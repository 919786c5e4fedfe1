//! The status rows of Aurora clusters and their instances.

use std::net::IpAddr;

use serde::Serialize;

use quorate_base::{Epoch, NodeId};
use quorate_control::{NodeSessionStatus, StoredRecord};
use quorate_rds::clusters::model::{AuroraEngineState, AuroraMemberReport, Cluster, ClusterMember};
use quorate_rds::model::KmsKeyLock;

use super::region::{MemberStatusRow, engine_word, word};

/// The state of an Aurora Serverless instance that is paused until a client connects.
pub(crate) const PAUSED: &str = "paused";

/// A DB cluster.
#[derive(Debug, Clone, Serialize)]
pub struct ClusterStatus {
    /// The DB cluster identifier.
    pub id: String,
    /// Its status, as the API reports it.
    pub status: String,
    /// The engine version that the cluster runs.
    pub engine_version: String,
    /// The epoch at which the writer opens the volume.
    pub epoch: Epoch,
    /// Whether the writer accepts writes at that epoch.
    pub serving: bool,
    /// The DB instance that writes.
    pub writer: Option<String>,
    /// The other DB instances.
    pub readers: Vec<String>,
    /// The port of its writer endpoint.
    pub writer_port: u16,
    /// The cluster endpoint's address, where it has one of its own.
    pub writer_host: Option<IpAddr>,
    /// The port of its reader endpoint.
    pub reader_port: u16,
    /// The reader endpoint's address, where it has one of its own.
    pub reader_host: Option<IpAddr>,
    /// A sentence that describes the cluster's problem, if it has one.
    pub detail: Option<String>,
}

/// The status row of an Aurora cluster as a whole.
pub(super) fn cluster(stored: &StoredRecord<Cluster>) -> ClusterStatus {
    let cluster = &stored.record;
    ClusterStatus {
        id: stored.id.clone(),
        status: cluster.reported_status().to_owned(),
        engine_version: cluster.settings.engine_version.clone(),
        epoch: cluster.epoch,
        serving: cluster.is_serving(),
        writer: cluster.writer.clone(),
        readers: cluster.readers().map(|(id, _)| id.clone()).collect(),
        writer_port: cluster.endpoints.writer.port,
        writer_host: cluster.endpoints.writer.host,
        reader_port: cluster.endpoints.reader.port,
        reader_host: cluster.endpoints.reader.host,
        detail: cluster.status_detail.clone(),
    }
}

/// Builds one status row for each DB instance of an Aurora cluster.
pub(super) fn members<'a>(
    stored: &StoredRecord<Cluster>,
    session: &impl Fn(&NodeId) -> Option<&'a NodeSessionStatus>,
) -> Vec<MemberStatusRow> {
    let cluster = &stored.record;
    let row = |(id, member): (&String, &ClusterMember)| row(stored, id, member, session);
    cluster.members.iter().map(row).collect()
}

fn report<'a>(
    member: &ClusterMember,
    session: &impl Fn(&NodeId) -> Option<&'a NodeSessionStatus>,
) -> Option<AuroraMemberReport> {
    let session = session(member.node.as_ref()?).filter(|s| s.alive)?;
    let key = AuroraMemberReport::key(&member.resource_id);
    serde_json::from_slice(session.observed.get(&key)?).ok()
}

fn row<'a>(
    stored: &StoredRecord<Cluster>,
    id: &str,
    member: &ClusterMember,
    session: &impl Fn(&NodeId) -> Option<&'a NodeSessionStatus>,
) -> MemberStatusRow {
    let report = report(member, session);
    let session = member.node.as_ref().and_then(session);
    let cluster = &stored.record;
    let writes = cluster.is_writer(id);
    let engine = report.as_ref().map(|report| report.engine);
    let does = if writes {
        AuroraEngineState::Writing
    } else {
        AuroraEngineState::Reading
    };
    MemberStatusRow {
        id: id.to_owned(),
        resource: stored.id.clone(),
        shard: None,
        kind: "db-cluster-member",
        status: KmsKeyLock::status(cluster.key_lock, member.status.as_str()).to_owned(),
        role: if writes { "writer" } else { "reader" },
        zone: member.node.as_ref().map(NodeId::zone),
        node: member.node.clone(),
        state: if member.is_paused() {
            String::from(PAUSED)
        } else {
            word(&member.state)
        },
        engine: engine.map(|engine| engine_word(&engine, session, &member.resource_id)),
        epoch: cluster.epoch,
        // All DB instances of an Aurora cluster share one volume. So one that runs at the cluster's current epoch has every
        // acknowledged commit.
        in_sync: engine == Some(does) && cluster.runs(member),
        lag_bytes: None,
        lag_ms: report.as_ref().and_then(|report| report.lag_ms),
        free_storage_bytes: None,
        address: member.address,
        endpoint_port: member.endpoint.port,
        endpoint_host: member.endpoint.host,
        detail: report.and_then(|report| report.detail),
    }
}
