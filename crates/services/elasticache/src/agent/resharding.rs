//! Moves slots from the local primary to the primary of another shard.
//!
//! Invariants
//! - A slot is reassigned only if it was just found empty while migrating, so that no key can have been added since. A check that
//!   is too old is repeated, because another primary may have been elected meanwhile.
//! - Each step is idempotent: an interrupted slot migration restarts from the state that both engines report.
//!
//! Source: "Live resharding" in the cluster specification of Redis's documentation; the page of CLUSTER SETSLOT. The
//! engine that gets a slot tells all others at once.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use quorate_control::StoredRecord;
use quorate_engines::redis::{RedisClient, RedisClusterNode, RedisClusterNodeId, SetSlotState};

use crate::agent::desired_config::group_settings;
use crate::agent::engine::RunningEngine;
use crate::agent::member_state::LocalMember;
use crate::agent::reconcile_loop::ReconcileError;
use crate::decide::cluster_member_step::MOVES_MAX;
use crate::decide::memory_fit::{
    decide_space, free_memory, keep_slots, memory_limit, resharding_limit,
};
use crate::decide::slot_assignment::{slots_of, without};
use crate::model::{self, Cache, SlotRange};

/// The most non-empty slots that one step migrates, as each may have many keys.
const KEYED_SLOTS_MAX: usize = 32;
/// The most keys in one migration batch. Both engines block their clients while it is transferred.
const KEYS_MAX: u16 = 16;
/// How long a check that found a migrating slot empty stays valid for reassigning the slot. It is less than the cluster's node
/// timeout.
const POLL_AGE_MAX: Duration = Duration::from_millis(700);

/// The most slots in one batch on Valkey. It waits for its replicas at each command, so many commands would not be
/// answered in time. Version 9.1 also stalls when it reads a pipeline of them in two pieces, so they must fit into one packet.
const VALKEY_SLOTS_MAX: usize = 12;
/// No further batch begins after this: the agent must see a failover, and report.
const STEP_MAX: Duration = Duration::from_millis(500);
/// How long a step waits for the target's agent to raise its memory limit. That of an earlier release never does.
const RAISED_WITHIN: Duration = Duration::from_secs(2);
/// Longer than a failover of the target takes.
const STALLED_AFTER: Duration = Duration::from_secs(30);

/// The batches of these slots that one resharding step handles.
fn batches<'s>(cache: &Cache, slots: &'s [u16]) -> impl Iterator<Item = &'s [u16]> + use<'s> {
    let size = match cache.settings.engine {
        model::CacheEngine::Valkey => VALKEY_SLOTS_MAX,
        _ => MOVES_MAX,
    };
    let began = Instant::now();
    let batches = slots.chunks(size).enumerate();
    batches
        .take_while(move |(number, _)| *number == 0 || began.elapsed() < STEP_MAX)
        .map(|(_, batch)| batch)
}

/// The destination engine of a slot migration.
pub(crate) struct SlotMigrationTarget {
    address: SocketAddr,
    client: RedisClient,
}

/// A slot migration from one engine to another.
struct SlotMigration<'a> {
    from: &'a RedisClient,
    from_id: &'a RedisClusterNodeId,
    to: &'a SlotMigrationTarget,
    to_id: &'a RedisClusterNodeId,
    password: &'a str,
}

