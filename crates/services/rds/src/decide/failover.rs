//! Failover decisions: which member is an instance's primary.
//!
//! Invariants
//! - Only a member that the catalog calls in sync is promoted.
//! - It is promoted only after the primary's lease has run out, or its agent has reported the engine dead and
//!   promised not to start it at this epoch, or a user ordered the change.

use quorate_base::NodeId;

use crate::model::{
    DesiredInstanceState, InstanceMemberLifecycle, InstanceTopology, QueuedInstanceOperation,
};

/// The inputs of the failover decision: one consistent snapshot of the catalog and of the nodes' sessions.
#[derive(Debug, Clone)]
pub struct FailoverInputs<'a> {
    /// The instance's topology.
    pub topology: &'a InstanceTopology,
    /// Whether the instance's engines should be running, stopped or deleted.
    pub desired: DesiredInstanceState,
    /// The user's last one-off request, such as a reboot with failover.
    pub order: Option<&'a QueuedInstanceOperation>,
    /// Whether the primary's node may still act on its lease.
    pub primary_alive: bool,
    /// Whether the standby's node is alive: it renews its session with the catalog's leader.
    pub standby_alive: bool,
    /// Whether the primary's disk is full while the standby's has space.
    pub only_standby_has_space: bool,
    /// Whether a scrub has found the primary's copy damaged, and the standby's is not known to be.
    pub only_standby_is_intact: bool,
    /// Whether the primary's node is being decommissioned, and the standby's is not.
    pub only_standby_stays: bool,
}

/// The decision about an instance's primary.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FailoverDecision {
    /// Keep the current primary.
    Stay,
    /// Promote the standby to primary, at the next epoch.
    Promote {
        /// The node of the standby to promote.
        to: NodeId,
        /// The failover's reason, as its event states it.
        reason: &'static str,
    },
    /// Let the primary's agent restart its engine at the same epoch, because no other member can be promoted.
    RestartPrimary,
}

