//! Answers the operator's questions and orders about this node's copy of an instance: `quorate copies` and `quorate scrub`.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use quorate_base::UnixMillis;
use quorate_engines::ScrubOrRebuildRequest;
use quorate_region::transport::{AuthenticatedRpcCaller, RpcRouter};

use crate::agent_context::NodeAgentContext;
use crate::assignment::MemberAssignment;
use crate::member_state::LocalMember;
use crate::reconcile_loop::ReconcileError;
use crate::scrub::LastCopyScrub;

/// The RPC method. It takes an instance's resource id and a [`CopyMaintenanceOrder`], and returns a [`InstanceCopyScrubStatus`].
pub const COPY_METHOD: &str = "rds.copy";

/// An order that a node carries out before it describes its copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum CopyMaintenanceOrder {
    /// Nothing.
    Describe,
    /// Write its changed pages, so that a scrub of any copy can judge them.
    PrepareScrub,
    /// Verify its pages now.
    Scrub,
    /// Replace it with a fresh copy, once its source is verified.
    Rebuild,
}

/// The state of a node's copy of an instance.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct InstanceCopyScrubStatus {
    /// The node's time.
    pub now: UnixMillis,
    /// Whether the node has a whole data folder.
    pub holds_data: bool,
    /// Whether an engine runs on it.
    pub runs: bool,
    /// The end of its log: a position in the WAL, or the number of the last transaction. A copy that does not run is verified.
    pub position: Option<u64>,
    /// Its last scrub.
    pub scrub: Option<LastCopyScrub>,
    /// Whether a scrub is asked for or under way.
    pub is_scrub_wanted: bool,
    /// Whether it is to be replaced.
    pub is_rebuild_wanted: bool,
}

pub(crate) fn route(host: &Arc<NodeAgentContext>, router: &mut RpcRouter) {
    let host = host.clone();
    router.on(
        COPY_METHOD,
        move |_: AuthenticatedRpcCaller, (id, order): (String, CopyMaintenanceOrder)| {
            let host = host.clone();
            async move {
                answer(&host, &id, order)
                    .await
                    .map_err(|error| error.to_string())
            }
        },
    );
}

async fn answer(
    host: &Arc<NodeAgentContext>,
    id: &str,
    order: CopyMaintenanceOrder,
) -> Result<InstanceCopyScrubStatus, ReconcileError> {
    let Some(assignment) = MemberAssignment::at(&host.catalog, id)? else {
        return Err(ReconcileError::Host(String::from(
            "there is no such DB instance",
        )));
    };
    let (member, engine) = (super::main_loop::member(host, id)?, assignment.engine());
    let (holds_data, runs) = (engine.holds_data(&member)?, host.server_of(id).is_some());
    match order {
        CopyMaintenanceOrder::PrepareScrub if runs => {
            engine.prepare_scrub(&member, &assignment).await?
        }
        CopyMaintenanceOrder::Scrub if runs => member
            .paths
            .ask_for(ScrubOrRebuildRequest::Scrub, &host.account)?,
        CopyMaintenanceOrder::Rebuild if holds_data => {
            verify_source(&member, &assignment).await?;
            member
                .paths
                .ask_for(ScrubOrRebuildRequest::Rebuild, &host.account)?
        }
        _ => {}
    }
    let position = async {
        let scan = if runs {
            None
        } else {
            engine.scan_log(&member, &assignment).await?
        };
        engine.log_end(&member, &assignment, scan).await
    };
    // A damaged copy may have no position, and is described all the same.
    let position = if holds_data {
        position.await.ok().flatten()
    } else {
        None
    };
    Ok(InstanceCopyScrubStatus {
        now: UnixMillis::now(),
        holds_data,
        runs,
        position: position.map(|end| end.0),
        scrub: member.last_scrub(),
        is_scrub_wanted: member.paths.is_asked_for(ScrubOrRebuildRequest::Scrub),
        is_rebuild_wanted: member.paths.is_asked_for(ScrubOrRebuildRequest::Rebuild),
    })
}

/// Fails unless the copy that this one would be rebuilt from was read whole, and is intact.
async fn verify_source(
    member: &LocalMember,
    assignment: &MemberAssignment,
) -> Result<(), ReconcileError> {
    let is_intact = match (member.other_copy(assignment), &assignment.source) {
        (Some((node, id)), _) => member.is_intact_on(&node, &id).await,
        // A source in another region cannot be asked.
        (None, Some(source)) => source.topology.is_serving(),
        (None, None) => false,
    };
    let why =
        "the copy that it would be made from does not serve, or is damaged, so nothing was changed";
    is_intact
        .then_some(())
        .ok_or_else(|| ReconcileError::Host(why.to_owned()))
}
