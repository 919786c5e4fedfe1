//! Describes the resources that remain on a node.

use quorate_base::NodeId;
use quorate_control::{Catalog, CatalogError};
use quorate_dynamodb::model::PartitionRecord;
use quorate_elasticache::model::{Cache, CacheApiResourceKind, Shard};
use quorate_rds::clusters::model::{Cluster, ProtectionGroup, VolumeRecord};
use quorate_rds::model::{DesiredInstanceState, Instance, cluster_named};

/// A short description of each resource that remains on the node, with what it waits for if that takes the operator.
pub(super) async fn left_on(
    catalog: &Catalog,
    node: &NodeId,
    is_down: bool,
) -> Result<Vec<String>, CatalogError> {
    let mut left = Vec::new();
    for stored in catalog.list::<Instance>().await? {
        let instance = &stored.record;
        if instance.topology.members.contains_key(node) {
            let why = match instance.desired {
                DesiredInstanceState::Stopped => {
                    ", which is stopped: start it, so that it can move"
                }
                _ if is_down && instance.topology.members.len() == 1 => {
                    ", whose only copy is on this node, which is down: start the node, or restore the instance to a point in time \
                     and delete it"
                }
                _ => "",
            };
            let what = match cluster_named(&stored.id) {
                Some(cluster) => format!("a DB instance of cluster {cluster}"),
                None => format!("DB instance {}", stored.id),
            };
            left.push(format!("{what}{why}"));
        }
    }
    for stored in catalog.list::<Cluster>().await? {
        for (id, member) in &stored.record.members {
            if member.node.as_ref() == Some(node) {
                left.push(format!("DB instance {id} of cluster {}", stored.id));
            }
        }
    }
    for stored in catalog.list::<Cache>().await? {
        let shards = stored.record.topology.shards.values();
        let here: Vec<&Shard> = shards.filter(|shard| has_member(shard, node)).collect();
        // A shard with a single member has its only copy on this node.
        let alone = |shard: &&Shard| shard.members.len() == 1;
        if here.iter().any(alone) && stored.record.kind != CacheApiResourceKind::Memcached {
            let id = &stored.id;
            left.push(format!(
                "cache {id}, which has no replica: add one, or delete it"
            ));
        } else if !here.is_empty() {
            left.push(format!("cache {}", stored.id));
        }
    }
    let volumes = catalog.list::<VolumeRecord>().await?;
    let groups = volumes.iter().flat_map(|volume| &volume.record.groups);
    let segments = groups.flat_map(ProtectionGroup::segments);
    let segments = segments.filter(|place| place.node == *node).count();
    let partitions = catalog.list::<PartitionRecord>().await?;
    let replicas = partitions.iter().filter(|p| p.record.places(node)).count();
    for (count, what) in [
        (segments, "segments of clusters' volumes"),
        (replicas, "replicas of DynamoDB partitions"),
    ] {
        if count > 0 {
            left.push(format!("{count} {what}"));
        }
    }
    Ok(left)
}

fn has_member(shard: &Shard, node: &NodeId) -> bool {
    let mut members = shard.members.values();
    members.any(|member| member.node.as_ref() == Some(node))
}
