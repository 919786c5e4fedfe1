//! Replacing a segment whose node stays away.
//!
//! ```text
//!  {ABCDEF}  --F silent for long, G free-->  {ABCDEF, ABCDEG}  --G filled-->      {ABCDEG}
//!                                                   |  `------G lost, or F back-->  {ABCDEF}
//! ```
//! While a protection group has both an old and a new set of segments, writes need four of both and reads three of either, so
//! that completing or rolling back is always safe (the Aurora paper of 2018, section 4.1). One segment of a group is replaced at
//! a time.

use quorate_base::NodeId;
use quorate_rds::clusters::model::{ProtectionGroup, SegmentHealth, SegmentPlacement};
use quorate_volume::protocol::MembershipEpoch;

use crate::decide::segment_placement::SegmentPlacementCandidate;

/// The inputs of the repair decision.
pub struct SegmentRepairInputs<'a> {
    /// Every node of the region.
    pub nodes: &'a [SegmentPlacementCandidate],
    /// How long a node has been without a session; the maximum for a node that is being decommissioned.
    pub silent_ms: &'a dyn Fn(&NodeId) -> u64,
    /// A segment's membership and health, as its node reports them.
    pub health: &'a dyn Fn(&SegmentPlacement) -> Option<(MembershipEpoch, SegmentHealth)>,
    /// Whether the current epoch's writer reports that the replacement segment has caught up, under the group's current membership.
    /// Only that writer can know: an older writer's records may be stored only on a quorum of the old segments.
    pub filled: bool,
    /// How long a node may be silent before its segments are rebuilt elsewhere.
    pub replace_after_ms: u64,
}

/// The repair action for a group's segments.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SegmentRepairDecision {
    /// No repair is needed.
    Leave,
    /// Begin to replace a segment, by adding a second quorum set that has `by` in its place.
    Replace {
        /// The segment to replace, whose node is down.
        away: SegmentPlacement,
        /// The new segment that is to replace the one whose node is down.
        by: SegmentPlacement,
    },
    /// The replacement segment has caught up: keep only the quorum set that includes it.
    Finish,
    /// Roll the replacement back, because the original segment has returned, or the new one is lost.
    GoBack,
}

/// Decides the next repair step for one protection group.
#[must_use]
pub fn decide_repair(
    group: &ProtectionGroup,
    facts: &SegmentRepairInputs<'_>,
) -> SegmentRepairDecision {
    if let Some((incoming, outgoing)) = group.replacement() {
        return under_way(incoming, outgoing, facts);
    }
    let Some(present) = group.sets.first() else {
        return SegmentRepairDecision::Leave;
    };
    if let Some(lost) = present.iter().find(|place| is_lost(place, facts)) {
        return SegmentRepairDecision::Replace {
            away: lost.clone(),
            by: SegmentPlacement {
                copy: group.next_copy,
                node: lost.node.clone(),
            },
        };
    }
    let away = present
        .iter()
        .filter(|place| (facts.silent_ms)(&place.node) >= facts.replace_after_ms);
    for away in away {
        let zone = away.node.zone();
        let others = facts.nodes.iter();
        let others = others.filter(|node| node.alive && node.node.zone() == zone);
        // Prefer a node that holds no segment of this group, but accept one that does: a zone may have a single node left.
        let holds =
            |node: &SegmentPlacementCandidate| present.iter().any(|place| place.node == node.node);
        if let Some(node) = others.min_by_key(|node| (holds(node), node.segments, &node.node)) {
            return SegmentRepairDecision::Replace {
                away: away.clone(),
                by: SegmentPlacement {
                    copy: group.next_copy,
                    node: node.node.clone(),
                },
            };
        }
    }
    SegmentRepairDecision::Leave
}

/// Whether a live node has lost the segment. Its reports from before an outage are no evidence of its state afterwards.
fn is_lost(place: &SegmentPlacement, facts: &SegmentRepairInputs<'_>) -> bool {
    let health = (facts.health)(place);
    matches!(health, Some((_, SegmentHealth::Lost))) && (facts.silent_ms)(&place.node) == 0
}

fn under_way(
    incoming: &SegmentPlacement,
    outgoing: &SegmentPlacement,
    facts: &SegmentRepairInputs<'_>,
) -> SegmentRepairDecision {
    let health = |place| (facts.health)(place);
    if facts.filled {
        return SegmentRepairDecision::Finish;
    }
    let returned = matches!(health(outgoing), Some((_, SegmentHealth::Sound)))
        && (facts.silent_ms)(&outgoing.node) == 0;
    let lost =
        is_lost(incoming, facts) || (facts.silent_ms)(&incoming.node) >= facts.replace_after_ms;
    if returned || lost {
        SegmentRepairDecision::GoBack
    } else {
        SegmentRepairDecision::Leave
    }
}

