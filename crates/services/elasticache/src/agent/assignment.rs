//! Reads a cache node's assignment from the catalog, and updates the cache's record.

use quorate_control::{CatalogError, StoredRecord, Txn, retry};

use crate::agent::dependencies::SharedAgentContext;
use crate::events;
use crate::model::{Cache, MemberNumber, Shard, ShardMember, ShardNumber};

/// Identifies one cache node: its cache, its shard and its number in the shard.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct MemberId {
    pub(crate) resource_id: String,
    pub(crate) shard: ShardNumber,
    pub(crate) member: MemberNumber,
}

/// The name of a member's folder among those of its node's agent.
#[must_use]
pub fn member_folder(resource_id: &str, shard: ShardNumber, member: MemberNumber) -> String {
    format!("{resource_id}-{:04}-{:03}", shard.0, member.0)
}

impl MemberId {
    /// The name of the cache node's data folder.
    pub(crate) fn folder(&self) -> String {
        member_folder(&self.resource_id, self.shard, self.member)
    }

    /// Parses a member's id from its folder's name.
    pub(crate) fn of_folder(name: &str) -> Option<MemberId> {
        let mut parts = name.rsplitn(3, '-');
        let member = MemberNumber(parts.next()?.parse().ok()?);
        let shard = ShardNumber(parts.next()?.parse().ok()?);
        let resource_id = parts.next()?.to_owned();
        Some(MemberId {
            resource_id,
            shard,
            member,
        })
    }

    pub(crate) fn in_cache<'a>(&self, cache: &'a Cache) -> Option<(&'a Shard, &'a ShardMember)> {
        let shard = cache.topology.shards.get(&self.shard)?;
        Some((shard, shard.members.get(&self.member)?))
    }

    pub(crate) fn in_cache_mut<'a>(&self, cache: &'a mut Cache) -> Option<&'a mut ShardMember> {
        let shard = cache.topology.shards.get_mut(&self.shard)?;
        shard.members.get_mut(&self.member)
    }
}

impl SharedAgentContext {
    /// Lists the cache nodes that the catalog assigns to this Quorate node.
    pub(crate) fn placed(&self) -> Result<Vec<MemberId>, CatalogError> {
        let mut placed = Vec::new();
        for cache in self.catalog.view().table::<Cache>()?.iter() {
            for (shard, its) in &cache.record.topology.shards {
                for (member, record) in &its.members {
                    if record.node.as_ref() == Some(&self.config.node) {
                        placed.push(MemberId {
                            resource_id: cache.record.resource_id.clone(),
                            shard: *shard,
                            member: *member,
                        });
                    }
                }
            }
        }
        Ok(placed)
    }

    /// The record of a cache node's cache, from the local catalog view. None unless the node is assigned to this host.
    pub(crate) fn cache_of(
        &self,
        id: &MemberId,
    ) -> Result<Option<StoredRecord<Cache>>, CatalogError> {
        Ok(self
            .catalog
            .view()
            .lookup(&id.resource_id, |cache| self.has(cache, id))?
            .pop())
    }

    /// Whether the cache's record assigns this cache node to this host.
    pub(crate) fn has(&self, cache: &Cache, id: &MemberId) -> bool {
        let member = id.in_cache(cache).map(|(_, member)| member);
        cache.resource_id == id.resource_id
            && member.is_some_and(|member| member.node.as_ref() == Some(&self.config.node))
    }

    /// Changes a cache's record, with an event if anything changed. Rereads and retries on a write conflict. Does nothing if the
    /// cache is gone.
    pub(crate) async fn change(
        &self,
        cache: &StoredRecord<Cache>,
        event: Option<&str>,
        change: impl Fn(&mut Cache),
    ) -> Result<(), CatalogError> {
        retry(|| async {
            let read = self.catalog.read::<Cache>(&cache.id).await?;
            let same = |r: &StoredRecord<Cache>| r.record.resource_id == cache.record.resource_id;
            let Some(read) = read.filter(same) else {
                return Ok(());
            };
            let mut record = read.record.clone();
            change(&mut record);
            if record == read.record {
                return Ok(());
            }
            let mut txn = Txn::new().replace(&read, &record);
            let membership = events::membership_changes(&read.id, &read.record, &record);
            for message in membership.iter().map(String::as_str).chain(event) {
                let now = quorate_base::UnixMillis::now();
                txn = events::add_event(txn, now, &read.id, &record, message);
            }
            self.catalog.commit(txn).await.map(|_| ())
        })
        .await
    }
}
