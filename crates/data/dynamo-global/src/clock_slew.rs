//! Slews a hybrid logical clock that is ahead of real time, as after some host's clock was wrong.
//!
//! Otherwise such a clock would only count writes until real time has caught up, so the region with more writes would win, and
//! not the later write. Every leader moves it at half speed instead. Gossip rounds align the regions, and real time still catches
//! up.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use quorate_dynamo_store::{GlobalTableRaftEntry, HybridTime};

use crate::partition_leader::{PartitionLeaderHandle, ReplicationError, carry_out};

/// A hybrid clock that is ahead of real time by less than this has ordinary skew, and is not slewed.
const LEAD_MIN_MS: u64 = 1_000;
const STEP_EVERY: Duration = Duration::from_millis(250);

pub(crate) async fn slew(leader: &impl PartitionLeaderHandle) -> Result<(), ReplicationError> {
    let mut slewed_ms = 0;
    let mut stepped = Instant::now();
    loop {
        sleep(STEP_EVERY).await;
        let elapsed = std::mem::replace(&mut stepped, Instant::now()).elapsed();
        let sharing = leader.partition().sharing();
        let clock_ms = sharing.clock.0 >> 16;
        // Advance the hybrid clock at half speed, or adopt a higher value from another region as it is. That region has already
        // slowed it; advancing it again would make the regions push each other forward.
        slewed_ms = clock_ms.max(slewed_ms + elapsed.as_millis() as u64 / 2);
        if sharing.plan.is_strong || clock_ms < leader.now_ms() + LEAD_MIN_MS {
            slewed_ms = clock_ms;
            continue;
        }
        carry_out(
            leader,
            GlobalTableRaftEntry::Settle {
                clock: HybridTime(slewed_ms << 16),
                horizon: sharing.horizon,
            },
        )
        .await?;
    }
}
