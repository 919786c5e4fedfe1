//! The transitions of an instance's topology, one pure method each, shared by the controller, the agents and the simulator.
//!
//! Each is applied to the newest record, and does nothing if the state that it was decided on no longer holds.

use std::net::SocketAddr;

use quorate_base::{Epoch, NodeId, UnixMillis};

use crate::model::topology::{
    Failover, InstanceMember, InstanceMemberLifecycle, InstanceTopology, PrimaryOrStandby,
};

impl InstanceTopology {
    /// Places a member on a node that has none. Data that an earlier member left there is not reused.
    pub fn place(&mut self, node: &NodeId, now: UnixMillis) {
        let member = InstanceMember {
            behind: None,
            state: InstanceMemberLifecycle::Placed,
            address: None,
            incarnation: self.next_incarnation(now),
            since: now,
        };
        self.members.insert(node.clone(), member);
    }

    /// An incarnation number that no member of this instance has had. Earlier releases used the clock's seconds, so new numbers
    /// stay above those.
    fn next_incarnation(&mut self, now: UnixMillis) -> u32 {
        let known = self.members.values().map(|member| member.incarnation);
        let known = known.max().unwrap_or_default();
        let last = match self.last_incarnation {
            0 if known > 0 => known.max(u32::try_from(now.0 / 1_000).unwrap_or(u32::MAX)),
            last => last.max(known),
        };
        self.last_incarnation = last.saturating_add(1);
        self.last_incarnation
    }

    /// Promotes the standby, at the next epoch.
    ///
    /// # Panics
    /// If the standby may lack acknowledged commits.
    pub fn promote(&mut self, to: &NodeId, reason: &str, now: UnixMillis) {
        assert!(self.is_promotable(to), "only a standby in sync is promoted");
        let from = self.primary.replace(to.clone());
        self.epoch = self.epoch.next();
        self.in_sync = false;
        self.primary_down = false;
        self.failover = from.clone().map(|from| Failover {
            from,
            reason: reason.to_owned(),
            started_at: now,
            is_planned: false,
        });
        if let Some(member) = from.and_then(|from| self.members.get_mut(&from)) {
            member.state = InstanceMemberLifecycle::Building;
            member.since = now;
        }
    }

    /// Records a major upgrade: the primary's data gets a new incarnation, at the next epoch. Its standbys cannot replicate across
    /// the upgrade, so they are removed.
    pub fn upgrade(&mut self, now: UnixMillis) {
        let incarnation = self.next_incarnation(now);
        let primary = self.primary.clone();
        self.members
            .retain(|node, _| Some(node) == primary.as_ref());
        for member in self.members.values_mut() {
            member.incarnation = incarnation;
            member.since = now;
        }
        self.epoch = self.epoch.next();
        self.upgraded = Some(self.epoch);
        self.in_sync = false;
        self.successor = None;
        self.second = None;
    }

    /// Swaps the two standbys of a Multi-AZ DB cluster. The primary then waits for the new first standby, and declares it in
    /// sync.
    pub fn exchange_standbys(&mut self) {
        let before = self.standby().map(|(node, _)| node.clone());
        if self.second.is_some() {
            self.second = before;
            self.in_sync = false;
        }
    }

    /// Lets a crashed primary restart in place, because its standby cannot lead. The standby no longer counts as in sync, or the
    /// agent would again wait for a failover to it.
    pub fn restart_primary(&mut self) {
        self.primary_down = false;
        self.in_sync = false;
    }

    /// Records that the primary serves at this epoch. Returns whether it is still the primary.
    pub fn serve(&mut self, primary: &NodeId, at: Epoch) -> bool {
        if !self.is_led_by(primary, at) {
            return false;
        }
        self.serving = Some(at);
        self.resumes = false;
        self.failover = None;
        if let Some(member) = self.members.get_mut(primary) {
            member.state = InstanceMemberLifecycle::Running;
        }
        true
    }

    /// Records that standbys and replicas may take base backups from the primary of epoch `at`, and rewind to it.
    pub fn become_followable(&mut self, at: Epoch) {
        if self.epoch == at {
            self.followable = Some(at);
        }
    }

    /// Records that the primary's engine has exited at epoch `at`. If the standby is in sync, the primary is marked as down, and is
    /// not restarted at this epoch.
    pub fn report_down(&mut self, primary: &NodeId, at: Epoch) {
        if self.is_led_by(primary, at) {
            self.primary_down = self.in_sync;
        }
    }

