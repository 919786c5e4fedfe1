//! Derives the status of an ElastiCache user or user group from whether the cache servers have loaded its last change.

use quorate_base::Revision;

use crate::api::shared_cache_logic::CacheInventory;
use crate::model::{ClientAuth, UserStatus};

/// The status of a user or user group written at `revision`: modifying until the engines that use these groups have loaded it.
pub(super) fn status_at(
    caches: &CacheInventory,
    groups: &[&str],
    revision: Revision,
) -> UserStatus {
    let uses = |auth: &ClientAuth| matches!(auth, ClientAuth::Users(own) if own.iter().any(|group| groups.contains(&group.as_str())));
    let caches = caches
        .all()
        .filter(|cache| uses(&cache.record.settings.auth));
    let shards = caches.flat_map(|cache| cache.record.topology.shards.values());
    let mut members = shards.flat_map(|shard| shard.members.values());
    if members.any(|member| member.parameters.users.is_some_and(|has| has < revision)) {
        UserStatus::Modifying
    } else {
        UserStatus::Active
    }
}

/// The status that a user or user group has in the response to a change, which no cache server has loaded yet.
pub(super) fn status_after_change(caches: &CacheInventory, groups: &[&str]) -> UserStatus {
    status_at(caches, groups, Revision(u64::MAX))
}
