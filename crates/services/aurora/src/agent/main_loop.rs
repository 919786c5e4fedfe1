//! The agent's loops: one for the node's segments, and a reconcile loop for each member that is placed on this node or has files
//! left on it.

use std::collections::BTreeSet;
use std::sync::Arc;

use tokio_util::sync::CancellationToken;

use quorate_control::{drive_all, key_of};
use quorate_rds::clusters::model::Cluster;

use crate::agent::dependencies::AuroraAgentContext;
use crate::agent::member_state::LocalMemberState;
use crate::agent::{backup, segment_reconciler, trial_restore, volume_copy};

/// Reconciles this node's Aurora members until `stop`, then stops their engines cleanly. It needs its own threads: I/O on a
/// member's files blocks on segments, some of them on this same node.
pub async fn run_agent(host: Arc<AuroraAgentContext>, stop: CancellationToken) {
    if let Err(e) = host.base.account.make_private_dir(&host.config.folder) {
        tracing::error!(error = %e, "the folder for cluster members cannot be created");
    }
    let here = || &placed(&host) | &members_on_disk(&host);
    let member = |resource_id: &String| {
        let member = LocalMemberState::new(host.clone(), resource_id);
        let complain = |e| tracing::error!(resource = %resource_id, error = %e, "a member cannot be set up on this node");
        member.map_err(complain).ok()
    };
    drive_all(
        host.base.catalog.view(),
        host.base.lease.polling(),
        key_of::<Cluster>(""),
        &stop,
        here,
        member,
    )
    .await;
}

/// Keeps this node's segments as the catalog places them, copies volumes, archives logs and runs trial restores, for ever. It must
/// go on while members wait for their files: those files lie on segments.
pub async fn run_segments(host: Arc<AuroraAgentContext>) {
    tokio::join!(
        host.segments.clone().run_gossip(),
        host.segments.clone().run_upkeep(),
        segment_reconciler::run(host.clone()),
        volume_copy::run(host.clone()),
        // Must come after the task that creates the transfers folder.
        backup::run(host.clone()),
        trial_restore::run(host.clone()),
    );
}

/// The resource ids of the Aurora members that the catalog places on this node.
fn placed(host: &AuroraAgentContext) -> BTreeSet<String> {
    let mut placed = BTreeSet::new();
    let visited = host.base.catalog.view().visit(|_, _, cluster: &Cluster| {
        let here = cluster
            .members
            .values()
            .filter(|member| member.node.as_ref() == Some(&host.base.config.node));
        placed.extend(here.map(|member| member.resource_id.clone()));
    });
    if let Err(e) = visited {
        tracing::error!(error = %e, "clusters cannot be read");
    }
    placed
}

/// Resource ids of the members that have files on this node, whether or not they are still placed here.
fn members_on_disk(host: &AuroraAgentContext) -> BTreeSet<String> {
    let entries = std::fs::read_dir(&host.config.folder);
    let entries = entries.into_iter().flatten().flatten();
    entries
        .filter_map(|entry| entry.file_name().into_string().ok())
        .collect()
}
