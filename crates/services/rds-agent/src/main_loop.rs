//! The agent's main loop. It runs one reconcile loop for each member that is placed on this node, or whose data is still here.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use tokio_util::sync::CancellationToken;

use quorate_control::{drive_all, key_of, register};
use quorate_engines::{EngineError, MemberPaths};
use quorate_rds::model::Instance;
use quorate_region::transport::RpcRouter;

use crate::agent_context::NodeAgentContext;
use crate::member_state::LocalMember;
use crate::trial_restore::run_trials;

impl NodeAgentContext {
    /// Registers the RPC handlers for this node's members.
    pub fn route(self: &Arc<Self>, router: &mut RpcRouter) {
        crate::postgres_cancel_forwarding::route(self, router);
        crate::cutover::route(self, router);
        crate::mysql::route(self, router);
        crate::engine_log_files::route(self, router);
        crate::peer_report_rpc::route(self, router);
        crate::primary_log_loss_check::route(self, router);
        crate::operator_copy_commands::route(self, router);
        crate::retired_copy_export::route(self, router);
        crate::scrub::route(self, router);
        crate::postgres::route_page_versions(self, router);
    }

    fn copy_folder(&self, resource_id: &str) -> PathBuf {
        self.config.folder.join(resource_id)
    }

    /// The resource ids of all instance data folders on this node, including orphaned ones.
    fn copies(&self) -> BTreeSet<String> {
        let entries = std::fs::read_dir(&self.config.folder)
            .into_iter()
            .flatten()
            .flatten();
        entries
            .filter_map(|entry| entry.file_name().into_string().ok())
            .collect()
    }

    /// Resource ids of the instances that have a member here.
    fn placed(&self) -> BTreeSet<String> {
        let mut placed = BTreeSet::new();
        let visited = self.catalog.view().visit(|_, _, instance: &Instance| {
            if instance.topology.members.contains_key(&self.config.node) {
                placed.insert(instance.resource_id.clone());
            }
        });
        if let Err(error) = visited {
            tracing::error!(%error, "instances cannot be read");
        }
        placed
    }
}

/// Runs a reconcile loop for each of this node's members until `stop`, then stops their engines cleanly.
pub async fn run_agent(host: Arc<NodeAgentContext>, stop: CancellationToken) {
    if let Err(e) = host.account.make_private_dir(&host.config.folder) {
        tracing::error!(error = %e, "the folder for copies cannot be created");
    }
    if !register(&stop, || host.register()).await {
        return;
    }
    let here = || &host.placed() | &host.copies();
    let member = |resource_id: &String| {
        let complain = |e| tracing::error!(resource = %resource_id, error = %e, "a copy cannot be set up on this node");
        member(&host, resource_id).map_err(complain).ok()
    };
    tokio::select! {
        () = drive_all(host.catalog.view(), host.lease.polling(), key_of::<Instance>(""), &stop, here, member) => {}
        () = crate::engine_log_files::keep(&host) => {}
        () = run_trials(&host) => {}
        () = crate::hang_detection::watch_engines(&host) => {}
        () = crate::cutover::run(&host) => {}
        () = crate::parameter_discovery::answer_inquiries(&host) => {}
    }
}

pub(crate) fn member(
    host: &Arc<NodeAgentContext>,
    resource_id: &str,
) -> Result<LocalMember, EngineError> {
    let paths = MemberPaths::new(&host.copy_folder(resource_id), &host.account)?;
    Ok(LocalMember::new(host.clone(), resource_id, paths))
}
