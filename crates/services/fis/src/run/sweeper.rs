//! Ends the FIS experiments whose gateway has died, so that no injected fault outlasts it for long. Every gateway does this.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate_base::Revision;

use crate::experiment::ExperimentHeartbeat;
use crate::fault_injector::FaultError;
use crate::region::FisRegionDependencies;
use crate::run::runner::ExperimentRunner;

const SWEEP_EVERY: Duration = Duration::from_secs(1);
/// A gateway sends a heartbeat every second, and is considered dead after this long without one.
const SILENCE_MAX: Duration = Duration::from_secs(10);

/// The revision of each heartbeat record, and when this gateway first saw it: clocks of two hosts are never compared.
type SeenHeartbeats = BTreeMap<String, (Revision, Instant)>;

/// Keeps ending the experiments of dead gateways, until the future is dropped.
pub(crate) async fn sweep(region: Arc<FisRegionDependencies>) {
    let mut heard = SeenHeartbeats::new();
    loop {
        tokio::time::sleep(SWEEP_EVERY).await;
        // After a failed read, restart the experiments' heartbeat timeouts. Without a catalog quorum, even a live gateway cannot
        // write its heartbeat.
        heard = listen(&region, &heard).await.unwrap_or_else(|error| {
            tracing::warn!(%error, "the running experiments cannot be read");
            SeenHeartbeats::new()
        });
        for (id, (_, since)) in &heard {
            if since.elapsed() < SILENCE_MAX {
                continue;
            }
            let runner = ExperimentRunner {
                region: &region,
                id,
            };
            let why = "The gateway that ran the experiment ended.";
            if let Err(error) = runner.abandon(why).await {
                tracing::warn!(experiment = id, %error, "an experiment's faults are not undone yet");
            }
        }
    }
}

async fn listen(
    region: &FisRegionDependencies,
    before: &SeenHeartbeats,
) -> Result<SeenHeartbeats, FaultError> {
    // Without running experiments, skip the request to the catalog's leader.
    if region
        .catalog
        .view()
        .list::<ExperimentHeartbeat>()?
        .is_empty()
    {
        return Ok(SeenHeartbeats::new());
    }
    let pulses = region
        .catalog
        .list::<ExperimentHeartbeat>()
        .await?
        .into_iter();
    let heard = pulses.map(|pulse| {
        let same = before.get(&pulse.id).filter(|(r, _)| *r == pulse.revision);
        let since = same.map_or_else(Instant::now, |(_, since)| *since);
        (pulse.id, (pulse.revision, since))
    });
    Ok(heard.collect())
}
