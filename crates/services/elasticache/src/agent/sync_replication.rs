//! Synchronous replication of a durable cache: tells the front proxy which replicas a reply must wait for. A primary also records
//! its in-sync replicas in the catalog.
//!
//! Invariant: the primary waits for every replica that the record names, or may come to name by a write that is under way.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::timeout;

use quorate_base::{Epoch, UnixMillis};
use quorate_cache_front::EngineReplicationRole;
use quorate_control::{StoredRecord, Txn, retry};
use quorate_engines::redis::RedisServerInfo;

use crate::agent::engine::RunningEngine;
use crate::agent::member_state::LocalMember;
use crate::agent::reconcile_loop::ReconcileError;
use crate::decide::in_sync_replicas::{protection_event, responsive};
use crate::events;
use crate::model::{Cache, Durability, MemberNumber, Shard};
use crate::offerings::ConfigDirective;

/// How long a replica may delay the primary's writes while it is being added to the in-sync replicas.
const JOIN_MAX: Duration = Duration::from_secs(1);

type InSyncReplicaSet = BTreeSet<MemberNumber>;

/// A durable cache member's synchronous replication state, kept while its engine runs.
#[derive(Default)]
pub(crate) struct MemberSyncReplicationTracker {
    /// On a primary: the epoch and the in-sync replicas that it last wrote to the catalog.
    recorded: Option<(Epoch, InSyncReplicaSet)>,
    /// The primary's count of full resyncs when its replicas' append-only files were last checked for completeness.
    full_copies: u64,
    /// On a replica: the epoch and the primary's address that were last given to its front proxy.
    follows: Option<(Epoch, SocketAddr)>,
}

impl MemberSyncReplicationTracker {
    /// Resets the synchronous replication state, because a newly started proxy (front) has none of it.
    pub(crate) fn reset_sync_state(&mut self) {
        *self = MemberSyncReplicationTracker::default();
    }
}

impl RunningEngine {
    fn set_front_duty(&self, duty: EngineReplicationRole) {
        if let Some(open) = &self.front {
            open.front.set_duty(duty);
        }
    }

    fn wait_for(&self, shard: &Shard, replicas: &InSyncReplicaSet) {
        let members = replicas
            .iter()
            .filter_map(|number| shard.members.get(number));
        self.set_front_duty(EngineReplicationRole::Lead {
            epoch: shard.epoch.0,
            replicas: members.filter_map(|member| member.address).collect(),
            full_copies: self.sync.full_copies,
        });
    }

    /// With asynchronous durability, makes the primary refuse writes once an in-sync replica has been silent for
    /// `min-replicas-max-lag`.
    pub(crate) fn bound_loss(&self, directives: &mut [ConfigDirective]) {
        let recorded = self.sync.recorded.as_ref();
        let in_sync = recorded.filter(|_| self.durable == Some(Durability::Async));
        let needed = directives
            .iter_mut()
            .find(|d| d.name == "min-replicas-to-write");
        if let (Some((_, replicas)), Some(needed)) = (in_sync, needed) {
            needed.value = needed
                .value
                .parse()
                .unwrap_or(0)
                .max(replicas.len())
                .to_string();
        }
    }
}

impl LocalMember {
    /// Runs one reconcile pass of a durable engine's synchronous replication.
    pub(crate) async fn keep_in_sync(
        &mut self,
        cache: &StoredRecord<Cache>,
        shard: &Shard,
    ) -> Result<(), ReconcileError> {
        let Some(engine) = self
            .engine
            .as_mut()
            .filter(|engine| engine.durable.is_some())
        else {
            return Ok(());
        };
        let Some(info) = engine.info.clone() else {
            return Ok(());
        };
        if shard.primary == Some(self.id.member) {
            engine.sync.follows = None;
            return match info.replica {
                None => self.reconcile_in_sync_replicas(cache, shard, &info).await,
                Some(_) => Ok(()),
            };
        }
        engine.sync.recorded = None;
        let primary = shard.primary_member().and_then(|member| member.address);
        if let Some(primary) = primary.filter(|at| engine.sync.follows != Some((shard.epoch, *at)))
        {
            let client = Arc::new(self.host.peer_client(&cache.record, primary)?);
            engine.set_front_duty(EngineReplicationRole::Follow {
                epoch: shard.epoch.0,
                primary,
                confirm: Arc::new(move || {
                    let client = client.clone();
                    Box::pin(async move { client.is_primary().await.is_ok_and(|leads| leads) })
                }),
            });
            engine.sync.follows = Some((shard.epoch, primary));
        }
        Ok(())
    }

