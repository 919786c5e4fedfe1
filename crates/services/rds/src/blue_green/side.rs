//! The blue or the green side of a blue/green deployment: a DB instance or an Aurora cluster.

use std::net::SocketAddr;

use quorate_base::{Epoch, NodeId};
use quorate_control::{CatalogError, Endpoint, StoredRecord, Txn, View};

use crate::clusters::member_parameters::{member_parameters, merge_groups};
use crate::clusters::model::{Cluster, ClusterParameterGroup, ClusterStatus};
use crate::clusters::record_changes::{self, member_endpoint_id};
use crate::desired_parameters::DesiredParameters;
use crate::model::{
    ClientAccessLevel, DesiredInstanceState, Instance, InstanceStatus, ParameterGroup,
    PasswordVerifier, RemoteFollowerRegistration,
};
use crate::proxies::ProxyDrainCause;

/// The blue or the green database of a deployment.
#[derive(Debug, Clone, PartialEq)]
#[allow(clippy::large_enum_variant, reason = "both are large")]
pub enum BlueGreenDatabase {
    /// A DB instance.
    Instance(StoredRecord<Instance>),
    /// An Aurora cluster.
    Cluster(StoredRecord<Cluster>),
}

/// Evaluates the same expression on either an instance's or a cluster's record.
macro_rules! either {
    ($side:expr, $stored:ident => $value:expr) => {
        match $side {
            BlueGreenDatabase::Instance($stored) => $value,
            BlueGreenDatabase::Cluster($stored) => $value,
        }
    };
}

/// The writer of a blue/green deployment's side, while it serves.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BlueGreenWriterLocation {
    /// The node that runs the writer.
    pub node: NodeId,
    /// The resource id under which the writer's node knows its server.
    pub member: String,
    /// Where the writer's engine listens.
    pub address: SocketAddr,
    /// The failover epoch in which it is the writer.
    pub epoch: Epoch,
}

impl BlueGreenDatabase {
    /// Finds a blue/green deployment's side, an instance or a cluster, by resource id; none once its deletion has begun.
    pub(crate) fn find(
        view: &View,
        resource_id: &str,
    ) -> Result<Option<BlueGreenDatabase>, CatalogError> {
        let instance = view
            .lookup(resource_id, |it: &Instance| it.resource_id == resource_id)?
            .pop();
        let cluster = view
            .lookup(resource_id, |it: &Cluster| it.resource_id == resource_id)?
            .pop();
        Ok(instance
            .map(BlueGreenDatabase::Instance)
            .or(cluster.map(BlueGreenDatabase::Cluster))
            .filter(|side| either!(side, it => it.record.desired != DesiredInstanceState::Deleted)))
    }

    /// The identifier of the instance or cluster.
    pub fn name(&self) -> &str {
        either!(self, it => &it.id)
    }

    /// The resource id, which a switchover does not change.
    pub fn resource_id(&self) -> &str {
        either!(self, it => &it.record.resource_id)
    }

