//! The parts that a Multi-AZ DB cluster has beyond a Multi-AZ DB instance.
//!
//! Such a cluster stands in the catalog as an [`Instance`](crate::model::Instance) with a second standby, so that what holds for
//! instances holds for it: failover, backups, storage, upgrades. Its id there, and those of its snapshots, have a prefix that no
//! user's name can have: DB clusters and DB instances have separate namespaces.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use quorate_base::{NodeId, ZoneName};
use quorate_control::EndpointAddress;

/// The id prefix of Multi-AZ DB clusters. It cannot collide with users' names, which are stored in lower case.
const MARK: &str = "Cluster:";

/// The extra state of a Multi-AZ DB cluster, whose two standbys serve reads and whose three members are named DB instances.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MultiAzClusterState {
    /// Where the reader endpoint is.
    pub reader: EndpointAddress,
    /// Its DB instances, by the zones that they stay in.
    pub instances: BTreeMap<ZoneName, MultiAzClusterInstance>,
    /// The zone of the DB instance that a user named as the new writer, while that requested failover is pending.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_writer: Option<ZoneName>,
    /// The zone of the reader that a user ordered to restart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restart: Option<ZoneName>,
    /// The readers' nodes whose sessions have ended. No endpoint leads there, whatever state they last recorded.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub silent: BTreeSet<NodeId>,
}

/// One DB instance of a Multi-AZ DB cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MultiAzClusterInstance {
    /// `DBInstanceIdentifier`.
    pub id: String,
    /// `DbiResourceId`.
    pub resource_id: String,
    /// Where its own endpoint is.
    pub endpoint: EndpointAddress,
}

impl MultiAzClusterState {
    /// The Multi-AZ DB cluster's DB instance that runs on this node.
    #[must_use]
    pub fn instance_on(&self, node: &NodeId) -> Option<&MultiAzClusterInstance> {
        self.instances.get(&node.zone())
    }

    /// The zone of the DB instance with this identifier.
    #[must_use]
    pub fn zone_of(&self, instance: &str) -> Option<&ZoneName> {
        let mut instances = self.instances.iter();
        let found = instances.find(|(_, its)| its.id == instance);
        found.map(|(zone, _)| zone)
    }
}

/// The id, in the tables of instances, of the Multi-AZ DB cluster with this identifier, or of a snapshot of one.
#[must_use]
pub fn id_of_cluster(name: &str) -> String {
    format!("{MARK}{name}")
}

/// The identifier of a Multi-AZ DB cluster or its snapshot, given its id in the instance or snapshot table. None if the id is a
/// plain instance's.
#[must_use]
pub fn cluster_named(id: &str) -> Option<&str> {
    id.strip_prefix(MARK)
}

/// The user-visible name for an id in the tables of instances.
#[must_use]
pub fn reported_name(id: &str) -> &str {
    cluster_named(id).unwrap_or(id)
}

/// Rewords a message about a DB instance so that it refers to a Multi-AZ DB cluster.
#[must_use]
pub fn reword_for_cluster(sentence: &str) -> String {
    sentence
        .replace(MARK, "")
        .replace("Multi-AZ instance", "Multi-AZ DB cluster")
        .replace("DB instance", "DB cluster")
        .replace("Database instance", "DB cluster")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cluster_has_a_name_that_no_instance_can_have() {
        let id = id_of_cluster("books");
        assert_ne!(
            id,
            id.to_lowercase(),
            "identifiers of users are in lower case"
        );
        assert_eq!(cluster_named(&id), Some("books"));
        assert_eq!(
            (reported_name(&id), reported_name("books")),
            ("books", "books")
        );
        assert_eq!(cluster_named("books"), None);
        let sentence = format!("DB instance {id} is not available");
        assert_eq!(
            reword_for_cluster(&sentence),
            "DB cluster books is not available"
        );
    }
}
