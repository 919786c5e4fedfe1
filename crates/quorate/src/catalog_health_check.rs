//! Fails a gateway's health check while it reaches no region's catalog: every write through it would fail.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use quorate_gateway::front_door::ApiBackendSwitch;
use quorate_installation::region_rpc_clients::GatewayInternalRpcClients;

/// The intervals of the check.
pub(crate) struct CatalogReachabilityTiming {
    check_every: Duration,
    answer_wait: Duration,
    /// Longer than an election, in which no gateway is better than another.
    cut_off_after: Duration,
}

impl CatalogReachabilityTiming {
    pub(crate) const USUAL: CatalogReachabilityTiming = CatalogReachabilityTiming {
        check_every: Duration::from_secs(2),
        answer_wait: Duration::from_secs(4),
        cut_off_after: Duration::from_secs(10),
    };
    /// A gateway that answers for delegated zones sends clients to a former primary until it knows that it is cut off.
    pub(crate) const OF_NAME_SERVER: CatalogReachabilityTiming = CatalogReachabilityTiming {
        check_every: Duration::from_millis(250),
        answer_wait: Duration::from_secs(3),
        cut_off_after: Duration::from_secs(3),
    };
}

/// Runs until the future is dropped.
pub(crate) async fn watch_reach(
    regions: Vec<GatewayInternalRpcClients>,
    switch: Arc<ApiBackendSwitch>,
    timing: CatalogReachabilityTiming,
) {
    let mut failing_since = None;
    loop {
        let asked_at = Instant::now();
        failing_since = if reaches_any(&regions, timing.answer_wait).await {
            None
        } else {
            failing_since.or(Some(asked_at))
        };
        switch.set_cut_off(
            failing_since.is_some_and(|since: Instant| since.elapsed() >= timing.cut_off_after),
        );
        sleep(timing.check_every).await;
    }
}

async fn reaches_any(regions: &[GatewayInternalRpcClients], wait: Duration) -> bool {
    for region in regions {
        let catalog = region.remote.catalog();
        if let Ok(Ok(_)) = timeout(wait, catalog.current_view()).await {
            return true;
        }
    }
    false
}