    /// The resource type in this database's ARN: `db` or `cluster`.
    pub fn kind(&self) -> &'static str {
        if matches!(self, BlueGreenDatabase::Instance(_)) {
            "db"
        } else {
            "cluster"
        }
    }

    /// The blue or green database's engine name, its actual engine version, and the version that the API reports.
    pub fn engine(&self) -> (&str, &str, &str) {
        either!(self, it => (&it.record.settings.engine, &it.record.settings.engine_version, it.record.settings.reported_version()))
    }

    /// The master user's name and password verifier.
    pub fn master(&self) -> (&str, &PasswordVerifier) {
        either!(self, it => (&it.record.settings.master_username, &it.record.settings.master_verifier))
    }

    pub(crate) fn set_master_password(&mut self, verifier: PasswordVerifier) {
        either!(self, it => it.record.settings.master_verifier = verifier);
    }

    pub(crate) fn set_access(&mut self, access: ClientAccessLevel) {
        either!(self, it => it.record.access = access);
    }

    /// The side's writer, while it serves.
    pub fn writer(&self) -> Option<BlueGreenWriterLocation> {
        match self {
            BlueGreenDatabase::Instance(StoredRecord { record, .. }) => {
                let topology = Some(&record.topology).filter(|it| {
                    it.is_serving() && record.desired == DesiredInstanceState::Running
                })?;
                Some(BlueGreenWriterLocation {
                    node: topology.primary.clone()?,
                    member: record.resource_id.clone(),
                    address: topology.primary_member()?.address?,
                    epoch: topology.epoch,
                })
            }
            BlueGreenDatabase::Cluster(StoredRecord { record, .. }) => {
                let member = record.writer_member().filter(|_| record.writer_runs())?;
                Some(BlueGreenWriterLocation {
                    node: member.node.clone()?,
                    member: member.resource_id.clone(),
                    address: member.address?,
                    epoch: record.epoch,
                })
            }
        }
    }

    /// Whether this side still replicates physically from a source.
    pub fn is_replica(&self) -> bool {
        match self {
            BlueGreenDatabase::Instance(it) => it.record.source.is_some(),
            BlueGreenDatabase::Cluster(it) => it.record.replicates.is_some(),
        }
    }

    /// Whether this side is an instance that has or wants a standby.
    pub fn has_standby(&self) -> bool {
        matches!(self, BlueGreenDatabase::Instance(it) if it.record.settings.multi_az || it.record.topology.standby().is_some())
    }

    /// Whether this blue or green database is available, with no change due or in progress.
    pub fn is_settled(&self) -> bool {
        match self {
            BlueGreenDatabase::Instance(StoredRecord { record, .. }) => {
                record.status == InstanceStatus::Available
                    && record.order.is_none()
                    && record.upgrade.is_none()
                    && (record.pending.is_empty() || !record.pending.apply_now)
            }
            BlueGreenDatabase::Cluster(StoredRecord { record, .. }) => {
                matches!(
                    record.status,
                    ClusterStatus::Available | ClusterStatus::BackingUp
                ) && record.upgrades.present.is_none()
                    && (record.pending.is_empty() || !record.pending.apply_now)
                    && record
                        .members
                        .values()
                        .all(|it| it.status == InstanceStatus::Available && it.order.is_none())
            }
        }
    }

    /// Whether this blue or green database cannot start.
    pub(crate) fn has_failed(&self) -> bool {
        let is_failure = |status| {
            matches!(
                status,
                InstanceStatus::Failed | InstanceStatus::IncompatibleParameters
            )
        };
        match self {
            BlueGreenDatabase::Instance(it) => is_failure(it.record.status),
            BlueGreenDatabase::Cluster(it) => {
                it.record.status == ClusterStatus::IncompatibleRestore
                    || it.record.members.values().any(|it| is_failure(it.status))
            }
        }
    }

    /// Whether this blue or green database is available with no change pending, and has its standby, replicas and planner
    /// statistics.
    pub fn is_complete(&self, view: &View) -> Result<bool, CatalogError> {
        let is_ready = match self {
            BlueGreenDatabase::Instance(StoredRecord { record, .. }) => {
                !record.was_upgraded && (record.topology.in_sync || !record.settings.multi_az)
            }
            BlueGreenDatabase::Cluster(it) => !it.record.upgrades.unfinished,
        };
        Ok(is_ready
            && self.is_settled()
            && self
                .replicas(view)?
                .iter()
                .all(|it| it.record.status == InstanceStatus::Available))
    }

    /// An instance's read replicas in this region.
    pub fn replicas(&self, view: &View) -> Result<Vec<StoredRecord<Instance>>, CatalogError> {
        let BlueGreenDatabase::Instance(source) = self else {
            return Ok(Vec::new());
        };
        view.lookup(&source.id, |it: &Instance| {
            it.source.as_ref() == Some(&source.id)
        })
    }

    /// The identifiers of this blue or green database's read replicas, or of its DB instances if it is a cluster.
    pub fn parts(&self, view: &View) -> Result<Vec<String>, CatalogError> {
        Ok(match self {
            BlueGreenDatabase::Instance(_) => {
                self.replicas(view)?.into_iter().map(|it| it.id).collect()
            }
            BlueGreenDatabase::Cluster(it) => it.record.members.keys().cloned().collect(),
        })
    }

    /// Whether this blue or green database has replicas that a switchover would leave behind.
    pub fn has_other_followers(&self, view: &View) -> Result<bool, CatalogError> {
        let replicas = self.replicas(view)?;
        let is_own = |id: &str| {
            id == self.resource_id() || replicas.iter().any(|it| it.record.resource_id == id)
        };
        Ok(
            matches!(self, BlueGreenDatabase::Cluster(it) if it.record.global.is_some())
                || view
                    .find(|it: &RemoteFollowerRegistration| is_own(&it.source))?
                    .is_some()
                || view
                    .find(|it: &Cluster| it.followed().is_some_and(is_own))?
                    .is_some()
                || view
                    .find(|it: &Instance| {
                        replicas
                            .iter()
                            .any(|replica| it.source.as_ref() == Some(&replica.id))
                    })?
                    .is_some(),
        )
    }

    /// Whether this database's running engines have the parameters and the master password that its record requests.
    pub(crate) fn is_in_force(&self, view: &View) -> Result<bool, CatalogError> {
        let group = |name: &str| {
            view.read::<ParameterGroup>(name)
                .map(|found| found.map(|it| it.record))
        };
        let mut is_in_force = self.writer().is_some()
            && either!(self, it => it.record.credentials_applied == Some(self.master().1.fingerprint()));
        match self {
            BlueGreenDatabase::Instance(StoredRecord { record, .. }) => {
                is_in_force &= DesiredParameters::of(
                    record,
                    group(&record.settings.parameter_group)?.as_ref(),
                )
                .is_ok_and(|it| it.digest() == record.parameters_applied.digest);
            }
            BlueGreenDatabase::Cluster(StoredRecord { record, .. }) => {
                let shared = view
                    .read::<ClusterParameterGroup>(&record.settings.parameter_group)?
                    .map(|it| it.record);
                for member in record.members.values().filter(|it| record.runs(it)) {
                    let merged =
                        merge_groups(shared.as_ref(), group(&member.parameter_group)?.as_ref());
                    is_in_force &= member_parameters(record, member, &merged)
                        .is_ok_and(|it| it.digest == member.parameters_applied.digest);
                }
            }
        }
        Ok(is_in_force)
    }

    /// The interruption that a switchover causes for this side's proxies.
    pub fn interruption(&self) -> ProxyDrainCause {
        match self {
            BlueGreenDatabase::Instance(it) => ProxyDrainCause::failover(&it.record),
            BlueGreenDatabase::Cluster(it) => {
                ProxyDrainCause::of_members(&it.record, it.record.members.values())
            }
        }
    }

    /// Adds to `txn` the replacement of this blue or green database's record by `changed`, and updates its endpoints to match.
    pub(super) fn write(
        &self,
        view: &View,
        txn: Txn,
        changed: &BlueGreenDatabase,
    ) -> Result<Txn, CatalogError> {
        Ok(match (self, changed) {
            _ if self == changed => either!(self, it => txn.require(it)),
            (BlueGreenDatabase::Cluster(before), BlueGreenDatabase::Cluster(after)) => {
                record_changes::change_in(txn, before, &after.record)
            }
            (
                BlueGreenDatabase::Instance(before),
                BlueGreenDatabase::Instance(StoredRecord { record, .. }),
            ) => {
                let endpoint = view.read::<Endpoint>(&member_endpoint_id(&before.id))?;
                endpoint
                    .into_iter()
                    .fold(txn.replace(before, record), |txn, it| {
                        txn.put(
                            &it.id,
                            &Endpoint {
                                targets: Vec::from_iter(record.target()),
                                ..it.record
                            },
                        )
                    })
            }
            _ => unreachable!("a side keeps its kind"),
        })
    }
}
