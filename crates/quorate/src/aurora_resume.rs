//! A connection that waits at the endpoint of a paused Aurora member resumes it.

use std::collections::BTreeMap;

use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::RecvError;

use quorate_base::RegionName;
use quorate_control::{Catalog, CatalogError, retry};
use quorate_rds::clusters::model::{Cluster, ClusterMember};
use quorate_rds::clusters::record_changes;

/// Resumes a region's paused Aurora instances when the relay reports waiting connections. Runs until the relay is gone.
pub(crate) async fn resume_on_connect(
    mut wakeups: Receiver<(RegionName, String)>,
    own: RegionName,
    catalog: Catalog,
) {
    let mut resuming = BTreeMap::new();
    loop {
        match wakeups.recv().await {
            Ok((region, endpoint)) if region == own && endpoint.starts_with("rds") => {
                resuming.retain(|_, task: &mut tokio::task::JoinHandle<()>| !task.is_finished());
                resuming
                    .entry(endpoint.clone())
                    .or_insert_with(|| tokio::spawn(resume(catalog.clone(), endpoint)));
            }
            Ok(_) | Err(RecvError::Lagged(_)) => {}
            Err(RecvError::Closed) => return,
        }
    }
}

async fn resume(catalog: Catalog, endpoint: String) {
    let attempt = || async {
        for stored in catalog
            .view()
            .select(|cluster: &Cluster| cluster.members.values().any(ClusterMember::is_paused))?
        {
            if let Some(record) =
                record_changes::resumed_for_endpoint(&stored.id, &stored.record, &endpoint)
            {
                return catalog
                    .commit(record_changes::change(&stored, &record))
                    .await
                    .map(drop);
            }
        }
        Ok::<_, CatalogError>(())
    };
    if let Err(error) = retry(attempt).await {
        tracing::warn!(endpoint, %error, "a paused DB instance is not resumed yet");
    }
}
