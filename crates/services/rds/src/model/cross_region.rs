//! The records of cross-region replication of an instance or cluster, in the source's region and in the destination's.

use serde::{Deserialize, Serialize};

use quorate_base::RegionName;
use quorate_control::Record;

use crate::model::Instance;

/// Why a region replicates from an instance in another region.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReplicaOrBackupReplication {
    /// The region replicates from the instance to run a read replica of it.
    Replica,
    /// The region replicates the instance's automated backups, and retains them for this many days.
    Backups(u32),
}

/// The state of cross-region replication's contact with the source's region, as of the last polls.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum SourceRegionContact {
    /// The source's region has not registered this replica or backup replication yet.
    Pending,
    /// The source's region answers the polls.
    Made,
    /// The source's region has not answered for a while, for this reason.
    Lost(String),
    /// Replication has ended. The record is removed once the source's region knows that, or with the replica.
    Ended,
}

/// An instance in another region that this region replicates from. Id in the catalog: the replica's resource id, or for replicated
/// backups the source's.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CrossRegionInstanceSource {
    /// The source's region.
    pub region: RegionName,
    /// The source's identifier in its own region.
    pub name: String,
    /// The source's record, as of the last poll of its region.
    pub source: Instance,
    /// Whether the source is replicated for a read replica or for its backups.
    pub purpose: ReplicaOrBackupReplication,
    /// The outcome of the last polls of the source's region.
    pub contact: SourceRegionContact,
}

impl CrossRegionInstanceSource {
    /// The record updated after a successful poll of the source's region; none if nothing changed.
    #[must_use]
    pub fn after_contact(
        &self,
        name: String,
        source: Instance,
    ) -> Option<CrossRegionInstanceSource> {
        let met = CrossRegionInstanceSource {
            name,
            source,
            contact: SourceRegionContact::Made,
            ..self.clone()
        };
        (met != *self).then_some(met)
    }
}

impl Record for CrossRegionInstanceSource {
    const TABLE: &'static str = "rds/following";
    const VERSION: u32 = 1;
}

/// Records that another region replicates from an instance or cluster in this region. Id in the catalog:
/// [`RemoteFollowerRegistration::id`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoteFollowerRegistration {
    /// The region that replicates from this region's instance or cluster.
    pub region: RegionName,
    /// The resource id of this region's instance or cluster that is replicated.
    pub source: String,
    /// The resource id of the other region's replica; none if only backups are replicated.
    pub replica: Option<String>,
    /// The ARN of the replica, or of the replicated backups.
    pub arn: String,
    /// A replica's engine version.
    pub engine_version: Option<String>,
}

impl RemoteFollowerRegistration {
    /// The catalog id of this record, from the replicating region and the id of that region's own [`CrossRegionInstanceSource`] record.
    #[must_use]
    pub fn id(region: &RegionName, following: &str) -> String {
        format!("{region}:{following}")
    }
}

impl Record for RemoteFollowerRegistration {
    const TABLE: &'static str = "rds/follower";
    const VERSION: u32 = 1;
}
