//! Chooses the Quorate node on which a cache's member runs.

use std::cmp::Reverse;

use quorate_base::{NodeId, ZoneName};

/// A Quorate node that is a candidate for running a cache's member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlacementCandidate {
    /// The candidate node's id.
    pub node: NodeId,
    /// Whether the node is up, and is not being decommissioned.
    pub alive: bool,
    /// Whether the node has the cache's engine version installed.
    pub has_engine: bool,
    /// The number of cache members that the node already runs, over all caches.
    pub members: usize,
    /// How many primaries the node runs.
    pub primaries: usize,
}

/// Picks a live host with the required engine for a cache node. Preferences, in order:
/// - the requested zone
/// - the zone with the fewest of the shard's other nodes (`beside`)
/// - the zone with the fewest primaries of other shards (`leading`), so that no zone holds most of them
/// - the host with the fewest cache nodes, then the fewest primaries, then by name
#[must_use]
pub fn decide_placement(
    nodes: &[PlacementCandidate],
    zone: Option<&ZoneName>,
    beside: &[ZoneName],
    leading: &[ZoneName],
) -> Option<NodeId> {
    let able = nodes.iter().filter(|n| n.alive && n.has_engine);
    let rank = |facts: &&PlacementCandidate| {
        let own = facts.node.zone();
        let wanted = zone.is_some_and(|zone| *zone == own);
        let count = |zones: &[ZoneName]| zones.iter().filter(|zone| **zone == own).count();
        let beside = count(beside);
        let leading = count(leading);
        let node = facts.node.clone();
        (
            Reverse(wanted),
            beside,
            leading,
            facts.members,
            facts.primaries,
            node,
        )
    };
    able.min_by_key(rank).map(|facts| facts.node.clone())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn zone(letter: char) -> ZoneName {
        format!("us-east-1{letter}").parse().unwrap()
    }

    fn nodes() -> Vec<PlacementCandidate> {
        ['a', 'b', 'c']
            .map(|letter| PlacementCandidate {
                node: zone(letter).node(1),
                alive: true,
                has_engine: true,
                members: 1,
                primaries: 0,
            })
            .into()
    }

    #[test]
    fn members_of_a_shard_are_spread_over_zones() {
        let nodes = nodes();
        let mut zones = Vec::new();
        for _ in 0..6 {
            let node = decide_placement(&nodes, None, &zones, &[]).unwrap();
            zones.push(node.zone());
        }
        for letter in ['a', 'b', 'c'] {
            assert_eq!(zones.iter().filter(|z| **z == zone(letter)).count(), 2);
        }
    }

    #[test]
    fn the_zone_asked_for_is_taken_while_it_lives() {
        let mut nodes = nodes();
        let requested = Some(&zone('c')).cloned();
        let beside = [zone('c'), zone('c')];
        let place = |nodes: &[PlacementCandidate]| {
            decide_placement(nodes, requested.as_ref(), &beside, &[])
        };
        assert_eq!(place(&nodes), Some(zone('c').node(1)));
        nodes[2].alive = false;
        assert_eq!(place(&nodes), Some(zone('a').node(1)));
    }

    #[test]
    fn groups_with_a_member_in_each_zone_get_their_primaries_in_different_zones() {
        let mut nodes = nodes();
        nodes[0].primaries = 1;
        assert_eq!(
            decide_placement(&nodes, None, &[], &[]),
            Some(zone('b').node(1))
        );
    }

    #[test]
    fn the_emptiest_able_node_is_taken() {
        let mut nodes = nodes();
        nodes[1].members = 0;
        let place = |nodes: &[PlacementCandidate]| decide_placement(nodes, None, &[], &[]);
        assert_eq!(place(&nodes), Some(zone('b').node(1)));
        nodes[1].has_engine = false;
        nodes[0].alive = false;
        assert_eq!(place(&nodes), Some(zone('c').node(1)));
        nodes[2].has_engine = false;
        assert_eq!(place(&nodes), None);
    }
}
