//! Applies a cache's parameters and user accounts to a running cache server, and records in the catalog which are in effect.

use std::collections::BTreeMap;

use quorate_control::StoredRecord;

use crate::agent::assignment::MemberId;
use crate::agent::desired_config;
use crate::agent::engine::{CacheServerProcess, RunningEngine};
use crate::agent::member_state::LocalMember;
use crate::agent::reconcile_loop::ReconcileError;
use crate::decide::memory_fit::is_within_limit;
use crate::events;
use crate::model::{
    AppliedParameterStatus, Cache, QueuedCacheOperation, ShardMember as MemberRecord,
    settings_digest,
};
use crate::offerings::ConfigDirective;

impl LocalMember {
    /// Applies the cache's current parameters and user accounts to its server. Returns a message about those that the server
    /// refuses.
    pub(super) async fn apply(
        &mut self,
        stored: &StoredRecord<Cache>,
        record: &MemberRecord,
    ) -> Result<Option<String>, ReconcileError> {
        let view = self.host.catalog.view();
        let cache = &stored.record;
        let Some(engine) = &mut self.engine else {
            return Ok(None);
        };
        let set = desired_config::group_settings(view, cache)?;
        let mut directives = desired_config::directives(cache, &set);
        engine.bound_loss(&mut directives);
        let at_start = |all: &[ConfigDirective]| {
            Vec::from_iter(all.iter().filter(|directive| !directive.live).cloned())
        };
        let pending_reboot = at_start(&directives) != at_start(&engine.started_with);
        let refused_before = engine.refused.clone();
        if awaits_restart(cache, &self.id, record, engine.started) {
            // The record may name the next version already, whose parameters this engine would refuse.
            directives.retain(|new| engine.directives.iter().any(|known| known.name == new.name));
        }
        let eviction = engine.eviction_by(&directives);
        engine.apply_directives(directives).await;
        let mut accounts_refused = None;
        // Read the revision of the cache's users before the users themselves. The accounts sent to the server are then at least as
        // new as that revision.
        let users = desired_config::users_revision(view, cache)?;
        if let CacheServerProcess::Redis(redis) = &engine.server {
            let accounts = desired_config::accounts(view, cache)?;
            if engine.accounts.as_ref() != Some(&accounts) {
                match redis.set_accounts(&accounts).await {
                    Ok(()) => engine.accounts = Some(accounts),
                    Err(e) => accounts_refused = Some(format!("the accounts are refused: {e}")),
                }
            }
        }
        let refused = engine.refused.clone();
        let front = engine.front.as_ref().map(|open| open.terms.transit);
        if let Some(message) = eviction {
            self.host.record_event(stored, &message).await?;
        }
        if refused != refused_before {
            self.report_refused(stored).await?;
        }
        let applied = AppliedParameterStatus {
            digest: settings_digest(&set),
            pending_reboot,
            front,
            generation: cache.settings.serverless.as_ref().map(|it| it.generation),
            has_failed: !set.is_empty() && (!refused.is_empty() || accounts_refused.is_some()),
            without_effect: desired_config::without_effect(cache, &set),
            users: if accounts_refused.is_some() {
                record.parameters.users
            } else {
                users
            },
        };
        if applied != record.parameters {
            self.note_parameters(stored, &record.parameters.without_effect, &applied)
                .await?;
        }
        let without = refused
            .iter()
            .map(|(what, why)| format!("it runs without {what}: {why}"));
        Ok(accounts_refused.or_else(|| without.reduce(|all, next| format!("{all}; {next}"))))
    }

    /// Records the applied parameters, and emits an event for each ineffective one that is not already in `reported`.
    async fn note_parameters(
        &self,
        stored: &StoredRecord<Cache>,
        reported: &BTreeMap<String, String>,
        applied: &AppliedParameterStatus,
    ) -> Result<(), ReconcileError> {
        let member = events::member_name(&stored.id, &stored.record, self.id.shard, self.id.member);
        let new = applied
            .without_effect
            .iter()
            .filter(|(name, _)| !reported.contains_key(*name));
        let new = new.map(|(name, why)| {
            format!("The parameter {name} is recorded, but has no effect on {member}: {why}")
        });
        let message = new.reduce(|all, next| format!("{all}. {next}"));
        let change = |cache: &mut Cache| {
            if let Some(member) = self.id.in_cache_mut(cache) {
                member.parameters = applied.clone();
            }
        };
        Ok(self.host.change(stored, message.as_deref(), change).await?)
    }
}

fn awaits_restart(cache: &Cache, id: &MemberId, record: &MemberRecord, started: u32) -> bool {
    let is_own = |order: &QueuedCacheOperation| matches!(order, QueuedCacheOperation::Reboot(shard, members) if *shard == id.shard && members.contains(&id.member));
    record.restarts != started || cache.orders.iter().any(is_own)
}

impl RunningEngine {
    /// The event for a new memory limit that a primary's keys exceed. Reserving memory is how users shrink a cache that evicts by
    /// design, so it is not refused.
    fn eviction_by(&self, directives: &[ConfigDirective]) -> Option<String> {
        let limit = directives.iter().find(|it| it.name == "maxmemory")?;
        let is_new = self.role.is_none() && !self.directives.contains(limit);
        let (used, limit) = (self.info.as_ref()?.memory_bytes, limit.value.parse().ok()?);
        (is_new && !is_within_limit(used, limit)).then(|| {
            format!(
                "The parameters leave {} MiB for keys that take {} MiB: the engine evicts keys or refuses writes, as maxmemory-policy says",
                limit >> 20,
                used >> 20
            )
        })
    }

    /// Applies to a running Redis server the configuration directives that have changed and need no restart.
    async fn apply_directives(&mut self, directives: Vec<ConfigDirective>) {
        let CacheServerProcess::Redis(redis) = &self.server else {
            return;
        };
        for directive in directives
            .iter()
            .filter(|directive| directive.live && !self.directives.contains(directive))
        {
            let what = format!("parameter {}", directive.name);
            match redis.set_config(&directive.name, &directive.value).await {
                Ok(()) => self.refused.remove(&what),
                Err(e) => self.refused.insert(what, e.to_string()),
            };
            if directive.name == "acl-pubsub-default" {
                // `acl-pubsub-default` affects ACL users only when they are loaded, so force a reload.
                self.accounts = None;
            }
        }
        self.directives = directives;
    }
}
