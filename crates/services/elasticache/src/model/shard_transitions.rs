//! How a shard and its members change: one method for each change, for controller, agents and simulated region alike. Pure.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use quorate_base::{NodeId, UnixMillis};

use crate::model::topology::{
    MemberLifecycleState, MemberNumber, PlannedSwitchover, Shard, ShardMember,
};

impl Shard {
    /// Records the result of a Sentinel or Redis Cluster election in the shard, and returns the previous primary. Does nothing if
    /// the epoch is not newer, or the winner is not a member.
    ///
    /// A new epoch with the same primary is ignored: the Sentinel that leads a failover has its epoch before it names the new
    /// primary. During a planned switchover only a Redis Cluster election counts. Otherwise the member that performs the switchover
    /// ends it.
    pub fn follow_election(
        &mut self,
        winner: MemberNumber,
        config_epoch: u64,
        of_cluster: bool,
    ) -> Option<MemberNumber> {
        if config_epoch <= self.elected || (self.coordinated.is_some() && !of_cluster) {
            return None;
        }
        let old = self.primary.filter(|old| *old != winner)?;
        if !self.members.contains_key(&winner) {
            return None;
        }
        self.elected = config_epoch;
        self.make_primary(winner);
        self.coordinated = None;
        self.takeover = None;
        Some(old)
    }

    /// Makes this node the shard's primary where no election was possible. Returns the planned switchover that this cancels, if
    /// any.
    pub fn succeed(&mut self, to: MemberNumber) -> Option<PlannedSwitchover> {
        self.promote_unelected(to);
        self.coordinated.take()
    }

    /// Requests a lossless switchover that makes the member `to` the shard's primary, unless a switchover is in progress.
    pub fn request_switchover(&mut self, to: MemberNumber, is_test: bool, now: UnixMillis) {
        if self.primary != Some(to) && self.coordinated.is_none() {
            self.coordinated = Some(PlannedSwitchover {
                to,
                released: BTreeSet::new(),
                since: now,
                is_test,
            });
        }
    }

    /// Ends the shard's planned switchover to the member `to`, if it is in progress. With `handed_over`, that member becomes the
    /// primary.
    pub fn end_switchover(&mut self, to: MemberNumber, handed_over: bool) {
        if self.coordinated.as_ref().map(|c| c.to) != Some(to) {
            return;
        }
        self.coordinated = None;
        if handed_over {
            self.promote_unelected(to);
        }
    }

    /// Promotes a member, and raises the epoch as an election would. Otherwise a partitioned Sentinel, which follows the highest
    /// epoch, would undo the promotion.
    fn promote_unelected(&mut self, to: MemberNumber) {
        self.make_primary(to);
        self.elected += 1;
    }

    fn make_primary(&mut self, to: MemberNumber) {
        self.primary = Some(to);
        self.epoch = self.epoch.next();
        self.in_sync.replicas.clear();
    }

    /// Records the in-sync replicas, whose acknowledgements the primary waits for. Refuses once a replica is designated to take
    /// over, as that one must have all writes.
    pub fn set_in_sync_replicas(&mut self, replicas: &BTreeSet<MemberNumber>) -> bool {
        if self.takeover.is_some() {
            return false;
        }
        self.in_sync.replicas.clone_from(replicas);
        self.in_sync.version += 1;
        true
    }

    /// Has a member start without its data, on its own node.
    pub fn rebuild(&mut self, number: MemberNumber, now: UnixMillis) {
        if let Some(member) = self.members.get_mut(&number)
            && let Some(node) = member.node.clone()
        {
            member.place_anew(node, now);
            self.in_sync.replicas.remove(&number);
        }
    }

    /// Lets a member lead with what it has, because the operator has accepted the loss of what only others have.
    pub fn continue_from(&mut self, number: MemberNumber) {
        if self.primary != Some(number) {
            self.promote_unelected(number);
        }
        (self.takeover, self.coordinated) = (None, None);
        self.in_sync.replicas.clear();
        self.in_sync.version += 1;
    }

