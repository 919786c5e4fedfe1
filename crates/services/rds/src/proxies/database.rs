//! An instance, a Multi-AZ DB cluster or an Aurora cluster, as a proxy sees it.

use quorate_base::Epoch;
use quorate_control::{CatalogError, StoredRecord, View};

use super::planned_change_drain::reader_id;
use crate::clusters::model::Cluster;
use crate::clusters::record_changes::{member_endpoint_id, reader_endpoint_id, writer_endpoint_id};
use crate::model::{
    DesiredInstanceState, Instance, QueuedInstanceOperation, id_of_cluster, reported_name,
};

/// The instance or cluster behind a DB proxy.
#[derive(Debug, Clone, PartialEq, Eq)]
#[allow(missing_docs, reason = "the others are as in its record")]
pub struct ProxyTargetDatabase {
    pub name: String,
    pub resource_id: String,
    pub is_cluster: bool,
    pub is_read_replica: bool,
    /// Whether it is a cluster that follows another, so that even its writer only serves reads.
    pub is_secondary: bool,
    pub engine_version: String,
    pub desired: DesiredInstanceState,
    pub epoch: Epoch,
    /// Whether this is a serverless database that pauses when it has no connections.
    pub pauses: bool,
    /// The database's DB instances.
    pub members: Vec<ProxyTargetInstance>,
    /// The ids of this database's instances that DB proxies must keep draining. Each is either about to reboot, or has a drain that
    /// its agent will end.
    pub rebooting: Vec<String>,
}

/// One DB instance of the database behind a DB proxy.
#[derive(Debug, Clone, PartialEq, Eq)]
#[allow(missing_docs, reason = "they are as in its record")]
pub struct ProxyTargetInstance {
    pub name: String,
    pub is_writer: bool,
    pub is_paused: bool,
}

impl ProxyTargetDatabase {
    /// The database with this resource id.
    pub fn find(
        view: &View,
        resource_id: &str,
    ) -> Result<Option<ProxyTargetDatabase>, CatalogError> {
        let instance = view
            .lookup(resource_id, |it: &Instance| it.resource_id == resource_id)?
            .pop();
        let cluster = view
            .lookup(resource_id, |it: &Cluster| it.resource_id == resource_id)?
            .pop();
        Ok(instance
            .map(ProxyTargetDatabase::of_instance)
            .or(cluster.map(ProxyTargetDatabase::of_cluster)))
    }

    /// Looks up the DB instance or cluster with this identifier, which must be in lower case.
    pub fn named(
        view: &View,
        name: &str,
        is_cluster: bool,
    ) -> Result<Option<ProxyTargetDatabase>, CatalogError> {
        let found = if is_cluster {
            view.read(name)?
                .map(ProxyTargetDatabase::of_cluster)
                .or(view
                    .read(&id_of_cluster(name))?
                    .map(ProxyTargetDatabase::of_instance))
        } else {
            view.read(name)?.map(ProxyTargetDatabase::of_instance)
        };
        Ok(found.filter(|it| it.name == name))
    }

    fn of_instance(StoredRecord { id, record, .. }: StoredRecord<Instance>) -> ProxyTargetDatabase {
        let member = |name: &String, is_writer| ProxyTargetInstance {
            name: name.clone(),
            is_writer,
            is_paused: false,
        };
        let members = match &record.cluster {
            Some(form) => form
                .instances
                .iter()
                .map(|(zone, it)| {
                    member(
                        &it.id,
                        record.topology.primary_zone().as_ref() == Some(zone),
                    )
                })
                .collect(),
            None => vec![member(&id, true)],
        };
        let readers = record
            .topology
            .followers()
            .map(|node| reader_id(&record.resource_id, node));
        let primary = (record.order == Some(QueuedInstanceOperation::Reboot))
            .then(|| record.resource_id.clone());
        let rebooting = readers.chain(primary).collect();
        ProxyTargetDatabase {
            name: reported_name(&id).to_owned(),
            is_cluster: record.cluster.is_some(),
            is_read_replica: record.source.is_some(),
            is_secondary: false,
            engine_version: record.settings.engine_version,
            desired: record.desired,
            epoch: record.topology.epoch,
            pauses: false,
            members,
            rebooting,
            resource_id: record.resource_id,
        }
    }

    fn of_cluster(StoredRecord { id, record, .. }: StoredRecord<Cluster>) -> ProxyTargetDatabase {
        let members = record.members.iter().map(|(name, it)| ProxyTargetInstance {
            name: name.clone(),
            is_writer: record.is_writer(name),
            is_paused: it.is_paused(),
        });
        ProxyTargetDatabase {
            name: id,
            is_cluster: true,
            is_read_replica: false,
            is_secondary: record.replicates.is_some(),
            members: members.collect(),
            desired: record.desired,
            epoch: record.epoch,
            pauses: record
                .settings
                .scaling
                .is_some_and(|scaling| scaling.pauses()),
            rebooting: record
                .members
                .values()
                .filter(|it| it.order.is_some())
                .map(|it| it.resource_id.clone())
                .chain(
                    record
                        .readers()
                        .filter_map(|(_, it)| Some(reader_id(&it.resource_id, it.node.as_ref()?))),
                )
                .collect(),
            engine_version: record.settings.engine_version,
            resource_id: record.resource_id,
        }
    }

    /// The id of the endpoint that leads to its writer.
    pub fn writer_endpoint(&self) -> String {
        if self.is_cluster {
            writer_endpoint_id(&self.name)
        } else {
            member_endpoint_id(&self.name)
        }
    }

    /// The id of the database's reader endpoint; none if it has no reader instances.
    pub fn reader_endpoint(&self) -> Option<String> {
        self.members
            .iter()
            .any(|it| !it.is_writer || self.is_secondary)
            .then(|| reader_endpoint_id(&self.name))
    }
}