/// The protection group after applying a repair decision, at the next membership epoch. None if nothing changes.
#[must_use]
pub fn apply_repair(
    group: &ProtectionGroup,
    decision: &SegmentRepairDecision,
) -> Option<ProtectionGroup> {
    let mut after = group.clone();
    match decision {
        SegmentRepairDecision::Leave => return None,
        SegmentRepairDecision::Replace { away, by } => {
            let present = after.sets.first()?;
            let replaced = |place: &SegmentPlacement| {
                if place == away {
                    by.clone()
                } else {
                    place.clone()
                }
            };
            let to_come: Vec<SegmentPlacement> = present.iter().map(replaced).collect();
            after.sets.push(to_come);
            after.next_copy = after.next_copy.max(by.copy) + 1;
        }
        SegmentRepairDecision::Finish => {
            after.sets.remove(0);
        }
        SegmentRepairDecision::GoBack => after.sets.truncate(1),
    }
    after.epoch = group.epoch.next();
    Some(after)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::decide::segment_placement::decide_group;

    const AFTER_MS: u64 = 1_000;

    /// A test region with two storage nodes in zone a, and one each in zones b and c.
    struct RepairTestRegion {
        nodes: Vec<SegmentPlacementCandidate>,
        silent: BTreeMap<String, u64>,
        health: BTreeMap<u32, (MembershipEpoch, SegmentHealth)>,
        group: ProtectionGroup,
        filled: bool,
    }

    impl RepairTestRegion {
        fn new() -> RepairTestRegion {
            let node = |name: &str| SegmentPlacementCandidate {
                node: format!("us-east-1{name}").parse().unwrap(),
                alive: true,
                segments: 0,
            };
            let placed = ["a-1", "a-2", "b-1", "c-1"].map(node);
            let group = ProtectionGroup {
                epoch: MembershipEpoch(1),
                sets: vec![decide_group(&placed).unwrap()],
                next_copy: 6,
                made: Default::default(),
            };
            let mut nodes = placed.to_vec();
            nodes.push(node("a-3"));
            RepairTestRegion {
                nodes,
                silent: BTreeMap::new(),
                health: BTreeMap::new(),
                group,
                filled: false,
            }
        }

        fn silent(mut self, name: &str, for_ms: u64) -> RepairTestRegion {
            let name = format!("us-east-1{name}");
            let node = self.nodes.iter_mut().find(|n| n.node.as_str() == name);
            node.unwrap().alive = for_ms == 0;
            self.silent.insert(name, for_ms);
            self
        }

        fn reports(
            mut self,
            copy: u32,
            membership: u64,
            health: SegmentHealth,
        ) -> RepairTestRegion {
            self.health
                .insert(copy, (MembershipEpoch(membership), health));
            self
        }

        fn decide(&self) -> SegmentRepairDecision {
            let silent = |node: &NodeId| self.silent.get(node.as_str()).copied().unwrap_or(0);
            let health = |place: &SegmentPlacement| self.health.get(&place.copy).copied();
            decide_repair(
                &self.group,
                &SegmentRepairInputs {
                    nodes: &self.nodes,
                    silent_ms: &silent,
                    health: &health,
                    filled: self.filled,
                    replace_after_ms: AFTER_MS,
                },
            )
        }

        fn step(mut self) -> RepairTestRegion {
            self.group = apply_repair(&self.group, &self.decide()).expect("something to do");
            self
        }
    }

    #[test]
    fn a_segment_is_replaced_in_its_zone_when_its_node_stays_away() {
        let region = RepairTestRegion::new();
        assert_eq!(region.decide(), SegmentRepairDecision::Leave);
        let region = region.silent("a-1", AFTER_MS - 1);
        assert_eq!(region.decide(), SegmentRepairDecision::Leave);
        let region = region.silent("a-1", AFTER_MS).step();
        let (incoming, outgoing) = region.group.replacement().unwrap();
        assert_eq!((incoming.copy, incoming.node.as_str()), (6, "us-east-1a-3"));
        assert_eq!((outgoing.copy, outgoing.node.as_str()), (0, "us-east-1a-1"));
        assert_eq!(region.group.epoch, MembershipEpoch(2));
        assert_eq!(region.group.next_copy, 7);
        assert_eq!(region.group.segments().len(), 7);
    }

    #[test]
    fn a_segment_that_its_node_has_lost_is_made_there_under_another_number() {
        let region = RepairTestRegion::new()
            .reports(0, 0, SegmentHealth::Lost)
            .step();
        let (incoming, outgoing) = region.group.replacement().unwrap();
        assert_eq!((incoming.copy, outgoing.copy), (6, 0));
        assert_eq!(incoming.node, outgoing.node);
        assert_eq!(region.decide(), SegmentRepairDecision::Leave);
    }

    #[test]
    fn every_segment_that_a_replaced_host_held_is_made_there_again_one_after_the_other() {
        let held = |region: &RepairTestRegion| -> Vec<u32> {
            let places = region.group.sets[0].iter();
            let on_b = places.filter(|place| place.node.as_str() == "us-east-1b-1");
            on_b.map(|place| place.copy).collect()
        };
        let mut region = RepairTestRegion::new();
        for copy in held(&region) {
            region = region.reports(copy, 0, SegmentHealth::Lost);
        }
        for _ in 0..2 {
            region = region.step();
            assert_eq!(
                region.decide(),
                SegmentRepairDecision::Leave,
                "one at a time"
            );
            region.filled = true;
            region = region.step();
            region.filled = false;
        }
        assert_eq!(held(&region), [6, 7]);
        assert_eq!(region.decide(), SegmentRepairDecision::Leave);
    }

    #[test]
    fn a_replacement_that_its_node_has_lost_is_made_again_under_another_number() {
        let region = RepairTestRegion::new()
            .reports(0, 0, SegmentHealth::Lost)
            .step();
        let region = region.reports(6, 0, SegmentHealth::Lost).step().step();
        let (incoming, outgoing) = region.group.replacement().unwrap();
        assert_eq!((incoming.copy, outgoing.copy), (7, 0));
    }

    #[test]
    fn a_node_that_reported_a_loss_and_fell_silent_is_given_nothing() {
        let region = RepairTestRegion::new().reports(4, 0, SegmentHealth::Lost);
        let node = region.group.sets[0].iter().find(|place| place.copy == 4);
        let node = node.unwrap().node.as_str().replace("us-east-1", "");
        let region = region.silent(&node, AFTER_MS - 1);
        assert_eq!(region.decide(), SegmentRepairDecision::Leave);
    }

    #[test]
    fn a_zone_with_one_node_left_has_both_segments_there() {
        let region = RepairTestRegion::new()
            .silent("a-1", AFTER_MS)
            .silent("a-3", 1);
        let region = region.step();
        let (incoming, outgoing) = region.group.replacement().unwrap();
        assert_eq!(outgoing.node.as_str(), "us-east-1a-1");
        assert_eq!(incoming.node.as_str(), "us-east-1a-2");
    }

    #[test]
    fn a_zone_without_another_node_stays_degraded() {
        let region = RepairTestRegion::new().silent("b-1", 10 * AFTER_MS);
        assert_eq!(region.decide(), SegmentRepairDecision::Leave);
    }

    #[test]
    fn the_new_segment_stays_once_it_is_filled_in_the_present_membership() {
        let region = RepairTestRegion::new().silent("a-1", AFTER_MS).step();
        let region = region.reports(6, 2, SegmentHealth::Sound);
        assert_eq!(
            region.decide(),
            SegmentRepairDecision::Leave,
            "the writer has to say so"
        );
        let mut region = RepairTestRegion {
            filled: true,
            ..region
        }
        .step();
        region.filled = false;
        assert_eq!(region.group.sets.len(), 1);
        assert!(region.group.sets[0].iter().all(|place| place.copy != 0));
        assert_eq!(region.group.epoch, MembershipEpoch(3));
        assert_eq!(region.decide(), SegmentRepairDecision::Leave);
    }

    #[test]
    fn a_node_that_returns_first_keeps_its_segment() {
        let region = RepairTestRegion::new().silent("a-1", AFTER_MS).step();
        let region = region
            .silent("a-1", 0)
            .reports(0, 1, SegmentHealth::Sound)
            .step();
        assert_eq!(region.group.sets.len(), 1);
        assert!(region.group.sets[0].iter().any(|place| place.copy == 0));
        assert_eq!(region.group.next_copy, 7, "a number is given once");
    }

    #[test]
    fn a_lost_replacement_is_given_up_and_another_one_tried() {
        let region = RepairTestRegion::new().silent("a-1", AFTER_MS).step();
        let region = region.silent("a-3", AFTER_MS).step();
        assert_eq!(region.group.sets.len(), 1);
        let region = region.silent("a-3", 0).step();
        assert_eq!(region.group.replacement().unwrap().0.copy, 7);
    }
}
