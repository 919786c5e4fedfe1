//! Finding caches and members by the names that the API shows.

use quorate_control::StoredRecord;

use crate::api::{ElastiCacheError, ErrorResourceKind, RequestContext, Result};
use crate::model::{Cache, CacheApiResourceKind, MemberNumber, ShardMember, ShardNumber};

/// A snapshot of all the region's caches.
pub(crate) struct CacheInventory(Vec<StoredRecord<Cache>>);

/// A cache cluster: a member of a replication group, or a standalone cache.
#[derive(Clone, Copy)]
pub(crate) struct CacheClusterRef<'c> {
    pub(crate) stored: &'c StoredRecord<Cache>,
    /// The shard and member numbers; none for a cluster that is not in a replication group.
    pub(crate) member: Option<(ShardNumber, MemberNumber)>,
}

impl CacheInventory {
    pub(crate) async fn read(context: &RequestContext<'_>) -> Result<CacheInventory> {
        Ok(CacheInventory(context.list().await?))
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &StoredRecord<Cache>> {
        self.0.iter()
    }

    /// The first cache that matches the predicate.
    pub(crate) fn find(&self, fits: impl Fn(&Cache) -> bool) -> Option<&StoredRecord<Cache>> {
        self.0.iter().find(|cache| fits(&cache.record))
    }

    /// The region's replication groups, without serverless caches.
    pub(crate) fn groups(&self) -> impl Iterator<Item = &StoredRecord<Cache>> {
        let is_group = |cache: &&StoredRecord<Cache>| {
            cache.record.kind == CacheApiResourceKind::ReplicationGroup
                && !cache.record.settings.is_serverless()
        };
        self.0.iter().filter(is_group)
    }

    /// The replication group with this identifier.
    pub(crate) fn group(&self, name: &str) -> Result<&StoredRecord<Cache>> {
        let mut groups = self.groups();
        let found = groups.find(|group| group.id.eq_ignore_ascii_case(name));
        found.ok_or_else(|| {
            ElastiCacheError::NotFound(ErrorResourceKind::ReplicationGroup, name.to_owned())
        })
    }

    /// The serverless cache with this name.
    pub(crate) fn serverless(&self, name: &str) -> Result<&StoredRecord<Cache>> {
        let found = self.all().find(|cache| {
            cache.record.settings.is_serverless() && cache.id.eq_ignore_ascii_case(name)
        });
        found.ok_or_else(|| {
            ElastiCacheError::NotFound(ErrorResourceKind::ServerlessCache, name.to_owned())
        })
    }

    /// The region's cache clusters, each with its identifier.
    pub(crate) fn clusters(&self) -> impl Iterator<Item = (String, CacheClusterRef<'_>)> {
        self.0.iter().flat_map(clusters_of)
    }

    /// The cache cluster with this identifier.
    pub(crate) fn cluster(&self, name: &str) -> Result<CacheClusterRef<'_>> {
        let mut clusters = self.clusters();
        let found = clusters.find(|(id, _)| id.eq_ignore_ascii_case(name));
        found.map(|(_, cluster)| cluster).ok_or_else(|| {
            ElastiCacheError::NotFound(ErrorResourceKind::CacheCluster, name.to_owned())
        })
    }

    /// Whether a cache or a cache cluster has this identifier.
    pub(crate) fn is_taken(&self, id: &str) -> bool {
        self.0.iter().any(|cache| cache.id == id) || self.clusters().any(|(taken, _)| taken == id)
    }
}

fn clusters_of(stored: &StoredRecord<Cache>) -> Vec<(String, CacheClusterRef<'_>)> {
    let cache = &stored.record;
    if cache.settings.is_serverless() {
        return Vec::new();
    }
    if cache.kind != CacheApiResourceKind::ReplicationGroup {
        let whole = CacheClusterRef {
            stored,
            member: None,
        };
        return vec![(stored.id.clone(), whole)];
    }
    let mut clusters = Vec::new();
    for (shard_number, shard) in &cache.topology.shards {
        for (number, member) in &shard.members {
            let cluster = CacheClusterRef {
                stored,
                member: Some((*shard_number, *number)),
            };
            let id = member_id(stored, *shard_number, *number, member);
            clusters.push((id, cluster));
        }
    }
    clusters
}

/// The identifier of a group's member as a cache cluster.
pub(crate) fn member_id(
    group: &StoredRecord<Cache>,
    shard: ShardNumber,
    number: MemberNumber,
    member: &ShardMember,
) -> String {
    let shard = group.record.settings.cluster_mode.then_some(shard);
    member.cluster_id_in(&group.id, shard, number)
}
