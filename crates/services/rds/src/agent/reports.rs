//! Lets an agent read the status reports that another node sends to the catalog's leader.

use std::sync::Arc;
use std::time::Duration;

use serde::de::DeserializeOwned;

use quorate_base::NodeId;
use quorate_control::NodeRecord;
use quorate_region::transport::{Requester, Router};

use crate::agent::driver::StepError;
use crate::agent::host::AgentHost;

const METHOD: &str = "rds.report";

pub(crate) fn route(host: &Arc<AgentHost>, router: &mut Router) {
    let lease = host.lease.clone();
    router.on(METHOD, move |_: Requester, key: String| {
        let report = lease.observed().get(&key).map(|report| report.to_vec());
        std::future::ready(report.ok_or_else(|| String::from("it has no such report")))
    });
}

impl AgentHost {
    /// Fetches the status report that `node` keeps under `key`.
    ///
    /// # Errors
    /// If the node has no such report, or does not answer in time.
    pub async fn report_of<T: DeserializeOwned>(
        &self,
        node: &NodeId,
        key: &str,
        within: Duration,
    ) -> Result<T, StepError> {
        let failed = |why: String| StepError::Host(format!("no report of node {node}: {why}"));
        let known = self.catalog.view().read::<NodeRecord>(node.as_str())?;
        let address = known
            .ok_or_else(|| failed(String::from("it has left the region")))?
            .record
            .address;
        let report: Vec<u8> = self
            .caller
            .call(node, address, METHOD, &key, within)
            .await
            .map_err(|e| failed(e.to_string()))?;
        serde_json::from_slice(&report).map_err(|e| failed(e.to_string()))
    }
}
