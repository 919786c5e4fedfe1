//! Fails a gateway's health check while it reaches no region's catalog: every write through it would fail.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use quorate_gateway::front_door::Switch;
use quorate_installation::reach::GatewayRegion;

const CHECK_EVERY: Duration = Duration::from_secs(2);
const ANSWER_WAIT: Duration = Duration::from_secs(4);
/// Longer than an election, in which no gateway is better than another.
const CUT_OFF_AFTER: Duration = Duration::from_secs(10);

/// Runs until the future is dropped.
pub(crate) async fn watch_reach(regions: Vec<GatewayRegion>, switch: Arc<Switch>) {
    let mut failing_since = None;
    loop {
        let asked_at = Instant::now();
        failing_since = if reaches_any(&regions).await {
            None
        } else {
            failing_since.or(Some(asked_at))
        };
        switch.set_cut_off(
            failing_since.is_some_and(|since: Instant| since.elapsed() >= CUT_OFF_AFTER),
        );
        sleep(CHECK_EVERY).await;
    }
}

async fn reaches_any(regions: &[GatewayRegion]) -> bool {
    for region in regions {
        let catalog = region.remote.catalog();
        if let Ok(Ok(_)) = timeout(ANSWER_WAIT, catalog.current_view()).await {
            return true;
        }
    }
    false
}
