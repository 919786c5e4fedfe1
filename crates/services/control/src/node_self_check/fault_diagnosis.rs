//! Which fault, if any, the probes of a health check round show. Pure.

use serde::{Deserialize, Serialize};

use super::flapping::{FlapDamper, LinkStabilityVerdict, OtherVotersStability};

/// The number of consecutive health checks that must agree before a node withdraws from the region or returns. Each takes half a
/// lease.
const ROUNDS: u32 = 3;

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(super) enum DetectedHostFault {
    #[error("its disk does not complete writes")]
    HungDisk,
    #[error("its network loses large packets; check the MTU")]
    LosesLargePackets,
    #[error("its network loses many packets")]
    LosesPackets,
    #[error("it accepts no new connections; check its firewall and its connection tracking table")]
    RefusesConnections,
    #[error("it cannot start threads or open files; check its limits")]
    Exhausted,
    #[error("it cannot reach the catalog's leader, although the other nodes can")]
    CutOff,
    #[error("it has lost all other nodes again")]
    IsolatedAgain,
    #[error("its network link is flapping")]
    Flapping,
}

/// The state of a node's lease at its last health check round.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum LeaseStateAtHealthCheck {
    #[default]
    Lapsed,
    Held,
    /// This node and another voter both hold their leases.
    HeldWithPeer,
    /// This node and another voter hold their leases, and this node has not been isolated recently.
    Steady,
}

/// One voter's answers in one health check round.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct SelfCheckPeerReplies {
    /// Whether the peer reports a fault of its own host; none if it did not answer the small echo request.
    pub(super) has_local_fault: Option<bool>,
    /// Whether the peer's latest reply, in any health check round, reported no local fault.
    pub(super) was_healthy: bool,
    /// Whether the peer's answers took long enough for a packet to have been lost.
    pub(super) is_slow: bool,
    pub(super) large_call_passed: bool,
    /// Whether the peer reported that it cannot connect to this node.
    pub(super) cannot_connect: bool,
    /// The lease state that the peer reported; none without an answer.
    pub(super) standing: Option<LeaseStateAtHealthCheck>,
}

impl SelfCheckPeerReplies {
    pub(super) fn is_well(&self) -> bool {
        self.has_local_fault == Some(false) && self.large_call_passed
    }
}

pub(super) fn decide_fault(
    local: Option<DetectedHostFault>,
    peers: &[SelfCheckPeerReplies],
) -> Option<DetectedHostFault> {
    let all =
        |holds: fn(&SelfCheckPeerReplies) -> bool| !peers.is_empty() && peers.iter().all(holds);
    if local.is_some() && all(|peer| peer.has_local_fault == Some(false)) {
        return local;
    }
    // A host that loses packets rarely hears from all peers within one health check round. So use each peer's latest reply, from
    // any round.
    if local == Some(DetectedHostFault::LosesPackets) {
        return local.filter(|_| all(|peer| peer.was_healthy));
    }
    if all(|peer| peer.cannot_connect) {
        return Some(DetectedHostFault::RefusesConnections);
    }
    all(|peer| peer.has_local_fault.is_some() && !peer.large_call_passed)
        .then_some(DetectedHostFault::LosesLargePackets)
}

/// Whether this node has lost its link to a peer and its lease, while the other voters keep theirs. Its engines would not fail over
/// by themselves, as some of their peers still hear them.
pub(super) fn is_cut_off(own: LeaseStateAtHealthCheck, peers: &[SelfCheckPeerReplies]) -> bool {
    own == LeaseStateAtHealthCheck::Lapsed
        && peers.iter().any(|peer| peer.has_local_fault.is_none())
        && peers
            .iter()
            .any(|peer| peer.standing >= Some(LeaseStateAtHealthCheck::HeldWithPeer))
}

pub(super) fn link_fault(
    flaps: &mut FlapDamper,
    peers: &[SelfCheckPeerReplies],
) -> Option<DetectedHostFault> {
    let peers = match peers.iter().filter_map(|peer| peer.standing).max() {
        None => OtherVotersStability::Silent,
        Some(LeaseStateAtHealthCheck::Steady) => OtherVotersStability::Steady,
        Some(_) => OtherVotersStability::Unsteady,
    };
    match flaps.note(peers) {
        LinkStabilityVerdict::Usable => None,
        LinkStabilityVerdict::Suspect => Some(DetectedHostFault::IsolatedAgain),
        LinkStabilityVerdict::Flapping => Some(DetectedHostFault::Flapping),
    }
}

pub(super) fn standing_of(
    is_held: bool,
    flaps: &FlapDamper,
    peers: &[SelfCheckPeerReplies],
) -> LeaseStateAtHealthCheck {
    let has_peer = peers
        .iter()
        .any(|peer| peer.standing >= Some(LeaseStateAtHealthCheck::Held));
    match (is_held, has_peer) {
        (false, _) => LeaseStateAtHealthCheck::Lapsed,
        (true, false) => LeaseStateAtHealthCheck::Held,
        (true, true) if flaps.had_outage() => LeaseStateAtHealthCheck::HeldWithPeer,
        (true, true) => LeaseStateAtHealthCheck::Steady,
    }
}