    /// Records that the standby is in sync: it has all commits, and the primary waits for it. `standby` names its incarnation.
    pub fn declare_in_sync(&mut self, primary: &NodeId, at: Epoch, standby: (&NodeId, u32)) {
        let present = self.standby().map(|(node, m)| (node, m.incarnation));
        if self.is_led_by(primary, at) && present == Some(standby) && !self.is_behind(standby.0) {
            self.in_sync = true;
        }
    }

    /// Records that the standby is not in sync, before the primary goes on without it.
    pub fn withdraw_in_sync(&mut self, at: Epoch) {
        if self.epoch == at {
            self.in_sync = false;
        }
    }

    /// Gives a standby that is copied afresh a new incarnation, so that a pending in-sync declaration for the old one, `of`,
    /// cannot apply. Does nothing while the standby is promotable.
    pub fn begin_incarnation(&mut self, node: &NodeId, of: u32, now: UnixMillis) {
        let is_current = self.members.get(node).is_some_and(|m| m.incarnation == of);
        if !is_current
            || self.role_of(node) != Some(PrimaryOrStandby::Standby)
            || self.is_promotable(node)
        {
            return;
        }
        let incarnation = self.next_incarnation(now);
        if let Some(member) = self.members.get_mut(node) {
            member.incarnation = incarnation;
            member.state = InstanceMemberLifecycle::Building;
            member.behind = None;
        }
    }

    /// Records a member's state.
    pub fn set_state(&mut self, node: &NodeId, state: InstanceMemberLifecycle, now: UnixMillis) {
        if let Some(member) = self.members.get_mut(node).filter(|m| m.state != state) {
            member.state = state;
            member.since = now;
        }
    }

    /// Notes where a member's engine listens.
    pub fn set_address(&mut self, node: &NodeId, address: SocketAddr) {
        if let Some(member) = self.members.get_mut(node) {
            member.address = Some(address);
        }
    }

