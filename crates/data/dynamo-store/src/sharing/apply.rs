//! Applies the Raft log entries of global tables, on every replica.

use serde::de::DeserializeOwned;

use super::effect::ShareEffect;
use super::span::Span;
use super::state::{Plan, Stance};
use super::version::{Ballot, Lineage, MemberId, Queued, Stamp, Time, Version, Vote};
use crate::changes::{Image, Sequence};
use crate::effect::{Outcome, WriteEffect};
use crate::error::StoreError;
use crate::layout::{self, Space};
use crate::record;
use crate::spec::ItemKey;
use crate::work::Work;

/// Maximum replication queue rows that one Raft log entry deletes, since client writes wait behind it.
const SWEPT_MAX: u64 = 2_048;

impl Work<'_> {
    pub(crate) fn apply_share(&mut self, effect: ShareEffect) -> Result<Outcome, StoreError> {
        let range = self.spec().range;
        let sharing = &mut self.head.sharing;
        match effect {
            ShareEffect::Plan(revision, plan) => self.follow(revision, plan)?,
            _ if !sharing.is_used() => return Ok(Outcome::Refused),
            ShareEffect::Settle { clock, horizon } => {
                sharing.clock = sharing.clock.max(clock);
                sharing.horizon = sharing.horizon.max(horizon);
            }
            ShareEffect::Sent(to, upto) => {
                if let Some(peer) = sharing.peers.get_mut(&to) {
                    peer.sent = peer.sent.max(upto);
                }
                self.sweep_queue();
            }
            ShareEffect::Copied { to, revision, rest } => {
                if let Some(peer) = sharing.peers.get_mut(&to)
                    && revision == sharing.revision
                    && peer.copy.is_some()
                {
                    peer.copy = rest.and_then(|rest| rest.within(range));
                }
            }
            ShareEffect::Sweep { marks, swept } => {
                sharing.swept = sharing.swept.max(swept);
                self.sweep_queue();
                for key in marks.iter().filter(|key| range.contains(key.position())) {
                    self.sweep_mark(&key.0)?;
                }
            }
            ShareEffect::Merge(from, writes) => return self.merge(from, writes, false),
            ShareEffect::Relay(from, writes) => return self.merge(from, writes, true),
            ShareEffect::Promise(key, ballot) if sharing.plan.stance == Stance::Open => {
                return self.vote(&key, ballot, None);
            }
            ShareEffect::Accept { base, version }
                if sharing.peers.contains_key(&version.lineage.ballot.member) =>
            {
                return self.vote(
                    &version.key.clone(),
                    version.lineage.ballot,
                    Some((base, version)),
                );
            }
            ShareEffect::Choose(lineage, write) if sharing.plan.stance == Stance::Open => {
                return self.choose(lineage, write);
            }
            ShareEffect::Promise(..) | ShareEffect::Accept { .. } | ShareEffect::Choose(..) => {
                return Ok(Outcome::Refused);
            }
        }
        Ok(Outcome::Applied)
    }

    fn row(&self, space: Space, key: &[u8]) -> Vec<u8> {
        layout::row(self.spec().table, space, key)
    }

    fn value<T: DeserializeOwned>(
        &self,
        space: Space,
        key: &[u8],
    ) -> Result<Option<T>, StoreError> {
        self.get(&self.row(space, key))?
            .map(|bytes| record::decode(&bytes, "row of a global table"))
            .transpose()
    }

    fn rows_of(&self, space: Space, limit: usize) -> Result<Vec<Vec<u8>>, StoreError> {
        let (from, to) = layout::positions(self.spec().table, space, self.spec().range);
        Ok(self.range(&from, &to, limit)?.into_keys().collect())
    }

    fn follow(&mut self, revision: u64, plan: Plan) -> Result<(), StoreError> {
        if !self.head.sharing.lacks(revision, &plan) {
            return Ok(());
        }
        if !plan.is_strong || plan.own != self.head.sharing.plan.own {
            for row in self.rows_of(Space::Votes, usize::MAX)? {
                self.remove(row);
            }
        }
        let is_empty =
            self.rows_of(Space::Items, 1)?.is_empty() && self.rows_of(Space::Marks, 1)?.is_empty();
        let all = (!is_empty).then(|| Span::from(self.spec().range));
        self.head.sharing.follow(revision, plan, all.as_ref());
        Ok(())
    }

    /// Timestamps a local write, and queues it for replication to the other regions.
    pub(crate) fn stamp_own(&mut self, write: &WriteEffect, lineage: Lineage) {
        let sharing = &mut self.head.sharing;
        if !sharing.is_used() {
            return;
        }
        let at_ms = write.version >> 16;
        let stamp = Stamp {
            time: sharing.clock.next().max(Time(at_ms << 16)),
            member: sharing.plan.own,
        };
        self.queue(write, stamp, &lineage);
        self.stamp(write, stamp, &lineage);
    }

    fn queue(&mut self, write: &WriteEffect, stamp: Stamp, lineage: &Lineage) {
        let sharing = &mut self.head.sharing;
        if sharing.plan.stance == Stance::Apart {
            return;
        }
        let row = layout::queue_row(self.inner.id, sharing.next);
        sharing.next = sharing.next.next();
        let version = Version {
            key: ItemKey(write.key.0.clone()),
            stamp,
            lineage: lineage.clone(),
            image: write.image.clone().map(Image),
        };
        let at_ms = write.version >> 16;
        self.put_value(row, &Queued { at_ms, version });
    }

    fn stamp(&mut self, write: &WriteEffect, stamp: Stamp, lineage: &Lineage) {
        let key = &write.key.0;
        let sharing = &mut self.head.sharing;
        sharing.clock = sharing.clock.max(stamp.time);
        if write.image.is_none() && sharing.peers.is_empty() {
            return self.remove(self.row(Space::Stamps, key));
        }
        // A delete leaves a tombstone row. With multi-region strong consistency every write leaves such a row, by which other
        // regions find the writes that they may have missed.
        if write.image.is_none() || sharing.plan.is_strong {
            self.put_value(self.row(Space::Marks, key), &stamp.time);
        }
        self.put_value(self.row(Space::Stamps, key), &(stamp, lineage));
    }

    fn merge(
        &mut self,
        from: MemberId,
        writes: Vec<(Stamp, Lineage, WriteEffect)>,
        relays: bool,
    ) -> Result<Outcome, StoreError> {
        if !self.head.sharing.peers.contains_key(&from) {
            return Ok(Outcome::Refused);
        }
        if let Some(outcome) = writes.iter().find_map(|(_, _, write)| self.outdated(write)) {
            return Ok(outcome);
        }
        for (stamp, lineage, write) in writes {
            let key = &write.key.0;
            let here: Option<(Stamp, Lineage)> = self.value(Space::Stamps, key)?;
            let is_new = lineage.number() > here.as_ref().map_or(0, |(_, here)| here.number());
            // Resolve the conflict again: the time below which replicated writes are ignored may have advanced since the leader
            // built this Raft log entry.
            if !self.head.sharing.prefers(stamp, &lineage, here) {
                continue;
            }
            if relays && is_new {
                self.queue(&write, stamp, &lineage);
            }
            if self.head.sharing.plan.is_strong
                && self
                    .value(Space::Votes, key)?
                    .is_some_and(|vote: Vote| vote.promised <= lineage.ballot)
            {
                self.remove(self.row(Space::Votes, key));
            }
            self.stamp(&write, stamp, &lineage);
            self.note_change(&write, None)?;
            self.write(write)?;
        }
        Ok(Outcome::Applied)
    }

    fn vote(
        &mut self,
        key: &ItemKey,
        ballot: Ballot,
        offer: Option<(Ballot, Version)>,
    ) -> Result<Outcome, StoreError> {
        if !self.spec().range.contains(key.position()) {
            return Ok(Outcome::WrongPartition);
        }
        let (_, chosen): (Stamp, Lineage) = self.value(Space::Stamps, &key.0)?.unwrap_or_default();
        let vote: Vote = self.value(Space::Votes, &key.0)?.unwrap_or_default();
        let accepted = vote
            .accepted
            .iter()
            .map(|version| version.lineage.ballot)
            .fold(chosen.ballot, Ballot::max);
        let is_highest = self.head.sharing.plan.is_strong && ballot > vote.promised.max(accepted);
        let accepted = match offer {
            Some(_) if accepted == ballot => return Ok(Outcome::Ignored),
            Some((base, version)) if is_highest && accepted <= base => Some(version),
            None if is_highest => vote.accepted,
            _ => return Ok(Outcome::Refused),
        };
        self.put_value(
            self.row(Space::Votes, &key.0),
            &Vote {
                promised: ballot,
                accepted,
            },
        );
        Ok(Outcome::Applied)
    }

    fn choose(&mut self, lineage: Lineage, write: WriteEffect) -> Result<Outcome, StoreError> {
        if let Some(outcome) = self.outdated(&write) {
            return Ok(outcome);
        }
        if self
            .value(Space::Votes, &write.key.0)?
            .is_none_or(|vote: Vote| vote.promised != lineage.ballot)
        {
            return Ok(Outcome::Refused);
        }
        self.remove(self.row(Space::Votes, &write.key.0));
        self.stamp_own(&write, lineage);
        self.note_change(&write, None)?;
        self.write(write)?;
        Ok(Outcome::Applied)
    }

    fn sweep_queue(&mut self) {
        let sharing = &mut self.head.sharing;
        let swept = sharing.first.0..sharing.needed().0.min(sharing.first.0 + SWEPT_MAX);
        sharing.first = Sequence(swept.end);
        for sequence in swept {
            self.remove(layout::queue_row(self.inner.id, Sequence(sequence)));
        }
    }

    fn sweep_mark(&mut self, key: &[u8]) -> Result<(), StoreError> {
        if self
            .value(Space::Marks, key)?
            .is_none_or(|time: Time| time >= self.head.sharing.horizon)
        {
            return Ok(());
        }
        self.remove(self.row(Space::Marks, key));
        // A Paxos ballot must never be reused, so a strongly consistent global table keeps a deleted item's version metadata.
        if !self.head.sharing.plan.is_strong && self.get(&self.row(Space::Items, key))?.is_none() {
            self.remove(self.row(Space::Stamps, key));
        }
        Ok(())
    }
}
