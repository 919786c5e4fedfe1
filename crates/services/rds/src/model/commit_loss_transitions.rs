//! How a topology changes when a copy has lost commits (`docs/design/damage.md`). Pure.
//!
//! Invariant: a copy that may have lost acknowledged commits (is behind) is not in sync, and leads only after a user has accepted
//! the loss.

use quorate_base::{NodeId, UnixMillis};
use quorate_control::DiskRollback;

use super::{
    CopyDataLossEvidence, Instance, InstanceMemberLifecycle, InstanceTopology,
    QueuedInstanceOperation,
};

impl InstanceTopology {
    /// Whether a node's copy may lack commits that it had acknowledged.
    #[must_use]
    pub fn is_behind(&self, node: &NodeId) -> bool {
        self.members
            .get(node)
            .is_some_and(|member| member.behind.is_some())
    }

    /// Whether the primary's copy may have lost acknowledged commits.
    #[must_use]
    pub fn is_primary_behind(&self) -> bool {
        self.primary
            .as_ref()
            .is_some_and(|node| self.is_behind(node))
    }

    /// Records that a node has restarted on an older state of its disk, or on the up-to-date disk again.
    pub fn note_rollback(&mut self, node: &NodeId, rollback: DiskRollback) {
        let Some(member) = self.members.get_mut(node) else {
            return;
        };
        match member.behind {
            Some(CopyDataLossEvidence::Disk(needed)) if rollback.found.covers(needed) => {
                member.behind = None
            }
            None if self.serving.is_some() && member.state != InstanceMemberLifecycle::Placed => {
                self.fall_behind(node, CopyDataLossEvidence::Disk(rollback.expected));
            }
            _ => {}
        }
    }

    /// Marks a node's data as possibly lacking acknowledged commits.
    pub fn fall_behind(&mut self, node: &NodeId, evidence: CopyDataLossEvidence) {
        if self.is_promotable(node) {
            self.in_sync = false;
        }
        if let Some(member) = self.members.get_mut(node) {
            member.behind = Some(evidence);
        }
    }

    /// The former primary during a failover, unless it is behind. It has all commits until its successor serves.
    #[must_use]
    pub fn intact_predecessor(&self) -> Option<&NodeId> {
        let from = &self.failover.as_ref()?.from;
        self.members.get(from)?.behind.is_none().then_some(from)
    }

    /// The former primary, if its successor was found to have lost commits before it served.
    #[must_use]
    pub fn better_predecessor(&self) -> Option<&NodeId> {
        self.intact_predecessor()
            .filter(|_| self.is_primary_behind())
    }

    /// Makes this node the primary at the next epoch, with its data as it is. No other member can be rewound to it safely, so all
    /// are rebuilt.
    pub fn resume_with(&mut self, node: &NodeId, now: UnixMillis) {
        self.primary = Some(node.clone());
        self.second.take_if(|second| second == node);
        self.successor.take_if(|successor| successor == node);
        self.epoch = self.epoch.next();
        self.resumes = true;
        self.in_sync = false;
        self.primary_down = false;
        self.failover = None;
        self.set_state(node, InstanceMemberLifecycle::Building, now);
        for (other, member) in &mut self.members {
            member.behind = (other != node).then_some(CopyDataLossEvidence::Log);
        }
    }
}

impl Instance {
    /// Cancels a pending reboot if the primary has lost commits. A reboot is how users accept that loss, so one requested earlier
    /// must not count.
    pub fn drop_reboot_if_behind(&mut self) {
        if self.topology.is_primary_behind() {
            self.order.take_if(|order| {
                matches!(
                    order,
                    QueuedInstanceOperation::Reboot | QueuedInstanceOperation::RebootWithFailover
                )
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_base::Epoch;
    use quorate_control::DiskRollbackCounter;

    use super::*;
    use crate::clusters::fixture::{NOW, node};

    fn pair() -> InstanceTopology {
        let mut topology = InstanceTopology {
            epoch: Epoch::FIRST,
            primary: Some(node('a')),
            in_sync: true,
            ..InstanceTopology::default()
        };
        for zone in ['a', 'b'] {
            topology.place(&node(zone), NOW);
            topology.set_state(&node(zone), InstanceMemberLifecycle::Running, NOW);
        }
        topology.serve(&node('a'), Epoch::FIRST);
        topology
    }

    fn disk_at(count: u64) -> DiskRollback {
        let stamp = |count| DiskRollbackCounter { timeline: 0, count };
        DiskRollback {
            found: stamp(count),
            expected: stamp(9),
        }
    }

    #[test]
    fn a_standby_on_an_older_disk_is_not_in_sync_before_it_is_rebuilt() {
        let mut topology = pair();
        topology.note_rollback(&node('b'), disk_at(3));
        let first_incarnation = topology.members[&node('b')].incarnation;
        topology.declare_in_sync(&node('a'), Epoch::FIRST, (&node('b'), first_incarnation));
        assert!(!topology.in_sync);
        topology.begin_incarnation(&node('b'), first_incarnation, NOW);
        assert!(!topology.is_behind(&node('b')));
    }

    #[test]
    fn a_primary_is_behind_until_its_right_disk_is_back() {
        let mut topology = pair();
        for count in [3, 8] {
            topology.note_rollback(&node('a'), disk_at(count));
            assert!(topology.is_primary_behind() && topology.in_sync);
        }
        topology.note_rollback(&node('a'), disk_at(9));
        assert_eq!(topology, pair());
    }

    #[test]
    fn a_promotion_is_undone_only_before_it_served_and_for_an_intact_copy() {
        let predecessor = |meanwhile: fn(&mut InstanceTopology)| {
            let mut topology = pair();
            topology.promote(&node('b'), "", NOW);
            meanwhile(&mut topology);
            topology.note_rollback(&node('b'), disk_at(3));
            topology.better_predecessor().cloned()
        };
        assert_eq!(predecessor(|_| {}), Some(node('a')));
        assert_eq!(
            predecessor(|it| assert!(it.serve(&node('b'), it.epoch))),
            None
        );
        assert_eq!(
            predecessor(|it| it.note_rollback(&node('a'), disk_at(3))),
            None
        );
    }
}