    /// Marks members as leaving. Returns whether any was not already.
    pub fn mark_leaving(
        &mut self,
        going: impl IntoIterator<Item = MemberNumber>,
        now: UnixMillis,
    ) -> bool {
        let mut is_reported = false;
        for number in going {
            let member = self.members.get_mut(&number);
            if let Some(member) = member.filter(|m| m.state != MemberLifecycleState::Leaving) {
                member.state = MemberLifecycleState::Leaving;
                member.since = now;
                self.in_sync.replicas.remove(&number);
                is_reported = true;
            }
        }
        is_reported
    }
}

impl ShardMember {
    /// Moves the cache's member to another Quorate node, where it starts without data.
    pub fn place_anew(&mut self, node: NodeId, now: UnixMillis) {
        self.node = Some(node);
        self.state = MemberLifecycleState::Placed;
        self.address = None;
        self.incarnation += 1;
        self.started = 0;
        self.since = now;
    }

    /// Records that the cache node's server listens at `listen`, and was started at this value of the restart counter. If it awaits
    /// its first full sync (`begins`), the node stays unused: it has no data to serve.
    pub fn runs(&mut self, listen: SocketAddr, restarts: u32, begins: bool, now: UnixMillis) {
        self.address = Some(listen);
        self.started = restarts;
        let took_part = matches!(
            self.state,
            MemberLifecycleState::Running | MemberLifecycleState::Leaving
        );
        if !begins && !took_part {
            self.state = MemberLifecycleState::Running;
            self.since = now;
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_base::Epoch;

    use super::*;
    use crate::decide::fixture;
    use crate::model::ShardNumber;

    const NOW: UnixMillis = UnixMillis(0);

    fn shard(members: u16) -> Shard {
        let cache = fixture::cache(members);
        cache.topology.shards[&ShardNumber(1)].clone()
    }

    #[test]
    fn an_election_is_followed_once_and_only_when_it_names_another_member() {
        let mut shard = shard(3);
        let mut says = |winner, epoch| shard.follow_election(MemberNumber(winner), epoch, false);
        assert_eq!(says(1, 1), None);
        assert_eq!(says(9, 1), None);
        assert_eq!(says(2, 1), Some(MemberNumber(1)));
        assert_eq!(says(1, 1), None, "old news");
        let now = (shard.epoch, shard.elected, shard.primary);
        assert_eq!(now, (Epoch(2), 1, Some(MemberNumber(2))));
    }

    #[test]
    fn a_change_without_loss_is_ended_by_a_clusters_election_and_by_no_sentinels() {
        let mut shard = shard(2);
        let to = MemberNumber(2);
        shard.request_switchover(to, false, NOW);
        shard.takeover = Some(to);
        assert_eq!(shard.follow_election(to, 7, false), None);
        assert!(shard.follow_election(to, 7, true).is_some());
        assert_eq!((&shard.coordinated, shard.takeover), (&None, None));
    }

    #[test]
    fn a_change_without_loss_that_failed_leaves_the_primary_and_another_one_is_not_ended() {
        let mut shard = shard(3);
        let to = MemberNumber(2);
        shard.request_switchover(to, false, NOW);
        shard.request_switchover(MemberNumber(3), false, NOW);
        shard.end_switchover(MemberNumber(3), true);
        assert_eq!(shard.coordinated.as_ref().map(|c| c.to), Some(to));
        shard.end_switchover(to, false);
        assert_eq!(
            (shard.primary, shard.epoch, shard.elected),
            (Some(MemberNumber(1)), Epoch(1), 0)
        );
        shard.request_switchover(to, false, NOW);
        shard.end_switchover(to, true);
        let now = (shard.primary, shard.epoch, shard.elected);
        assert_eq!(now, (Some(to), Epoch(2), 1));
    }

    #[test]
    fn who_succeeds_unelected_ends_the_change_that_was_under_way() {
        let mut shard = shard(3);
        shard.request_switchover(MemberNumber(1), false, NOW);
        assert_eq!(shard.coordinated, None, "it leads already");
        let to = MemberNumber(2);
        shard.request_switchover(to, false, NOW);
        let ended = shard.succeed(MemberNumber(3));
        assert_eq!(ended.map(|change| change.to), Some(to));
        assert_eq!(shard.coordinated, None);
        let now = (shard.primary, shard.epoch, shard.elected);
        assert_eq!(now, (Some(MemberNumber(3)), Epoch(2), 1));
    }
}
