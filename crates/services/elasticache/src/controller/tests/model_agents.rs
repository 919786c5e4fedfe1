//! Model agents for one replication group. They record what the real ones would, and meet obstacles.

use std::collections::BTreeSet;

use super::*;

/// No engine starts with it.
pub(super) const BAD_TYPE: &str = "cache.t3.medium";

#[derive(Debug, Default)]
pub(super) struct ModelAgents {
    pub(super) running: BTreeSet<MemberNumber>,
    /// The members whose engine does not start, once it has ended.
    pub(super) broken: BTreeSet<MemberNumber>,
    pub(super) snapshots_fail: bool,
}

impl ModelAgents {
    /// One pass of each member's agent.
    pub(super) fn pass(&mut self, cache: &mut Cache, now: UnixMillis) {
        let is_deleted = matches!(
            cache.desired,
            CacheRunIntent::Deleted {
                final_snapshot: None
            }
        );
        let is_bad = cache.settings.node_type == BAD_TYPE;
        let shard = cache.topology.shards.get_mut(&SHARD).unwrap();
        let stays =
            |member: &ShardMember| !is_deleted && member.state != MemberLifecycleState::Leaving;
        shard.members.retain(|_, member| stays(member));
        self.running.retain(|it| shard.members.contains_key(it));
        let mut is_failing = false;
        for (number, member) in shard.members.iter_mut().filter(|it| it.1.node.is_some()) {
            if self.running.contains(number) && member.started == member.restarts {
                continue;
            }
            if is_bad || self.broken.contains(number) {
                self.running.remove(number);
                is_failing = true;
            } else {
                self.running.insert(*number);
                member.runs(fixture::at(number.0), member.restarts, false, now);
            }
        }
        if let Some(to) = shard.coordinated.as_ref().map(|it| it.to)
            && shard.primary.is_some_and(|it| self.running.contains(&it))
        {
            shard.end_switchover(to, self.running.contains(&to));
        }
        if is_failing {
            cache.note_unstartable("an engine does not start");
        }
    }

    /// Ends the attempt that a member has been given.
    pub(super) fn take(&self, snapshot: &mut Snapshot, now: UnixMillis) {
        let Some(taker) = snapshot.takers.get(&SHARD).cloned() else {
            return;
        };
        match taker.member {
            None => {}
            Some(member) if !self.running.contains(&member) => {}
            Some(_) if self.snapshots_fail => {
                let failed = taker.failed(String::from("it has failed"), now);
                snapshot.takers.insert(SHARD, failed);
            }
            Some(_) => {
                snapshot.takers.clear();
                snapshot.shards.push((SHARD, Vec::new(), String::new(), 1));
            }
        }
    }
}
