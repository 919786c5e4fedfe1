//! The region's time. Nodes compare their clocks with the catalog voters', and a node whose clock disagrees adopts the majority's.
//!
//! Invariant: a node's time jumps only to a time that a majority of the voters' hosts showed twice in a row.

use std::sync::Arc;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use quorate_base::{NodeId, UnixMillis};
use quorate_consensus::VoterNodeAddress;
use quorate_region::transport::{RpcClient, RpcRouter};

use crate::node_lease::NodeLeaseHandle;

const CLOCKS: &str = "node.clocks";
/// The timeout for reading another node's clock. A slower reply is too inexact.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(700);
const COMPARE_EVERY: Duration = Duration::from_secs(3);
/// The short interval between clock comparisons. It applies until the region's time is first known, and between the two comparisons
/// that confirm a jump.
const COMPARE_SOON: Duration = Duration::from_millis(50);

/// One reading of a node's clocks.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct HostAndRegionTime {
    host: UnixMillis,
    agreed: Option<UnixMillis>,
}

impl HostAndRegionTime {
    fn own() -> HostAndRegionTime {
        HostAndRegionTime {
            host: UnixMillis::of_host(),
            agreed: UnixMillis::agreed(),
        }
    }

    fn after(self, time: Duration) -> HostAndRegionTime {
        let ms = u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        let later = |at: UnixMillis| UnixMillis(at.0.saturating_add(ms));
        HostAndRegionTime {
            host: later(self.host),
            agreed: self.agreed.map(later),
        }
    }
}

/// Decides the region's time from the voters' clock readings. `heard` are those that answered, out of `voters`, including this
/// node if it votes.
fn decide_time(own: HostAndRegionTime, heard: &[HostAndRegionTime], voters: usize) -> UnixMillis {
    let hosts = || heard.iter().map(|reading| reading.host);
    let has_majority =
        |time: &UnixMillis| 2 * hosts().filter(|host| host.agrees_with(*time)).count() > voters;
    let mut candidates = std::iter::once(own.host).chain(hosts());
    let time = candidates
        .find(has_majority)
        .or(own.agreed)
        .or_else(|| heard.iter().find_map(|reading| reading.agreed))
        // No clock is known to be right. Take the earliest, so that nothing expires early.
        .unwrap_or_else(|| hosts().fold(own.host, UnixMillis::min));
    if time.agrees_with(own.host) {
        own.host
    } else {
        time
    }
}

/// Registers the RPC handler that returns this node's clock readings.
pub fn serve_clocks(router: &mut RpcRouter) {
    router.on(CLOCKS, |_, (): ()| {
        std::future::ready(Ok(HostAndRegionTime::own()))
    });
}

/// Keeps this process's clock in sync with the region's time, until the future is dropped. Cancels `agreed` once that time is
/// known.
pub async fn keep_time(
    node: NodeId,
    voters: Vec<VoterNodeAddress>,
    caller: Arc<RpcClient>,
    lease: NodeLeaseHandle,
    agreed: CancellationToken,
) {
    let mut jump_seen = false;
    loop {
        // Holding a lease also ends the wait for the region's time: voters of an older release report no time, but they grant
        // leases.
        let had_lease = lease.is_held();
        let mut heard = ask_others(&node, &voters, &caller).await;
        let own = HostAndRegionTime::own();
        heard.extend(voters.iter().any(|voter| voter.node == node).then_some(own));
        let time = decide_time(own, &heard, voters.len());
        // Require two comparisons in a row before a jump. Clocks are not read at one instant, so two that were wrong in turn can
        // look like a majority.
        jump_seen = !jump_seen && own.agreed.is_some_and(|known| !known.agrees_with(time));
        let is_unanimous = heard.len() > 1 && heard.iter().all(|one| one.host.agrees_with(time));
        if jump_seen || !(own.agreed.is_some() || is_unanimous || had_lease) {
            tokio::time::sleep(COMPARE_SOON).await;
            continue;
        }
        UnixMillis::agree_on(time);
        agreed.cancel();
        let apart_s = (own.host.0.abs_diff(time.0) + 500) / 1_000;
        let way = if own.host > time { "ahead" } else { "behind" };
        let warning = format!(
            "Its host's clock is {apart_s} s {way}. The node goes by the other clocks, but its engines do not."
        );
        lease.warn("clock", (time != own.host).then_some(warning));
        tokio::time::sleep(COMPARE_EVERY).await;
    }
}

/// Reads the clocks of the other voters that answer, and adjusts each reading for the time elapsed since.
async fn ask_others(
    own: &NodeId,
    voters: &[VoterNodeAddress],
    caller: &Arc<RpcClient>,
) -> Vec<HostAndRegionTime> {
    let mut calls = JoinSet::new();
    for VoterNodeAddress { node, address } in
        voters.iter().filter(|voter| voter.node != *own).cloned()
    {
        let caller = caller.clone();
        calls.spawn(async move {
            let sent_at = Instant::now();
            let reading: HostAndRegionTime = caller
                .call(&node, address, CLOCKS, &(), ANSWER_TIMEOUT)
                .await
                .ok()?;
            // Discard a late clock reading: this process may have been paused while the answer waited.
            (sent_at.elapsed() <= ANSWER_TIMEOUT)
                .then_some((reading, sent_at + sent_at.elapsed() / 2))
        });
    }
    let answers = calls.join_all().await.into_iter().flatten();
    answers
        .map(|(reading, at)| reading.after(at.elapsed()))
        .collect()
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};

    use super::*;

    const RIGHT: u64 = 1_800_000_000_000;
    const MONTH: u64 = 30 * 86_400_000;

    fn reading(host: u64, agreed: Option<u64>) -> HostAndRegionTime {
        HostAndRegionTime {
            host: UnixMillis(host),
            agreed: agreed.map(UnixMillis),
        }
    }

    #[test]
    fn a_node_that_starts_goes_by_a_majority_else_by_a_running_node_else_by_the_earliest() {
        let right = reading(RIGHT, None);
        for (own, others) in [
            (RIGHT - MONTH, vec![right, right]),
            (RIGHT - MONTH, vec![reading(RIGHT, Some(RIGHT))]),
            (RIGHT + MONTH, vec![right]),
        ] {
            let own = reading(own, None);
            let heard = [vec![own], others].concat();
            assert_eq!(decide_time(own, &heard, 3).0, RIGHT, "{heard:?}");
        }
    }

    #[test]
    fn clocks_that_are_all_set_are_followed() {
        let set = reading(RIGHT + MONTH, Some(RIGHT));
        assert_eq!(decide_time(set, &[set, set], 3), set.host);
    }

    #[test]
    fn one_jumping_clock_moves_no_node_whoever_answers() {
        let mut random = StdRng::seed_from_u64(38);
        let mut nodes = [reading(RIGHT, Some(RIGHT)); 3];
        for step in 0..20_000 {
            let wrong = random.random_range(0..3);
            let jump = random.random_range(5_000..MONTH);
            nodes[wrong].host.0 = if random.random() {
                RIGHT + jump
            } else {
                RIGHT - jump
            };
            let own = random.random_range(0..3);
            let answering = (0..3).filter(|node| *node == own || random.random());
            let heard: Vec<_> = answering.map(|node| nodes[node]).collect();
            assert_eq!(decide_time(nodes[own], &heard, 3).0, RIGHT, "step {step}");
            nodes[wrong].host.0 = RIGHT;
        }
    }
}