    fn is_led_by(&self, node: &NodeId, at: Epoch) -> bool {
        self.epoch == at && self.role_of(node) == Some(PrimaryOrStandby::Primary)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: UnixMillis = UnixMillis(1_800_000_000_000);

    fn node(zone: char) -> NodeId {
        format!("us-east-1{zone}-1").parse().unwrap()
    }

    /// A topology with the primary in zone a, and a standby in zone b.
    fn pair() -> InstanceTopology {
        let mut topology = InstanceTopology {
            epoch: Epoch(3),
            primary: Some(node('a')),
            ..InstanceTopology::default()
        };
        topology.place(&node('a'), NOW);
        topology.place(&node('b'), NOW);
        topology
    }

    #[test]
    fn no_copy_has_the_number_of_an_earlier_one() {
        let mut topology = pair();
        topology.begin_incarnation(&node('b'), 2, NOW);
        assert_eq!(topology.members[&node('b')].incarnation, 3);
        topology.begin_incarnation(&node('b'), 2, NOW);
        assert_eq!(
            topology.members[&node('b')].incarnation,
            3,
            "that life is over"
        );
        topology.members.remove(&node('b'));
        topology.place(&node('b'), NOW);
        assert_eq!(topology.members[&node('b')].incarnation, 4);
    }

    #[test]
    fn the_counter_goes_on_above_numbers_that_the_clock_gave() {
        let mut topology = pair();
        topology.last_incarnation = 0;
        topology.members.get_mut(&node('a')).unwrap().incarnation = 1_799_000_000;
        topology.place(&node('c'), NOW);
        assert_eq!(topology.members[&node('c')].incarnation, 1_800_000_001);
    }

    #[test]
    fn a_standby_leads_after_a_promotion_and_nothing_is_known_of_the_other() {
        let a = node('a');
        let b = node('b');
        let mut topology = pair();
        topology.set_state(&a, InstanceMemberLifecycle::Running, NOW);
        topology.declare_in_sync(&a, Epoch(3), (&b, 2));
        topology.report_down(&a, Epoch(3));
        topology.promote(&b, "test", NOW);
        assert_eq!((topology.epoch, topology.in_sync), (Epoch(4), false));
        assert!(!topology.primary_down, "that was the other one");
        assert_eq!(topology.role_of(&a), Some(PrimaryOrStandby::Standby));
        assert_eq!(
            topology.members[&a].state,
            InstanceMemberLifecycle::Building
        );
        assert!(!topology.serve(&a, Epoch(3)));
        assert!(topology.serve(&b, Epoch(4)));
        assert_eq!(topology.members[&b].state, InstanceMemberLifecycle::Running);
        assert_eq!(topology.failover, None);
        topology.become_followable(Epoch(4));
        assert!(topology.is_followable());
    }

    #[test]
    fn a_primary_that_starts_again_is_not_down_and_one_that_goes_on_alone_says_so() {
        let mut topology = pair();
        topology.declare_in_sync(&node('a'), Epoch(3), (&node('b'), 2));
        topology.report_down(&node('a'), Epoch(3));
        topology.restart_primary();
        assert!(!topology.primary_down && !topology.in_sync);
        topology.in_sync = true;
        topology.withdraw_in_sync(Epoch(3));
        assert!(!topology.in_sync);
    }

    #[test]
    fn a_second_standby_leads_only_from_the_place_of_the_first() {
        let a = node('a');
        let b = node('b');
        let c = node('c');
        let mut topology = pair();
        topology.place(&c, NOW);
        topology.second = Some(c.clone());
        topology.declare_in_sync(&a, Epoch(3), (&b, 2));
        assert!(topology.is_promotable(&b) && !topology.is_promotable(&c));
        topology.exchange_standbys();
        assert!(!topology.in_sync, "nobody has waited for it yet");
        assert_eq!(topology.standby().map(|(node, _)| node), Some(&c));
        topology.declare_in_sync(&a, Epoch(3), (&b, 2));
        assert!(!topology.in_sync, "that was the other one");
        topology.declare_in_sync(&a, Epoch(3), (&c, 3));
        topology.promote(&c, "test", NOW);
        assert_eq!(topology.standby().map(|(node, _)| node), Some(&a));
        topology.members.remove(&a);
        topology.exchange_standbys();
        assert_eq!(topology.standby().map(|(node, _)| node), Some(&b));
        assert_eq!(topology.second, None);
    }

    #[test]
    fn a_standby_that_is_copied_afresh_is_being_built_and_a_primary_has_one_life() {
        let a = node('a');
        let b = node('b');
        let mut topology = pair();
        topology.set_state(&b, InstanceMemberLifecycle::Running, NOW);
        topology.begin_incarnation(&b, 2, NOW);
        assert_eq!(
            topology.members[&b].state,
            InstanceMemberLifecycle::Building
        );
        topology.begin_incarnation(&a, 1, NOW);
        assert_eq!(topology.members[&a].incarnation, 1);
    }

    #[test]
    fn data_of_another_major_version_has_no_followers_and_is_another_life() {
        let a = node('a');
        let b = node('b');
        let mut topology = pair();
        topology.declare_in_sync(&a, Epoch(3), (&b, 2));
        topology.upgrade(NOW);
        assert_eq!(
            (topology.epoch, topology.upgraded),
            (Epoch(4), Some(Epoch(4)))
        );
        assert!(!topology.in_sync && !topology.is_serving() && !topology.is_followable());
        assert_eq!(topology.members.keys().collect::<Vec<_>>(), [&a]);
        assert_eq!(topology.members[&a].incarnation, 3);
    }

    #[test]
    fn what_was_decided_on_another_epoch_or_life_does_nothing() {
        let a = node('a');
        let b = node('b');
        let unchanged = |change: &dyn Fn(&mut InstanceTopology)| {
            let mut topology = pair();
            change(&mut topology);
            assert_eq!(topology, pair());
        };
        unchanged(&|t| t.declare_in_sync(&a, Epoch(2), (&b, 2)));
        unchanged(&|t| t.declare_in_sync(&a, Epoch(3), (&b, 1)));
        unchanged(&|t| t.declare_in_sync(&b, Epoch(3), (&b, 2)));
        unchanged(&|t| t.report_down(&a, Epoch(3)));
        unchanged(&|t| t.become_followable(Epoch(2)));
        let mut topology = pair();
        topology.in_sync = true;
        topology.withdraw_in_sync(Epoch(2));
        assert!(topology.in_sync);
        topology.begin_incarnation(&b, 2, NOW);
        assert_eq!(topology.members[&b].incarnation, 2, "it may be promoted");
        topology.report_down(&a, Epoch(2));
        assert!(!topology.primary_down);
        topology.report_down(&a, Epoch(3));
        assert!(topology.primary_down);
    }
}
