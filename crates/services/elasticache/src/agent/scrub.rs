//! Scrubs the files of this node's members, and answers the operator's questions about them: `quorate copies` and `quorate scrub`.
//!
//! A running engine has its data in memory, and mends damaged files by writing them anew.

use std::sync::Arc;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use quorate_base::UnixMillis;
use quorate_control::StoredRecord;
use quorate_engines::redis::{AGENT_ACCOUNT, RedisClient, RedisPaths};
use quorate_engines::{EngineError, blocking};
use quorate_region::transport::{AuthenticatedRpcCaller, RpcRouter};

use crate::agent::assignment::MemberId;
use crate::agent::data_file_check::damage_in;
use crate::agent::dependencies::SharedAgentContext;
use crate::agent::reconcile_loop::ReconcileError;
use crate::events;
use crate::model::{Cache, MemberNumber, ShardNumber};

/// The RPC method. It takes a cache's resource id and whether to scrub first, and returns a [`MemberCopyScrubStatus`] for each member here.
pub const COPY_METHOD: &str = "cache.copies";

/// Nodes that restart more often than the scrub interval must still scrub.
const FIRST_SCRUB_AFTER: Duration = Duration::from_secs(600);
/// Longer than a record takes to follow files that the engine has just replaced.
const CONFIRM_AFTER: Duration = Duration::from_secs(6);

/// The last scrub of a member since its node started.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct LastMemberScrub {
    /// When it began.
    pub began_at: UnixMillis,
    /// Its finding.
    pub damage: Option<String>,
}

/// The state of one member's copy.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct MemberCopyScrubStatus {
    /// Its shard.
    pub shard: ShardNumber,
    /// Its number there.
    pub member: MemberNumber,
    /// Its position in the replication stream; none if no engine answers.
    pub offset: Option<u64>,
    /// Whether its engine answers as a primary.
    pub leads: bool,
    /// Its last scrub.
    pub scrub: Option<LastMemberScrub>,
}

pub(super) fn route(host: &Arc<SharedAgentContext>, router: &mut RpcRouter) {
    let host = host.clone();
    router.on(
        COPY_METHOD,
        move |_: AuthenticatedRpcCaller, (id, scrubs): (String, bool)| {
            let host = host.clone();
            async move {
                host.describe_copies(&id, scrubs)
                    .await
                    .map_err(|error| error.to_string())
            }
        },
    );
}

impl SharedAgentContext {
    async fn describe_copies(
        &self,
        resource_id: &str,
        scrubs: bool,
    ) -> Result<Vec<MemberCopyScrubStatus>, ReconcileError> {
        let mut copies = Vec::new();
        for id in self
            .placed()?
            .into_iter()
            .filter(|it| it.resource_id == resource_id)
        {
            let Some(cache) = self.cache_of(&id)? else {
                continue;
            };
            if scrubs {
                self.scrub(&id, &cache).await?;
            }
            let info = self
                .client_of(&id, &cache.record)?
                .info()
                .await
                .ok()
                .filter(|it| !it.loading);
            copies.push(MemberCopyScrubStatus {
                shard: id.shard,
                member: id.member,
                offset: info.as_ref().map(|it| it.offset),
                leads: info.is_some_and(|it| it.replica.is_none()),
                scrub: self.scrubs.borrow().get(&id).cloned(),
            });
        }
        Ok(copies)
    }

    pub(super) fn paths_of(&self, id: &MemberId) -> Result<RedisPaths, EngineError> {
        RedisPaths::new(&self.config.folder.join(id.folder()), &self.account)
    }

    pub(super) fn client_of(
        &self,
        id: &MemberId,
        cache: &Cache,
    ) -> Result<RedisClient, EngineError> {
        RedisClient::new(
            self.paths_of(id)?.socket(),
            AGENT_ACCOUNT,
            &cache.inner_password,
        )
    }

    async fn verify_files(&self, id: &MemberId) -> Result<Option<String>, EngineError> {
        let paths = self.paths_of(id)?;
        blocking(move || Ok(damage_in(&paths)))
            .await
            .map_err(EngineError::io("verify the data files"))
    }

    /// Withdraws a scrub's finding once the files have been written anew.
    async fn keep_confirming(&self) {
        let damaged = || {
            let all = self.scrubs.borrow();
            Vec::from_iter(
                all.iter()
                    .filter(|(_, it)| it.damage.is_some())
                    .map(|(id, _)| id.clone()),
            )
        };
        let (mut changes, mut pause) = (self.scrubs.subscribe(), CONFIRM_AFTER);
        while !damaged().is_empty() || changes.changed().await.is_ok() {
            tokio::time::sleep(pause).await;
            let (began, began_at) = (Instant::now(), UnixMillis::now());
            for id in damaged() {
                let starts = !self.unstartable.borrow().contains_key(&id);
                if starts && matches!(self.verify_files(&id).await, Ok(None)) {
                    self.scrubs.send_modify(|all| {
                        drop(all.insert(
                            id,
                            LastMemberScrub {
                                began_at,
                                damage: None,
                            },
                        ))
                    });
                }
            }
            pause = CONFIRM_AFTER.max(began.elapsed() * 10);
        }
    }

    async fn scrub(
        &self,
        id: &MemberId,
        cache: &StoredRecord<Cache>,
    ) -> Result<(), ReconcileError> {
        let (began_at, mut damage) = (UnixMillis::now(), self.verify_files(id).await?);
        if damage.is_some() {
            tokio::time::sleep(CONFIRM_AFTER).await;
            damage = self.verify_files(id).await?;
        }
        let client = self.client_of(id, &cache.record)?;
        if let Some(why) = &damage
            && client.info().await.is_ok()
        {
            let name = events::member_name(&cache.id, &cache.record, id.shard, id.member);
            self.record_event(
                cache,
                &format!("The files of {name} are damaged, and are written anew: {why}"),
            )
            .await?;
            match cache.record.settings.durable() {
                Some(_) => client.rewrite_log().await?,
                None => client.background_save().await?,
            }
        }
        let failure = self
            .unstartable
            .borrow()
            .get(id)
            .map(|why| format!("its engine does not start: {why}"));
        let damage = damage.or(failure);
        self.scrubs
            .send_modify(|all| drop(all.insert(id.clone(), LastMemberScrub { began_at, damage })));
        Ok(())
    }

    /// Scrubs all members regularly, one at a time, until the future is dropped.
    pub(super) async fn keep_scrubbing(&self) {
        tokio::join!(self.scrub_regularly(), self.keep_confirming());
    }

    async fn scrub_regularly(&self) {
        let every = self.config.scrub_every;
        if every.is_zero() {
            return std::future::pending().await;
        }
        tokio::time::sleep(every.min(FIRST_SCRUB_AFTER)).await;
        loop {
            // The members' own polls report a catalog that cannot be read.
            let placed = self.placed().unwrap_or_default();
            self.scrubs
                .send_modify(|all| all.retain(|id, _| placed.contains(id)));
            for id in placed {
                let scrub = async {
                    match self.cache_of(&id)? {
                        Some(cache) => self.scrub(&id, &cache).await,
                        None => Ok(()),
                    }
                };
                if let Err(error) = scrub.await {
                    tracing::warn!(member = %id.folder(), %error, "a copy was not scrubbed");
                }
            }
            tokio::time::sleep(every).await;
        }
    }
}
