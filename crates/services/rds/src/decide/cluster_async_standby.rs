//! Decisions about the second standby of a Multi-AZ DB cluster.
//!
//! Invariant: the synchronous and asynchronous standbys swap roles only while the primary serves. The newly synchronous one is
//! not in sync until the primary has waited for it.

use crate::model::{InstanceMemberLifecycle, InstanceTopology};

/// The inputs for deciding about the second standby.
#[derive(Debug, Clone, Copy)]
pub struct AsyncStandbyStepInputs<'a> {
    /// The cluster's topology.
    pub topology: &'a InstanceTopology,
    /// Whether the synchronous standby's node is alive (renews its session).
    pub first_alive: bool,
    /// Whether the asynchronous second standby's node is alive (renews its session).
    pub second_alive: bool,
    /// Whether the second standby is to lead next: a user has ordered that, or it has the only intact copy.
    pub is_next: bool,
    /// Whether the asynchronous second standby's node is being decommissioned, or has been unreachable for long.
    pub second_moves: bool,
}

/// The controller's next step for a Multi-AZ DB cluster's asynchronous second standby.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SecondStandbyStep {
    /// Leave the standbys as they are.
    Keep,
    /// Swap the roles of the synchronous and the asynchronous standby.
    Exchange,
    /// Create the second standby in the zone that has no member.
    Place,
    /// Rebuild the second standby on another node of its zone.
    Move,
}

/// Decides the next step for a Multi-AZ DB cluster's second standby.
#[must_use]
pub fn decide_second_standby(facts: &AsyncStandbyStepInputs<'_>) -> SecondStandbyStep {
    let topology = facts.topology;
    if !topology.is_serving() || topology.successor.is_some() {
        return SecondStandbyStep::Keep;
    }
    let first = topology.standby();
    let Some(second) = &topology.second else {
        return match first {
            Some(_) => SecondStandbyStep::Place,
            // Place no second standby until the synchronous one has been placed on a node.
            None => SecondStandbyStep::Keep,
        };
    };
    let member = topology.members.get(second);
    let runs =
        member.is_some_and(|m| m.state == InstanceMemberLifecycle::Running) && facts.second_alive;
    let is_lost = first.is_none() || !facts.first_alive;
    if runs && (facts.is_next || (is_lost && !topology.in_sync)) {
        SecondStandbyStep::Exchange
    } else if facts.second_moves {
        SecondStandbyStep::Move
    } else {
        SecondStandbyStep::Keep
    }
}

#[cfg(test)]
mod tests {
    use quorate_base::{Epoch, NodeId, UnixMillis};

    use super::*;

    fn node(letter: char) -> NodeId {
        format!("us-east-1{letter}-1").parse().unwrap()
    }

    /// A topology with the primary in zone a, and standbys in b and c.
    fn cluster() -> InstanceTopology {
        let mut topology = InstanceTopology {
            epoch: Epoch(2),
            primary: Some(node('a')),
            serving: Some(Epoch(2)),
            second: Some(node('c')),
            in_sync: true,
            ..InstanceTopology::default()
        };
        for letter in ['a', 'b', 'c'] {
            topology.place(&node(letter), UnixMillis(0));
            topology.set_state(
                &node(letter),
                InstanceMemberLifecycle::Running,
                UnixMillis(0),
            );
        }
        topology
    }

    fn healthy(topology: &InstanceTopology) -> AsyncStandbyStepInputs<'_> {
        AsyncStandbyStepInputs {
            topology,
            first_alive: true,
            second_alive: true,
            is_next: false,
            second_moves: false,
        }
    }

    #[test]
    fn a_lost_standby_gives_way_once_nothing_counts_on_it() {
        let mut topology = cluster();
        let lost = |topology: &InstanceTopology| {
            decide_second_standby(&AsyncStandbyStepInputs {
                first_alive: false,
                ..healthy(topology)
            })
        };
        assert_eq!(
            decide_second_standby(&healthy(&topology)),
            SecondStandbyStep::Keep
        );
        assert_eq!(
            lost(&topology),
            SecondStandbyStep::Keep,
            "its primary still waits for it"
        );
        topology.in_sync = false;
        assert_eq!(
            decide_second_standby(&healthy(&topology)),
            SecondStandbyStep::Keep
        );
        assert_eq!(lost(&topology), SecondStandbyStep::Exchange);
        topology.set_state(&node('c'), InstanceMemberLifecycle::Building, UnixMillis(0));
        assert_eq!(
            lost(&topology),
            SecondStandbyStep::Keep,
            "the other one is not there either"
        );
    }

    #[test]
    fn a_reader_that_is_named_comes_first_and_each_zone_gets_a_member() {
        let mut topology = cluster();
        let named = AsyncStandbyStepInputs {
            is_next: true,
            ..healthy(&topology)
        };
        assert_eq!(decide_second_standby(&named), SecondStandbyStep::Exchange);
        topology.members.remove(&node('c'));
        topology.second = None;
        assert_eq!(
            decide_second_standby(&healthy(&topology)),
            SecondStandbyStep::Place
        );
        topology.members.remove(&node('b'));
        assert_eq!(
            decide_second_standby(&healthy(&topology)),
            SecondStandbyStep::Keep
        );
    }
}
