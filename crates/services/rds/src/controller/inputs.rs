//! A snapshot of all inputs to decisions about DB instances.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_base::{NodeId, UnixMillis, ZoneName};
use quorate_control::{
    CatalogError, DecodedTableCache, Endpoint, EndpointAddressTable, NodeRoster, StoredRecord, View,
};

use crate::clusters::model::{Cluster, ClusterParameterGroup};
use crate::controller::ControllerConfig;
use crate::decide::placement::{PlacementCandidate, decide_placement};
use crate::model::{
    CrossRegionInstanceSource, HostEngineList, Instance, InstanceContinuousBackup, MemberReport,
    ParameterGroup, RemoteFollowerRegistration, Snapshot,
};
use crate::offerings::{EngineProgram, program_version};

/// The RDS controller's view of its region for one round: the catalog's records, and the nodes' sessions.
pub struct ControllerInputs {
    /// When the controller read this view of the region.
    pub now: UnixMillis,
    /// The RDS controller's configuration.
    pub config: ControllerConfig,
    /// All standalone DB instances.
    pub instances: Arc<DecodedTableCache<Instance>>,
    /// All DB clusters.
    pub clusters: Arc<DecodedTableCache<Cluster>>,
    /// All endpoints, of other services, too, by their ids.
    pub endpoints: Arc<DecodedTableCache<Endpoint>>,
    /// Which endpoint owns each port.
    pub ports: EndpointAddressTable,
    groups: Arc<DecodedTableCache<ParameterGroup>>,
    cluster_groups: Arc<DecodedTableCache<ClusterParameterGroup>>,
    /// All snapshots of DB instances, by their identifiers.
    pub(crate) snapshots: Arc<DecodedTableCache<Snapshot>>,
    /// The instances' continuous backups, by resource id.
    pub(crate) backups: Arc<DecodedTableCache<InstanceContinuousBackup>>,
    /// The instances in other regions whose data or backups this region replicates.
    pub(crate) following: Vec<StoredRecord<CrossRegionInstanceSource>>,
    /// The records of other regions that replicate instances of this region.
    pub followers: Vec<StoredRecord<RemoteFollowerRegistration>>,
    /// The catalog view, for the records that few decisions need.
    pub view: View,
    /// The region's nodes, with their liveness and latest reports.
    pub roster: NodeRoster,
    hosts: BTreeMap<String, HostEngineList>,
}

impl ControllerInputs {
    /// Takes a snapshot of the catalog from `view`.
    ///
    /// # Errors
    /// When a record cannot be read.
    pub fn poll(
        view: &View,
        roster: NodeRoster,
        config: &ControllerConfig,
    ) -> Result<ControllerInputs, CatalogError> {
        let by_id = |hosts: Vec<StoredRecord<HostEngineList>>| {
            hosts.into_iter().map(|h| (h.id, h.record)).collect()
        };
        Ok(ControllerInputs {
            now: UnixMillis::now(),
            config: config.clone(),
            view: view.clone(),
            instances: view.table()?,
            clusters: view.table()?,
            endpoints: view.table()?,
            ports: EndpointAddressTable::seen(view)?,
            groups: view.table()?,
            cluster_groups: view.table()?,
            snapshots: view.table()?,
            backups: view.table()?,
            following: view.list()?,
            followers: view.list()?,
            roster,
            hosts: by_id(view.list()?),
        })
    }

    /// Whether a DB instance, of its own or of a cluster, has this identifier.
    #[must_use]
    pub fn is_instance_id_taken(&self, id: &str) -> bool {
        let mut clusters = self.clusters.iter();
        self.instances.get(id).is_some()
            || clusters.any(|cluster| cluster.record.members.contains_key(id))
    }

    /// The parameter group of an instance, or of a Multi-AZ DB cluster; none where it is a default one.
    pub(crate) fn group_of(&self, instance: &Instance) -> Option<&ParameterGroup> {
        let name = &instance.settings.parameter_group;
        match instance.cluster {
            Some(_) => self.cluster_groups.get(name).map(|group| &group.record.0),
            None => self.groups.get(name).map(|group| &group.record),
        }
    }

    /// A node's engines and capabilities.
    pub(crate) fn host(&self, node: &NodeId) -> Option<&HostEngineList> {
        self.hosts.get(node.as_str())
    }

    /// Why Aurora's drivers cannot discover the members of a cluster of this version; none where they can, on every host.
    #[must_use]
    pub fn without_aurora_tables(&self, engine_version: &str) -> Option<&str> {
        let version = program_version(engine_version);
        let why = self
            .hosts
            .values()
            .find_map(|host| host.without_aurora_tables.get(version));
        why.map(String::as_str)
    }

    /// The latest status that this node has reported for its server of the DB instance with this resource id.
    pub(crate) fn report(&self, node: &NodeId, resource_id: &str) -> Option<MemberReport> {
        self.roster.report(node, &MemberReport::key(resource_id))
    }

    /// Chooses the node for a member: a host with exactly this engine version, or else one with another minor version of it.
    pub(crate) fn place(
        &self,
        engine_version: &str,
        zone: Option<&ZoneName>,
        avoid: &[ZoneName],
    ) -> Option<NodeId> {
        let program = EngineProgram::of_version(engine_version);
        let version = program_version(engine_version);
        let same = self.places_where(|host| host.has(program.name(), version));
        decide_placement(&same, zone, avoid).or_else(|| {
            let able = self.places_where(|host| host.can_run(program, version));
            decide_placement(&able, zone, avoid)
        })
    }

    /// The candidate nodes for placing an Aurora member with this engine version.
    #[must_use]
    pub fn mount_places(&self, engine_version: &str) -> Vec<PlacementCandidate> {
        let program = EngineProgram::of_version(engine_version);
        let version = program_version(engine_version);
        self.places_where(|host| host.volumes_refused.is_none() && host.can_run(program, version))
    }

    fn places_where(&self, able: impl Fn(&HostEngineList) -> bool) -> Vec<PlacementCandidate> {
        let nodes = self.roster.nodes();
        nodes
            .map(|(node, _)| PlacementCandidate {
                node: node.clone(),
                alive: self.roster.accepts_placement(node),
                has_engine: self.hosts.get(node.as_str()).is_some_and(&able),
                members: self.members_on(node),
            })
            .collect()
    }

    fn members_on(&self, node: &NodeId) -> usize {
        let instances = self.instances.iter();
        let of_instances = instances.filter(|i| i.record.topology.members.contains_key(node));
        let members = self.clusters.iter().flat_map(|c| c.record.members.values());
        let of_clusters = members.filter(|member| member.node.as_ref() == Some(node));
        of_instances.count() + of_clusters.count()
    }

    /// Whether an instance has this resource id.
    pub(crate) fn has_instance(&self, resource_id: &str) -> bool {
        self.instances
            .indexed(resource_id)
            .any(|i| i.record.resource_id == resource_id)
    }

    /// The replicas of an instance.
    pub(crate) fn replicas<'a>(
        &'a self,
        id: &'a str,
    ) -> impl Iterator<Item = &'a StoredRecord<Instance>> {
        self.instances
            .indexed(id)
            .filter(move |i| i.record.source.as_deref() == Some(id))
    }
}