impl LocalMember {
    /// Moves these slots: some of those with keys one after another, then those without keys at once.
    pub(crate) async fn move_slots(
        &mut self,
        cache: &StoredRecord<Cache>,
        nodes: &[RedisClusterNode],
        slots: &[u16],
        to: &RedisClusterNodeId,
        address: SocketAddr,
    ) -> Result<(), ReconcileError> {
        let kept = self.cluster.target.take().filter(|t| t.address == address);
        let target = match kept {
            Some(target) => target,
            None => self.reach(&cache.record, address)?,
        };
        let Some(redis) = self.engine.as_ref().and_then(RunningEngine::redis) else {
            return Ok(());
        };
        let Some(own) = nodes.iter().find(|node| node.myself) else {
            return Ok(());
        };
        let step = SlotMigration {
            from: redis.client(),
            from_id: &own.id,
            to: &target,
            to_id: to,
            password: &cache.record.inner_password,
        };
        let seen_there = target.client.cluster_nodes().await?;
        let Some(there) = seen_there.iter().find(|node| node.myself && node.id == *to) else {
            return Err(ReconcileError::Host(format!(
                "the engine at {address} is not the intended target of the slots"
            )));
        };
        let heard =
            |node: &RedisClusterNode| node.id == own.id && node.config_epoch >= own.config_epoch;
        if !seen_there.iter().any(heard) {
            return Err(ReconcileError::Host(format!(
                "the engine at {address} has not seen this shard's last election: it would lose the slots again"
            )));
        }
        // As at AWS, a new shard gets the Redis functions of an old one. Clients call them there from its first key on.
        step.from.share_functions(&target.client).await?;
        let mut space = self.measure_space(&cache.record, &step, own).await?;
        for batch in batches(&cache.record, slots) {
            let ours = step.settle(batch, there, &seen_there).await?;
            let (empty, keyed) = step.inspect(&ours).await?;
            // Slots with keys go first: one that was half migrated when its primary died is unavailable until it is done.
            for slot in keyed.into_iter().take(KEYED_SLOTS_MAX) {
                if !space.admits(&step, slot).await? {
                    return self.keep_remaining_slots(cache, step.from, address).await;
                }
                step.migrate_slot(slot).await?;
            }
            step.assign_empty_slots(&empty).await?;
        }
        tracing::info!(cache = %cache.id, member = %self.id.folder(), first = slots.first(), count = slots.len(), %address, "slots moved");
        self.cluster.target = Some(target);
        Ok(())
    }

    /// The target's space for this step. Fails while the target is about to raise its memory limit.
    async fn measure_space(
        &self,
        cache: &Cache,
        step: &SlotMigration<'_>,
        own: &RedisClusterNode,
    ) -> Result<MigrationMemoryBudget, ReconcileError> {
        // A serverless cache's limit follows its data.
        if cache.settings.is_serverless() {
            return Ok(MigrationMemoryBudget::default());
        }
        let parameters = group_settings(self.host.catalog.view(), cache)?;
        let Some(limit) = memory_limit(cache, &cache.settings.node_type, &parameters) else {
            return Ok(MigrationMemoryBudget::default());
        };
        let target = step.to.client.memory().await?;
        let waited = self.cluster.stalled.map(|(since, _)| since.elapsed());
        if target.limit < resharding_limit(cache, limit) && waited < Some(RAISED_WITHIN) {
            return Err(ReconcileError::Host(format!(
                "the engine at {} has not raised its memory limit yet",
                step.to.address
            )));
        }
        // More shards have more space, and a cache that evicts by design must be able to grow.
        let own_shard = cache.topology.shards.get(&self.id.shard);
        if own_shard.is_none_or(|it| it.slots_wanted != Some(Vec::new())) {
            return Ok(MigrationMemoryBudget::default());
        }
        step.space(own, cache, free_memory(target.used, limit))
            .await
    }

    /// Names the cause in an event once migrations have failed for a while. They are still retried: a slot may be half moved.
    pub(crate) async fn note_stall(
        &mut self,
        cache: &StoredRecord<Cache>,
        error: Option<&ReconcileError>,
    ) -> Result<(), ReconcileError> {
        let Some(error) = error else {
            self.cluster.stalled = None;
            return Ok(());
        };
        let (since, is_reported) = self.cluster.stalled.get_or_insert((Instant::now(), false));
        if !*is_reported && since.elapsed() > STALLED_AFTER {
            let shard = self.id.shard.0;
            let message =
                format!("Resharding is held up at shard {shard:04}, and is retried: {error}");
            self.host.record_event(cache, &message).await?;
            *is_reported = true;
        }
        Ok(())
    }