    async fn reconcile_in_sync_replicas(
        &mut self,
        cache: &StoredRecord<Cache>,
        shard: &Shard,
        info: &RedisServerInfo,
    ) -> Result<(), ReconcileError> {
        let Some(notes) = self.engine.as_ref().map(|engine| &engine.sync) else {
            return Ok(());
        };
        let recorded = notes
            .recorded
            .clone()
            .filter(|(epoch, _)| *epoch == shard.epoch);
        let recorded = recorded.map(|(_, replicas)| replicas);
        // After a full resync, a replica's append-only file lags behind its memory for a while.
        let is_checked = notes.full_copies == info.full_copies;
        let trusted = recorded.clone().filter(|_| is_checked).unwrap_or_default();
        let heard = responsive(shard, &info.followers);
        let fit = self
            .with_whole_logs(&cache.record, shard, heard, &trusted)
            .await?;
        if is_checked && recorded.as_ref() == Some(&fit) {
            return Ok(());
        }
        // Remove lagging replicas from the catalog's in-sync set before adding new ones. This conditional write also makes any
        // earlier one fail that is still in flight from before this agent restarted.
        let kept = &fit & recorded.as_ref().unwrap_or(&shard.in_sync.replicas);
        if recorded.as_ref() != Some(&kept) && !self.record_in_sync(cache, shard, &kept).await? {
            return Ok(());
        }
        let Some(engine) = &mut self.engine else {
            return Ok(());
        };
        engine.sync.full_copies = info.full_copies;
        engine.wait_for(shard, &fit);
        let has_caught_up = match &engine.front {
            Some(open) if fit != kept => timeout(JOIN_MAX, open.front.confirm()).await == Ok(true),
            _ => true,
        };
        if !has_caught_up {
            engine.wait_for(shard, &kept);
        } else if fit != kept {
            self.record_in_sync(cache, shard, &fit).await?;
        }
        Ok(())
    }

    /// Filters `replicas` down to those with a complete append-only file and a live replication link. Those in `trusted` pass
    /// without being queried.
    async fn with_whole_logs(
        &self,
        cache: &Cache,
        shard: &Shard,
        replicas: InSyncReplicaSet,
        trusted: &InSyncReplicaSet,
    ) -> Result<InSyncReplicaSet, ReconcileError> {
        let mut requested = Vec::new();
        for number in &replicas - trusted {
            if let Some(at) = shard.members[&number].address {
                let client = self.host.peer_client(cache, at)?;
                requested.push(async move {
                    let info = timeout(JOIN_MAX, client.info()).await.ok()?.ok()?;
                    (info.is_logging && info.replica?.linked).then_some(number)
                });
            }
        }
        let whole = join_all(requested).await.into_iter().flatten();
        Ok(whole.chain(&replicas & trusted).collect())
    }

    /// Records the in-sync replicas in the catalog. False if this member is no longer the primary, or is about to be replaced.
    async fn record_in_sync(
        &mut self,
        cache: &StoredRecord<Cache>,
        shard: &Shard,
        replicas: &InSyncReplicaSet,
    ) -> Result<bool, ReconcileError> {
        // Clear the cached in-sync set first. Unless the catalog write below is known to succeed, the next poll then repeats it.
        if let Some(engine) = &mut self.engine {
            engine.sync.recorded = None;
        }
        let catalog = &self.host.catalog;
        let id = &self.id;
        let is_written = retry(|| async {
            let Some(read) = catalog.read::<Cache>(&cache.id).await? else {
                return Ok(false);
            };
            let mut record = read.record.clone();
            let newest = record.topology.shards.get_mut(&id.shard);
            let is_same = |newest: &&mut Shard| {
                let at =
                    |shard: &Shard, number| shard.members.get(number).map(|m| (m.address, m.state));
                let unchanged = replicas
                    .iter()
                    .all(|number| at(newest, number) == at(shard, number));
                read.record.resource_id == id.resource_id
                    && newest.epoch == shard.epoch
                    && unchanged
            };
            let Some(newest) = newest.filter(is_same) else {
                return Ok(false);
            };
            let was_protected = newest.is_protected();
            if !newest.set_in_sync_replicas(replicas) {
                return Ok(false);
            }
            let event = protection_event(
                &format!("{:04}", id.shard.0),
                was_protected,
                newest.is_protected(),
            );
            let mut txn = Txn::new().replace(&read, &record);
            if let Some(message) = event {
                txn = events::add_event(txn, UnixMillis::now(), &read.id, &record, &message);
            }
            catalog.commit(txn).await.map(|_| true)
        })
        .await?;
        if let Some(engine) = self.engine.as_mut().filter(|_| is_written) {
            engine.sync.recorded = Some((shard.epoch, replicas.clone()));
        }
        Ok(is_written)
    }
}
