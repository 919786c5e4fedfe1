//! RPC messages between regions about instances and snapshots.

use serde::{Deserialize, Serialize};

use quorate_backup::LogChain;
use quorate_base::{AccountId, Arn, Epoch, RegionName};

use crate::clusters::model::GlobalMembership;
use crate::clusters::model::{Cluster, ClusterSnapshot};
use crate::decide::major_upgrade::default_group;
use crate::model::{
    ArchivedLogOffset, Instance, InstanceSettings, RemoteFollowerRegistration, Snapshot,
};

/// The cross-region RPC that looks up an instance, cluster or snapshot. It takes a [`CrossRegionLookupRequest`], and returns the
/// record if there is one.
pub const FIND: &str = "rds.find";
/// The RPC with which a region polls the source instance of its replica or replicated backups. It takes a [`SourcePollRequest`],
/// and returns [`SourcePollResponse`].
pub(super) const VISIT: &str = "rds.visit";
/// The RPC with which a replica cluster polls its source in another region. It takes a [`SourcePollRequest`], and returns a
/// [`PolledSourceCluster`] if replication can continue.
pub(super) const VISIT_CLUSTER: &str = "rds.visit-cluster";
/// The RPC that deregisters a cross-region replica or backup replication at its source. It takes the id of the ended `Following`
/// record.
pub(super) const LEAVE: &str = "rds.leave";

/// The record to look up in another region, by its id.
#[derive(Serialize, Deserialize)]
pub enum CrossRegionLookupRequest {
    /// A DB instance.
    Instance(String),
    /// Look up the cluster with this id, together with its volume's record.
    Cluster(String),
    /// A DB snapshot.
    Snapshot(String),
    /// A DB cluster snapshot.
    ClusterSnapshot(String),
}

/// Another region's instance, with its number of read replicas.
#[derive(Serialize, Deserialize)]
pub struct RemoteInstance {
    /// The instance's record.
    pub instance: Instance,
    /// The number of its read replicas.
    pub replicas: usize,
}

#[derive(Serialize, Deserialize)]
pub(super) struct SourcePollRequest {
    pub(super) id: String,
    pub(super) follower: RemoteFollowerRegistration,
    /// Whether the source's region may register this follower anew. That holds if the follower would lose no data to a source that
    /// was restored to an earlier state.
    pub(super) may_begin: bool,
    /// The identifier of the seed snapshot that a new replica waits for.
    pub(super) seed: Option<String>,
    /// The follower's membership in a global cluster. A secondary follows whichever cluster in the source's region shares its
    /// history of writes.
    #[serde(default)]
    pub(super) global: Option<GlobalMembership>,
}

#[derive(Serialize, Deserialize)]
pub(super) enum SourcePollResponse {
    Deleted,
    /// The source's region no longer knows this follower: it was restored to an earlier state, or has declared the follower's
    /// region lost.
    Forgotten,
    There(Box<PolledSourceInstance>),
}

#[derive(Serialize, Deserialize)]
pub(super) struct PolledSourceInstance {
    pub(super) name: String,
    pub(super) instance: Instance,
    /// A replica's initial snapshot (seed), or the automated snapshots, by identifier.
    pub(super) snapshots: Vec<(String, Snapshot)>,
    pub(super) chains: Vec<LogChain<ArchivedLogOffset>>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct PolledSourceCluster {
    pub(super) name: String,
    pub(super) cluster: Cluster,
    pub(super) seed: Option<ClusterSnapshot>,
}

/// The target of a cross-region replication tunnel: the primary from which this replica replicates, at this epoch.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct OpenReplicaTunnelRequest {
    pub(super) replica: String,
    pub(super) epoch: Epoch,
}

/// The ARN of an RDS resource in `region`.
pub fn arn_in(region: &RegionName, account: &AccountId, resource: String) -> String {
    let service = String::from("rds");
    let region = region.clone();
    let account = account.clone();
    Arn {
        service,
        region,
        account,
        resource,
    }
    .to_string()
}

/// A source's settings, with defaults in place of the groups, zone and secret that exist only in the source's region.
pub fn for_this_region(settings: &InstanceSettings) -> InstanceSettings {
    InstanceSettings {
        parameter_group: default_group(&settings.engine, &settings.engine_version),
        subnet_group: String::from("default"),
        option_group: None,
        zone: None,
        master_secret: None,
        ..settings.clone()
    }
}
