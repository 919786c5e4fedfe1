//! Forwards PostgreSQL cancel requests, but only when that is safe.
//!
//! A backend that is cancelled while it waits for its standby reports success although only the primary has the commit. So the
//! relay does not pass cancel requests through: it asks the node, which checks the backend first.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use quorate_control::StoredRecord;
use quorate_rds::model::Instance;
use quorate_region::transport::{AuthenticatedRpcCaller, RpcRouter};

use crate::agent_context::NodeAgentContext;

/// The RPC method for cancel requests.
pub const CANCEL_METHOD: &str = "rds.cancel";

/// Hands a cancel request to a member's engine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CancelQueryRequest {
    /// The instance's id.
    pub instance: String,
    /// The cancel request's packet, as the client sent it.
    pub packet: Vec<u8>,
}

/// Answers cancel requests for the members of this node.
pub(crate) fn route(host: &Arc<NodeAgentContext>, router: &mut RpcRouter) {
    let host = host.clone();
    router.on(
        CANCEL_METHOD,
        move |_: AuthenticatedRpcCaller, question: CancelQueryRequest| {
            let host = host.clone();
            async move { deliver(&host, &question).await }
        },
    );
}

/// Delivers a cancel request if that is safe, and returns whether the engine got it.
async fn deliver(host: &NodeAgentContext, question: &CancelQueryRequest) -> Result<bool, String> {
    let read = host.catalog.view().read::<Instance>(&question.instance);
    let stored: Option<StoredRecord<Instance>> = read.map_err(|e| e.to_string())?;
    let stored = stored.ok_or_else(|| String::from("there is no such instance"))?;
    let Some(server) = host.server_of(&stored.record.resource_id) else {
        return Err(String::from("no engine of this instance runs here"));
    };
    server
        .cancel(&question.packet)
        .await
        .map_err(|e| e.to_string())
}
