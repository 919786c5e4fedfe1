//! The parameters that the hosts' engines support. The first request that needs those of a version asks a node to describe them.

use std::time::Duration;

use quorate_control::{Txn, retry};
use quorate_rds::model::{
    InstalledEngineVersion, ParameterDiscoveryRequest, SupportedEngineParameters,
};

use crate::{RdsError, RequestContext, Result};

/// How long a request waits for a node to describe an engine's parameters. Clients' timeouts are longer, and they retry.
const WAIT: Duration = Duration::from_secs(20);

/// The engine parameters of each version. If `can_ask` is false, no node is asked, and the lists that earlier releases' nodes
/// publish are used.
pub(super) async fn parameters_of(
    context: &RequestContext<'_>,
    versions: &[InstalledEngineVersion],
    can_ask: bool,
) -> Result<Vec<SupportedEngineParameters>> {
    let mut wakeup = context.catalog().view().subscribe();
    let all = async {
        loop {
            wakeup.mark_unchanged();
            let mut found = Vec::new();
            for of in versions {
                found.extend(retry(|| find_or_ask(context, of, can_ask)).await?);
            }
            if found.len() == versions.len() {
                return Ok(found);
            }
            if wakeup.changed().await.is_err() {
                return Err(RdsError::RegionStarting(context.region.name.clone()));
            }
        }
    };
    tokio::time::timeout(WAIT, all).await.unwrap_or_else(|_| {
        Err(RdsError::NodeOutOfReach(String::from(
            "No node has described the parameters of this family yet; try again in a moment.",
        )))
    })
}

async fn find_or_ask(
    context: &RequestContext<'_>,
    of: &InstalledEngineVersion,
    can_ask: bool,
) -> Result<Option<SupportedEngineParameters>> {
    if !can_ask
        && let Some(listed) = context
            .read::<SupportedEngineParameters>(&of.listed_id())
            .await?
    {
        return Ok(Some(listed.record));
    }
    let id = of.described_id();
    if let Some(described) = context.read::<SupportedEngineParameters>(&id).await? {
        return Ok(Some(described.record));
    }
    let Some(inquiry) = context.read::<ParameterDiscoveryRequest>(&id).await? else {
        let inquiry = ParameterDiscoveryRequest {
            of: of.clone(),
            taken_at: None,
            failure: None,
        };
        let txn = Txn::new()
            .require_absent::<SupportedEngineParameters>(&id)
            .insert(&id, &inquiry);
        context.commit(txn).await?;
        return Ok(None);
    };
    let Some(why) = &inquiry.record.failure else {
        return Ok(None);
    };
    // Remove the failed request to describe the engine's parameters, so that the next API call starts a new one.
    context.commit(Txn::new().remove(&inquiry)).await?;
    Err(RdsError::InsufficientCapacity(format!(
        "The parameters of {} {} are not known. {why}",
        of.engine, of.version
    )))
}