    /// Ends this shard's part of a resharding, because the engine at `full` would have to evict keys.
    async fn keep_remaining_slots(
        &self,
        cache: &StoredRecord<Cache>,
        client: &RedisClient,
        full: SocketAddr,
    ) -> Result<(), ReconcileError> {
        let nodes = client.cluster_nodes().await?;
        let own = nodes.iter().filter(|node| node.myself && node.leads);
        let slots = own
            .flat_map(|node| &node.slots)
            .map(|&(first, last)| SlotRange { first, last });
        let slots = Vec::from_iter(slots);
        let mut shards = cache.record.topology.shards.iter();
        let full = shards.find_map(|(number, shard)| shard.member_at(full).map(|_| number.0));
        let message = format!(
            "Resharding has stopped, and shard {:04} keeps {} slots: shard {:04} has insufficient memory for their keys. Select a larger \
             node type or reduce the memory usage, and retry",
            self.id.shard.0,
            slots_of(&slots).len(),
            full.unwrap_or_default()
        );
        let keep = |cache: &mut Cache| keep_slots(cache, (self.id.shard, self.id.member), &slots);
        Ok(self.host.change(cache, Some(&message), keep).await?)
    }

    /// Claims slots that all other shards have given away, once each of their primaries confirms that. A newly elected primary may
    /// own such slots again, with data, and then migrates them itself.
    pub(crate) async fn claim_released_slots(
        &self,
        cache: &StoredRecord<Cache>,
        nodes: &[RedisClusterNode],
        slots: &[SlotRange],
    ) -> Result<(), ReconcileError> {
        let Some(redis) = self.engine.as_ref().and_then(RunningEngine::redis) else {
            return Ok(());
        };
        let Some(own) = nodes.iter().find(|node| node.myself) else {
            return Ok(());
        };
        // A host that has just started has a stale catalog view: the slots may have gone elsewhere since.
        if !self.has_newest_topology(cache).await? {
            return Ok(());
        }
        let slots: Vec<u16> = slots_of(slots).into_iter().collect();
        let shards = cache.record.topology.shards.iter();
        let mut from = None;
        for (_, shard) in shards.filter(|(number, _)| **number != self.id.shard) {
            let Some(address) = shard.primary_member().and_then(|member| member.address) else {
                return Ok(());
            };
            let other = self.reach(&cache.record, address)?;
            let seen_there = other.client.cluster_nodes().await?;
            let there = seen_there.into_iter().find(|node| node.myself);
            let gave = |node: &RedisClusterNode| {
                node.leads && !slots.iter().any(|slot| node.has_slot(*slot))
            };
            let Some(there) = there.filter(gave) else {
                return Ok(());
            };
            from = Some(there.id);
        }
        // An engine can claim slots only by importing them, so another node is needed as the nominal source.
        let Some(from) = from else {
            return Ok(());
        };
        let client = redis.client();
        for batch in batches(&cache.record, &slots) {
            client
                .set_slots(batch, SetSlotState::Importing(&from))
                .await?;
            client.set_slots(batch, SetSlotState::Node(&own.id)).await?;
        }
        Ok(())
    }

    fn reach(
        &self,
        cache: &Cache,
        address: SocketAddr,
    ) -> Result<SlotMigrationTarget, ReconcileError> {
        let client = self.host.peer_client(cache, address)?;
        Ok(SlotMigrationTarget { address, client })
    }
}

/// The memory that a migration's target has left during one step.
#[derive(Default)]
struct MigrationMemoryBudget {
    /// None if everything fits.
    free: Option<u64>,
    /// The slots that are half migrated. They must go on, as their keys are in two places.
    open: Vec<u16>,
}

impl MigrationMemoryBudget {
    async fn admits(
        &mut self,
        step: &SlotMigration<'_>,
        slot: u16,
    ) -> Result<bool, ReconcileError> {
        let Some(free) = self.free.filter(|_| !self.open.contains(&slot)) else {
            return Ok(true);
        };
        let left = free.checked_sub(step.from.slot_bytes(slot).await?);
        self.free = left.or(self.free);
        Ok(left.is_some())
    }
}

