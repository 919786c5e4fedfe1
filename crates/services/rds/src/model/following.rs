//! An instance or a cluster that another region follows, as each of the two regions records it.

use serde::{Deserialize, Serialize};

use quorate_base::RegionName;
use quorate_control::Record;

use crate::model::Instance;

/// Why a region follows an instance of another one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Purpose {
    /// For a read replica.
    Replica,
    /// To keep its automated backups, for so many days.
    Backups(u32),
}

/// The outcome of the last polls of the source's region.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Contact {
    /// The source's region does not know of this follower yet.
    Pending,
    /// The source's region answers.
    Made,
    /// The source's region has not answered for a while, for this reason.
    Lost(String),
    /// Replication has ended. The record is removed once the source's region knows that, or with the replica.
    Ended,
}

/// An instance of another region that this one follows. Id in the catalog: the replica's resource id, or for backups the source's.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Following {
    /// The source's region.
    pub region: RegionName,
    /// The source's identifier there.
    pub name: String,
    /// The source's record, as of the last poll of its region.
    pub source: Instance,
    /// Why it is followed.
    pub purpose: Purpose,
    /// Whether the source can be followed.
    pub contact: Contact,
}

impl Following {
    /// The record updated after a successful poll of the source's region; none if nothing changed.
    #[must_use]
    pub fn met(&self, name: String, source: Instance) -> Option<Following> {
        let met = Following {
            name,
            source,
            contact: Contact::Made,
            ..self.clone()
        };
        (met != *self).then_some(met)
    }
}

impl Record for Following {
    const TABLE: &'static str = "rds/following";
    const VERSION: u32 = 1;
}

/// Another region's [`Following`] or `ClusterFollowing` of a source in this one. Id in the catalog: [`Follower::id`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Follower {
    /// The follower's region.
    pub region: RegionName,
    /// The source's resource id.
    pub source: String,
    /// The replica's resource id; none for backups.
    pub replica: Option<String>,
    /// The ARN of the replica, or of the replicated backups.
    pub arn: String,
    /// A replica's engine version.
    pub engine_version: Option<String>,
}

impl Follower {
    /// The id of the record for a region's [`Following`].
    #[must_use]
    pub fn id(region: &RegionName, following: &str) -> String {
        format!("{region}:{following}")
    }
}

impl Record for Follower {
    const TABLE: &'static str = "rds/follower";
    const VERSION: u32 = 1;
}
