//! Lets an agent read the status reports that another node sends to the catalog's leader.

use std::sync::Arc;
use std::time::Duration;

use serde::de::DeserializeOwned;

use quorate_base::NodeId;
use quorate_region::transport::{AuthenticatedRpcCaller, RpcRouter};

use crate::agent_context::NodeAgentContext;
use crate::reconcile_loop::ReconcileError;

const METHOD: &str = "rds.report";

pub(crate) fn route(host: &Arc<NodeAgentContext>, router: &mut RpcRouter) {
    let lease = host.lease.clone();
    router.on(METHOD, move |_: AuthenticatedRpcCaller, key: String| {
        let report = lease.observed().get(&key).map(|report| report.to_vec());
        std::future::ready(report.ok_or_else(|| String::from("it has no such report")))
    });
}

impl NodeAgentContext {
    /// Fetches the status report that `node` keeps under `key`.
    ///
    /// # Errors
    /// If the node has no such report, or does not answer in time.
    pub async fn report_of<T: DeserializeOwned>(
        &self,
        node: &NodeId,
        key: &str,
        within: Duration,
    ) -> Result<T, ReconcileError> {
        let report: Vec<u8> = self.call(node, METHOD, &key, within).await?;
        serde_json::from_slice(&report)
            .map_err(|error| ReconcileError::Host(format!("no report of node {node}: {error}")))
    }
}