/// Decides whether to keep, restart or replace an instance's primary.
#[must_use]
pub fn decide_failover(facts: &FailoverInputs<'_>) -> FailoverDecision {
    let FailoverInputs {
        topology,
        desired,
        order,
        primary_alive,
        standby_alive,
        only_standby_has_space,
        only_standby_is_intact,
        only_standby_stays,
    } = facts;
    if *desired != DesiredInstanceState::Running || topology.primary.is_none() {
        return FailoverDecision::Stay;
    }
    let promotable = topology
        .standby()
        .filter(|_| topology.in_sync && *standby_alive)
        .map(|(node, _)| node.clone());
    let primary = topology.primary_member();
    let has_lost_its_data =
        primary.is_some_and(|member| member.state == InstanceMemberLifecycle::Failed);
    let reason = if topology.is_primary_behind() {
        Some("the primary's data is older than the standby's")
    } else if topology.primary_down && *primary_alive {
        Some("the database engine of the primary stopped")
    } else if !primary_alive {
        Some("the primary's zone does not answer")
    } else if matches!(order, Some(QueuedInstanceOperation::RebootWithFailover)) {
        Some("a user asked for it")
    } else if matches!(order, Some(QueuedInstanceOperation::HandOver)) {
        Some("the standby runs with the new class or version")
    } else if *only_standby_has_space && topology.is_serving() {
        Some("the primary has no storage left")
    } else if *only_standby_is_intact && topology.is_serving() {
        Some("the primary's copy is damaged")
    } else if *only_standby_stays && topology.is_serving() {
        Some("the primary's node is leaving the region")
    } else {
        None
    };
    match (reason, promotable) {
        (Some(reason), Some(to)) => FailoverDecision::Promote { to, reason },
        // Do not restart a primary that has lost its data. The instance then waits for its standby, or for the primary's disk to
        // return.
        (Some(_), None) if topology.primary_down && *primary_alive && !has_lost_its_data => {
            FailoverDecision::RestartPrimary
        }
        _ => FailoverDecision::Stay,
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use quorate_base::{Epoch, UnixMillis};

    use super::*;
    use crate::model::InstanceMember;

    fn node(letter: char) -> NodeId {
        format!("us-east-1{letter}-1").parse().unwrap()
    }

    fn topology(in_sync: bool, primary_down: bool) -> InstanceTopology {
        let member = InstanceMember {
            behind: None,
            state: InstanceMemberLifecycle::Running,
            address: None,
            incarnation: 0,
            since: UnixMillis(0),
        };
        InstanceTopology {
            epoch: Epoch(7),
            primary: Some(node('a')),
            serving: Some(Epoch(7)),
            followable: Some(Epoch(7)),
            in_sync,
            primary_down,
            members: BTreeMap::from([(node('a'), member.clone()), (node('b'), member)]),
            ..InstanceTopology::default()
        }
    }

    /// Columns: in sync, engine reported dead, primary's node alive, standby's node alive, failover ordered.
    fn decide(row: [bool; 5]) -> FailoverDecision {
        let [in_sync, primary_down, primary_alive, standby_alive, ordered] = row;
        decide_failover(&FailoverInputs {
            topology: &topology(in_sync, primary_down),
            desired: DesiredInstanceState::Running,
            order: ordered.then_some(&QueuedInstanceOperation::RebootWithFailover),
            primary_alive,
            standby_alive,
            only_standby_has_space: false,
            only_standby_is_intact: false,
            only_standby_stays: false,
        })
    }

    fn promotes(row: [bool; 5]) -> bool {
        matches!(decide(row), FailoverDecision::Promote { to, .. } if to == node('b'))
    }

    #[test]
    fn a_healthy_primary_stays() {
        assert_eq!(
            decide([true, false, true, true, false]),
            FailoverDecision::Stay
        );
        assert_eq!(
            decide([true, false, true, false, false]),
            FailoverDecision::Stay
        );
        assert_eq!(
            decide([false, false, true, false, false]),
            FailoverDecision::Stay
        );
    }

    #[test]
    fn the_standby_in_sync_takes_over_from_a_lost_zone_a_dead_engine_or_on_request() {
        assert!(promotes([true, false, false, true, false]));
        assert!(promotes([true, true, true, true, false]));
        assert!(promotes([true, true, false, true, false]));
        assert!(promotes([true, false, true, true, true]));
    }

    #[test]
    fn a_standby_that_is_not_in_sync_is_never_promoted() {
        for bits in 0..16_u8 {
            let bit = |n: u8| bits & (1 << n) != 0;
            assert!(
                !promotes([false, bit(0), bit(1), bit(2), bit(3)]),
                "row {bits}"
            );
        }
    }

    #[test]
    fn a_damaged_primary_hands_over_only_to_a_standby_in_sync() {
        for in_sync in [true, false] {
            let facts = FailoverInputs {
                topology: &topology(in_sync, false),
                desired: DesiredInstanceState::Running,
                order: None,
                primary_alive: true,
                standby_alive: true,
                only_standby_has_space: false,
                only_standby_is_intact: true,
                only_standby_stays: false,
            };
            let promotes = matches!(decide_failover(&facts), FailoverDecision::Promote { .. });
            assert_eq!(promotes, in_sync);
        }
    }

    #[test]
    fn a_primary_without_space_hands_over_to_a_standby_that_has_some() {
        for (in_sync, standby_alive) in [(true, true), (false, true), (true, false)] {
            let facts = FailoverInputs {
                topology: &topology(in_sync, false),
                desired: DesiredInstanceState::Running,
                order: None,
                primary_alive: true,
                standby_alive,
                only_standby_has_space: true,
                only_standby_is_intact: false,
                only_standby_stays: false,
            };
            let promotes = matches!(decide_failover(&facts), FailoverDecision::Promote { .. });
            assert_eq!(promotes, in_sync && standby_alive);
        }
    }

    #[test]
    fn a_primary_whose_node_leaves_hands_over_once_its_standby_is_in_sync() {
        for in_sync in [false, true] {
            let facts = FailoverInputs {
                topology: &topology(in_sync, false),
                desired: DesiredInstanceState::Running,
                order: None,
                primary_alive: true,
                standby_alive: true,
                only_standby_has_space: false,
                only_standby_is_intact: false,
                only_standby_stays: true,
            };
            let promotes = matches!(decide_failover(&facts), FailoverDecision::Promote { .. });
            assert_eq!(promotes, in_sync);
        }
    }

    #[test]
    fn a_dead_engine_without_a_promotable_standby_is_started_again() {
        assert_eq!(
            decide([true, true, true, false, false]),
            FailoverDecision::RestartPrimary
        );
        assert_eq!(
            decide([false, true, true, true, false]),
            FailoverDecision::RestartPrimary
        );
        assert_eq!(
            decide([false, true, false, true, false]),
            FailoverDecision::Stay
        );
    }

    #[test]
    fn a_primary_without_its_data_waits_for_its_standby() {
        let mut topology = topology(true, true);
        topology.members.get_mut(&node('a')).unwrap().state = InstanceMemberLifecycle::Failed;
        for standby_alive in [false, true] {
            let decision = decide_failover(&FailoverInputs {
                topology: &topology,
                desired: DesiredInstanceState::Running,
                order: None,
                primary_alive: true,
                standby_alive,
                only_standby_has_space: false,
                only_standby_is_intact: false,
                only_standby_stays: false,
            });
            let promotes = matches!(decision, FailoverDecision::Promote { .. });
            assert_eq!(promotes, standby_alive, "{decision:?}");
            assert!(promotes || decision == FailoverDecision::Stay);
        }
    }

    #[test]
    fn an_instance_that_should_not_run_has_no_failover() {
        let topology = topology(true, true);
        for desired in [DesiredInstanceState::Stopped, DesiredInstanceState::Deleted] {
            let facts = FailoverInputs {
                topology: &topology,
                desired,
                order: Some(&QueuedInstanceOperation::RebootWithFailover),
                primary_alive: false,
                standby_alive: true,
                only_standby_has_space: true,
                only_standby_is_intact: false,
                only_standby_stays: true,
            };
            assert_eq!(decide_failover(&facts), FailoverDecision::Stay);
        }
    }
}
