//! The catalog record of an Aurora global cluster, of which every linked region has a copy.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use quorate_base::{AccountId, Epoch, RegionName, UnixMillis};
use quorate_control::{CatalogError, Record, StoredRecord, View};
use quorate_engines::CutoverLogPosition;
use serde::{Deserialize, Serialize};

use crate::clusters::model::WriteHistoryId;
use crate::model::Tag;

/// An Aurora global cluster. Id in the catalog: `GlobalClusterResourceId`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the others are AWS's parameters")]
pub struct GlobalCluster {
    pub name: String,
    pub engine: String,
    pub engine_version: String,
    pub database_name: Option<String>,
    pub storage_encrypted: bool,
    pub deletion_protection: bool,
    pub lifecycle_support: String,
    pub tags: Vec<Tag>,
    /// The region of the primary cluster, which owns this record.
    pub home: RegionName,
    pub history: WriteHistoryId,
    /// Counts the changes of the primary's region (`home`). So a former primary region that is restored from a backup cannot
    /// overrule a later one.
    pub term: u64,
    /// Counts all changes of this global cluster's record.
    pub version: u64,
    pub members: BTreeMap<RegionName, GlobalClusterMember>,
    pub transition: Option<GlobalPrimaryChange>,
    /// The position in the former primary's log at which the last failover diverged from it.
    pub fork: Option<CutoverLogPosition>,
    /// The last event message that all member clusters of the global cluster emit, with the version of this record that added it.
    pub news: Option<(u64, String)>,
    /// Whether this is a tombstone. Without one, a region that was down would resurrect the record.
    pub is_deleted: bool,
}

/// A member cluster of a global cluster, as its own region reports it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GlobalClusterMember {
    /// The member cluster's `DBClusterIdentifier`.
    pub name: String,
    /// When the cluster was added to the global cluster. The cluster's own record is written just afterwards.
    pub joined_at: UnixMillis,
    /// The addresses at which other regions' gateways reach this member's cluster endpoint.
    pub gateways: Vec<SocketAddr>,
    /// Whether this secondary receives the primary's log.
    pub is_connected: bool,
}

/// A change of primary under way. A switchover is canceled at its `deadline`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the variants explain their fields")]
pub enum GlobalPrimaryChange {
    /// The first stage of a global switchover: the primary cluster keeps accepting writes until the target region `to` has nearly
    /// caught up.
    CatchingUp {
        to: RegionName,
        deadline: UnixMillis,
    },
    /// The second stage of a global switchover: the primary cluster's writer of this epoch stops accepting writes. The target
    /// region `to` applies the remaining log.
    Demoting {
        to: RegionName,
        deadline: UnixMillis,
        epoch: Epoch,
    },
    /// The record's ownership has moved to the new primary's region, whose cluster is being promoted.
    Promoting { from: RegionName, is_failover: bool },
}

impl GlobalCluster {
    /// Finds a global cluster by name. If partitioned regions have used one name twice, prefers the one with a member here.
    pub fn named(
        view: &View,
        here: &RegionName,
        name: &str,
    ) -> Result<Option<StoredRecord<GlobalCluster>>, CatalogError> {
        let name = name
            .rsplit_once(":global-cluster:")
            .map_or(name, |(_, name)| name);
        let found =
            view.select(|it: &GlobalCluster| !it.is_deleted && it.name.eq_ignore_ascii_case(name))?;
        Ok(found
            .into_iter()
            .max_by_key(|it| it.record.members.contains_key(here)))
    }

    /// The ARN for a name. It has no region.
    pub fn arn(account: &AccountId, name: &str) -> String {
        format!("arn:aws:rds::{account}:global-cluster:{name}")
    }

    /// The ARN of a region's cluster.
    pub fn member_arn(&self, account: &AccountId, region: &RegionName) -> Option<String> {
        Some(format!(
            "arn:aws:rds:{region}:{account}:cluster:{}",
            self.members.get(region)?.name
        ))
    }

    /// The global cluster's `Status` in the API.
    pub fn status(&self) -> &'static str {
        match self.transition {
            _ if self.is_deleted => "deleting",
            None => "available",
            Some(GlobalPrimaryChange::Promoting {
                is_failover: true, ..
            }) => "failing-over",
            Some(_) => "switching-over",
        }
    }

    /// The rank that resolves conflicts between two regions' copies of the record: the higher one wins.
    pub(crate) fn rank(&self) -> (&WriteHistoryId, u64, u64) {
        (&self.history, self.term, self.version)
    }

    /// A copy of the global cluster's record with its version incremented, ready to be edited.
    pub fn next(&self) -> GlobalCluster {
        GlobalCluster {
            version: self.version + 1,
            ..self.clone()
        }
    }

    /// Sets the message that each member region emits as an event.
    pub fn announce(&mut self, message: String) {
        self.news = Some((self.version, message));
    }

    /// Makes `to` the primary's (home) region, which owns the record, and returns the former one.
    pub fn move_home(&mut self, to: &RegionName) -> RegionName {
        self.term += 1;
        self.members
            .values_mut()
            .for_each(|member| member.is_connected = false);
        std::mem::replace(&mut self.home, to.clone())
    }

    /// Makes `to` the primary region in a switchover, and begins its promotion.
    pub fn hand_over(&mut self, to: &RegionName) {
        self.transition = Some(GlobalPrimaryChange::Promoting {
            from: self.move_home(to),
            is_failover: false,
        });
    }

    /// Fails over to `to`, which begins a new history of writes. This is the only change that needs no consent of the current
    /// primary's region.
    pub fn fail_over(&mut self, to: &RegionName, now: UnixMillis) {
        self.history = WriteHistoryId {
            since: now.max(UnixMillis(self.history.since.0 + 1)),
            region: to.clone(),
        };
        self.fork = None;
        self.transition = Some(GlobalPrimaryChange::Promoting {
            from: self.move_home(to),
            is_failover: true,
        });
        self.announce(format!("Global failover to Region {to} started."));
    }

    pub(crate) fn cancel(&mut self, why: &str) {
        self.transition = None;
        self.announce(format!("Global switchover was cancelled: {why}."));
    }
}

impl Record for GlobalCluster {
    const TABLE: &'static str = "rds/global-cluster";
    const VERSION: u32 = 1;
}