#[derive(Debug, Default)]
pub(super) struct FaultDebouncer {
    is_faulty: bool,
    contrary_rounds: u32,
}

impl FaultDebouncer {
    /// Records a health check round's result. Returns true if the node's verdict has flipped between healthy and faulty.
    pub(super) fn flips(&mut self, is_faulty: bool) -> bool {
        if is_faulty == self.is_faulty {
            self.contrary_rounds = 0;
            return false;
        }
        self.contrary_rounds += 1;
        if self.contrary_rounds < ROUNDS {
            return false;
        }
        *self = FaultDebouncer {
            is_faulty,
            contrary_rounds: 0,
        };
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WELL: SelfCheckPeerReplies = SelfCheckPeerReplies {
        has_local_fault: Some(false),
        was_healthy: true,
        is_slow: false,
        large_call_passed: true,
        cannot_connect: false,
        standing: Some(LeaseStateAtHealthCheck::Lapsed),
    };
    const STALLED: SelfCheckPeerReplies = SelfCheckPeerReplies {
        has_local_fault: Some(true),
        was_healthy: false,
        ..WELL
    };
    const SMALL_ONLY: SelfCheckPeerReplies = SelfCheckPeerReplies {
        large_call_passed: false,
        ..WELL
    };
    const LOCKED_OUT: SelfCheckPeerReplies = SelfCheckPeerReplies {
        cannot_connect: true,
        ..WELL
    };
    const SILENT: SelfCheckPeerReplies = SelfCheckPeerReplies {
        has_local_fault: None,
        ..SMALL_ONLY
    };

    #[test]
    fn only_a_fault_of_this_host_alone_counts() {
        for (has_local_fault, peers, fault) in [
            (false, [WELL, WELL], None),
            (true, [WELL, WELL], Some(DetectedHostFault::HungDisk)),
            (true, [STALLED, WELL], None),
            (true, [SILENT, WELL], None),
            (
                false,
                [SMALL_ONLY, SMALL_ONLY],
                Some(DetectedHostFault::LosesLargePackets),
            ),
            (false, [SMALL_ONLY, WELL], None),
            (false, [SMALL_ONLY, SILENT], None),
            (false, [SILENT, SILENT], None),
            (false, [LOCKED_OUT, WELL], None),
            (
                false,
                [LOCKED_OUT, LOCKED_OUT],
                Some(DetectedHostFault::RefusesConnections),
            ),
        ] {
            assert_eq!(
                decide_fault(
                    has_local_fault.then_some(DetectedHostFault::HungDisk),
                    &peers
                ),
                fault,
                "{has_local_fault} {peers:?}"
            );
        }
    }

    #[test]
    fn a_host_that_loses_packets_withdraws_unless_the_whole_network_does() {
        let lossy = Some(DetectedHostFault::LosesPackets);
        assert_eq!(decide_fault(lossy, &[SILENT, WELL]), lossy);
        assert_eq!(decide_fault(lossy, &[SILENT, STALLED]), None);
        assert_eq!(
            decide_fault(
                lossy,
                &[
                    SelfCheckPeerReplies {
                        was_healthy: false,
                        ..LOCKED_OUT
                    },
                    SelfCheckPeerReplies {
                        cannot_connect: true,
                        ..STALLED
                    }
                ]
            ),
            None
        );
    }

    #[test]
    fn the_verdict_changes_after_three_rounds_in_a_row() {
        let mut verdict = FaultDebouncer::default();
        let rounds = [1, 1, 0, 1, 1, 1, 1, 0, 0, 0];
        let flips = rounds.map(|faulty| u8::from(verdict.flips(faulty == 1)));
        assert_eq!(flips, [0, 0, 0, 0, 0, 1, 0, 0, 0, 1]);
    }

    #[test]
    fn a_node_behind_a_cut_link_withdraws_only_if_the_others_do_without_it() {
        let peer = |standing| SelfCheckPeerReplies {
            standing: Some(standing),
            ..WELL
        };
        let with_peer = peer(LeaseStateAtHealthCheck::HeldWithPeer);
        assert!(is_cut_off(
            LeaseStateAtHealthCheck::Lapsed,
            &[SILENT, with_peer]
        ));
        assert!(!is_cut_off(
            LeaseStateAtHealthCheck::Held,
            &[SILENT, with_peer]
        ));
        // The silent peer is dead, so this node is not the one that is cut off.
        assert!(!is_cut_off(
            LeaseStateAtHealthCheck::Lapsed,
            &[SILENT, peer(LeaseStateAtHealthCheck::Held)]
        ));
        // The node is no longer cut off once its network link is back. It lacks a lease only because it has withdrawn from the
        // region.
        assert!(!is_cut_off(
            LeaseStateAtHealthCheck::Lapsed,
            &[with_peer, with_peer]
        ));
    }
}
