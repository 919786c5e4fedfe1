//! Finds out whether another process runs with this node's identity, as on a cloned machine.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use quorate_base::NodeId;
use quorate_consensus::VoterNodeAddress;
use quorate_region::transport::RpcClient;

use crate::leader_client::{CatalogLeaderClient, RpcRetrySafety};
use crate::messages::{LeaderReply, NodeSessionStatus, NodeSessions, SESSIONS};
use crate::timing_config::{LeaseConfig, VOTER_TIMEOUT};

const POLL_EVERY: Duration = Duration::from_millis(50);
/// Voters whose leader has ended have stopped naming it long before this.
const ELECTED_WITHIN: Duration = Duration::from_secs(20);

/// Whether somebody goes on renewing the session of a node that has not begun to. Waits for a leader of the catalog.
pub async fn has_duplicate(
    node: &NodeId,
    voters: Vec<VoterNodeAddress>,
    caller: Arc<RpcClient>,
    lease: LeaseConfig,
) -> bool {
    let leader = CatalogLeaderClient::new(caller, voters);
    let began = Instant::now();
    let mut named_since = None;
    loop {
        let asked_after = began.elapsed();
        let answer = leader.ask::<_, NodeSessions>(
            SESSIONS,
            &(),
            RpcRetrySafety::Harmless,
            lease.lease() / 2,
        );
        if let Ok(all) = answer.await {
            let own = all.sessions.iter().find(|session| session.node == *node);
            if let Some(verdict) =
                own.map_or(Some(false), |own| decide_duplicate(own, asked_after, lease))
            {
                return verdict;
            }
        }
        // A twin that leads is out of reach, as its address is this process's too.
        let is_named = began.elapsed() > lease.lease() && is_named_as_leader(&leader, node).await;
        named_since = is_named.then(|| named_since.unwrap_or_else(Instant::now));
        if named_since.is_some_and(|since| since.elapsed() > ELECTED_WITHIN) {
            return true;
        }
        sleep(POLL_EVERY).await;
    }
}

/// Whether the other voters, who could elect one of their own, all follow this node.
async fn is_named_as_leader(leader: &CatalogLeaderClient, node: &NodeId) -> bool {
    let mut followers = 0;
    for voter in leader.voters().iter().filter(|voter| voter.node != *node) {
        let call = leader.caller().call::<_, LeaderReply<NodeSessions>>(
            &voter.node,
            voter.address,
            SESSIONS,
            &(),
            VOTER_TIMEOUT,
        );
        followers += usize::from(
            matches!(call.await, Ok(LeaderReply::Elsewhere(Some(named))) if named.node == *node),
        );
    }
    followers > leader.voters().len() / 2
}

/// None while the last renewal may be that of this node's previous process.
fn decide_duplicate(
    session: &NodeSessionStatus,
    asked_after: Duration,
    lease: LeaseConfig,
) -> Option<bool> {
    let silence = session
        .silent_ms
        .filter(|_| session.alive)
        .map(Duration::from_millis);
    match silence {
        // No renewal is on its way for as long as a lease.
        Some(silence) if silence + lease.lease() < asked_after => Some(true),
        Some(silence) if silence < 2 * lease.renew_every() => None,
        _ => Some(false),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_renewals_long_after_the_start_are_another_processs() {
        let lease = LeaseConfig {
            lease_ms: 600,
            margin_ms: 100,
        };
        for (alive, silent_ms, asked_after_ms, verdict) in [
            (false, Some(10), 0, Some(false)),
            (true, None, 0, Some(false)),
            (true, Some(50), 0, None),
            (true, Some(50), 600, None),
            (true, Some(200), 150, Some(false)),
            (true, Some(50), 700, Some(true)),
        ] {
            let session = NodeSessionStatus {
                node: "us-east-1a-1".parse().unwrap(),
                alive,
                ended_ms: None,
                silent_ms,
                observed: crate::messages::EngineReportsByKey::new(),
            };
            let asked_after = Duration::from_millis(asked_after_ms);
            assert_eq!(decide_duplicate(&session, asked_after, lease), verdict);
        }
    }
}