impl SlotMigration<'_> {
    /// Finishes what an interrupted migration has left of these slots. Returns those that are still to move.
    async fn settle(
        &self,
        slots: &[u16],
        there: &RedisClusterNode,
        seen_there: &[RedisClusterNode],
    ) -> Result<Vec<u16>, ReconcileError> {
        // If the destination already owns a slot, the source has none of its keys left. An earlier migration was interrupted before
        // its last step, so only finish that.
        let (given, ours): (Vec<u16>, Vec<u16>) =
            slots.iter().partition(|slot| there.has_slot(**slot));
        self.from
            .set_slots(&given, SetSlotState::Node(self.to_id))
            .await?;
        // Tell the destination who owns the slots for which it knows no owner; it accepts no keys for those. That happens to a slot
        // that it is importing, when the source primary becomes a replica.
        let is_orphan = |slot: &u16| !seen_there.iter().any(|node| node.has_slot(*slot));
        let orphans: Vec<u16> = ours.iter().copied().filter(is_orphan).collect();
        let here = SetSlotState::Node(self.from_id);
        self.to.client.set_slots(&orphans, here).await?;
        Ok(ours)
    }

    async fn space(
        &self,
        own: &RedisClusterNode,
        cache: &Cache,
        free: u64,
    ) -> Result<MigrationMemoryBudget, ReconcileError> {
        let ours = self.from.memory().await?;
        let slots = own
            .slots
            .iter()
            .map(|&(first, last)| SlotRange { first, last });
        let slots = Vec::from_iter(slots);
        let mut shards = cache.topology.shards.values();
        let taker = shards.find(|shard| shard.member_at(self.to.address).is_some());
        let wanted = taker
            .and_then(|shard| shard.slots_wanted.clone())
            .unwrap_or_default();
        let all = slots_of(&slots).len();
        let going = all - slots_of(&without(&slots, wanted)).len();
        Ok(MigrationMemoryBudget {
            free: decide_space(ours.data, (going, all), free),
            open: own.migrating.iter().map(|(slot, _)| *slot).collect(),
        })
    }

    /// Reassigns the empty slots in one batch, since engines write a file for each command. A slot that got keys meanwhile waits
    /// for the next step.
    async fn assign_empty_slots(&self, slots: &[u16]) -> Result<(), ReconcileError> {
        self.open(slots).await?;
        let polled = Instant::now();
        let (empty, _) = self.inspect(slots).await?;
        self.assign_slots(&empty, polled).await
    }

    /// Migrates a slot's keys, and assigns the slot to the target engine.
    async fn migrate_slot(&self, slot: u16) -> Result<(), ReconcileError> {
        self.open(&[slot]).await?;
        loop {
            let polled = Instant::now();
            let keys = self.from.keys_in_slots(&[slot], KEYS_MAX).await?.concat();
            if keys.is_empty() {
                return self.assign_slots(&[slot], polled).await;
            }
            self.from
                .migrate(&keys, self.to.address, self.password)
                .await?;
        }
    }

    /// Splits the slots into those that are empty on the local engine, and those with keys.
    async fn inspect(&self, slots: &[u16]) -> Result<(Vec<u16>, Vec<u16>), ReconcileError> {
        let keys = self.from.keys_in_slots(slots, 1).await?;
        let polled = slots.iter().zip(keys);
        let (empty, keyed): (Vec<_>, Vec<_>) = polled.partition(|(_, keys)| keys.is_empty());
        let numbers = |slots: Vec<(&u16, _)>| slots.into_iter().map(|(slot, _)| *slot).collect();
        Ok((numbers(empty), numbers(keyed)))
    }

    /// Marks the slots as migrating, so that no new key can be created here.
    async fn open(&self, slots: &[u16]) -> Result<(), ReconcileError> {
        let importing = SetSlotState::Importing(self.from_id);
        let migrating = SetSlotState::Migrating(self.to_id);
        self.to.client.set_slots(slots, importing).await?;
        Ok(self.from.set_slots(slots, migrating).await?)
    }

    /// Assigns the migrating slots to the destination server. `polled` is when they were found to be empty.
    async fn assign_slots(&self, slots: &[u16], polled: Instant) -> Result<(), ReconcileError> {
        if polled.elapsed() > POLL_AGE_MAX {
            return Err(ReconcileError::Host(format!(
                "checking {} slots took too long: the result may be stale",
                slots.len()
            )));
        }
        let to_other = SetSlotState::Node(self.to_id);
        self.to.client.set_slots(slots, to_other).await?;
        Ok(self.from.set_slots(slots, to_other).await?)
    }
}
