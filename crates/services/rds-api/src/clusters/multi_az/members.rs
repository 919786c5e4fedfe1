//! The DB instances of a Multi-AZ DB cluster, which are created and deleted with the cluster.

use std::collections::{BTreeMap, BTreeSet};

use quorate_control::{StoredRecord, Txn, retry};
use quorate_rds::clusters::model::MemberIdentifierIndex;
use quorate_rds::model::{
    Instance, InstanceMemberLifecycle, InstanceSettings, InstanceStatus, InstanceTopology,
    MultiAzClusterInstance, MultiAzClusterState, PendingChanges, PrimaryOrStandby,
    QueuedInstanceOperation, cluster_named,
};
use quorate_wire::xml::XmlElement;

use crate::context::RequestContext;
use crate::error::RdsError;
use crate::instance::preloaded_records::{RegionDatabaseRecords, id_of};
use crate::instance::{require_available, xml};

/// Builds the part of a new Multi-AZ DB cluster's record that a plain instance lacks: one DB instance in each zone, named as AWS
/// names them.
pub(crate) fn form(
    context: &RequestContext<'_>,
    cluster: &str,
    port_asked: u16,
) -> Result<MultiAzClusterState, RdsError> {
    let mut instances = BTreeMap::new();
    let view = context.catalog().view();
    let mut names = (1..).map(|number| format!("{cluster}-instance-{number}"));
    for zone in &context.region.zones {
        let id = loop {
            // Skip names in use: an earlier cluster of this name may have kept its instances' names when it was renamed.
            match names.next() {
                Some(name) if view.read::<MemberIdentifierIndex>(&name)?.is_some() => {}
                Some(name) => break name,
                None => return Err(RdsError::InstanceAlreadyExists),
            }
        };
        let instance = MultiAzClusterInstance {
            id,
            resource_id: quorate_rds::model::resource_id("db"),
            endpoint: context.reserve_port(port_asked)?,
        };
        instances.insert(zone.clone(), instance);
    }
    Ok(MultiAzClusterState {
        reader: context.reserve_port(port_asked)?,
        instances,
        next_writer: None,
        restart: None,
        silent: BTreeSet::new(),
    })
}

/// Reserves a Multi-AZ DB cluster's names in a transaction, so that no other instance or cluster can have them.
pub(crate) fn claim_names(
    txn: Txn,
    cluster: &str,
    resource_id: &str,
    form: &MultiAzClusterState,
) -> Txn {
    let txn = txn.require_absent::<quorate_rds::clusters::model::Cluster>(cluster);
    form.instances.values().fold(txn, |txn, its| {
        let name = MemberIdentifierIndex {
            cluster: resource_id.to_owned(),
        };
        txn.require_absent::<Instance>(&its.id)
            .insert(&its.id, &name)
    })
}

/// A DB instance of a Multi-AZ DB cluster, viewed as a standalone instance for describing it.
pub(crate) struct MultiAzClusterMemberView<'f> {
    /// The cluster's identifier.
    pub(crate) cluster: &'f str,
    /// The `DBInstanceIdentifier` of this member of the Multi-AZ DB cluster.
    pub(crate) id: &'f str,
    pub(crate) record: Instance,
}

/// The DB instances of a Multi-AZ DB cluster that have been assigned a node.
pub(crate) fn as_instances(stored: &StoredRecord<Instance>) -> Vec<MultiAzClusterMemberView<'_>> {
    let (Some(form), Some(cluster)) = (&stored.record.cluster, cluster_named(&stored.id)) else {
        return Vec::new();
    };
    let topology = &stored.record.topology;
    let placed = topology.members.keys().filter_map(|node| {
        let its = form.instance_on(node)?;
        let record = &stored.record;
        let member = topology.members.get(node)?;
        let is_writer = topology.role_of(node) == Some(PrimaryOrStandby::Primary);
        let runs = member.state == InstanceMemberLifecycle::Running && topology.serving.is_some();
        let status = match record.status {
            InstanceStatus::Available if !runs && !is_writer => InstanceStatus::Creating,
            status => status,
        };
        Some(MultiAzClusterMemberView {
            cluster,
            id: &its.id,
            record: Instance {
                resource_id: its.resource_id.clone(),
                settings: InstanceSettings {
                    multi_az: false,
                    master_secret: None,
                    ..record.settings.clone()
                },
                pending: PendingChanges::default(),
                status,
                topology: InstanceTopology {
                    epoch: topology.epoch,
                    primary: Some(node.clone()),
                    serving: topology.serving.filter(|_| runs),
                    ..InstanceTopology::default()
                },
                endpoint: its.endpoint,
                tags: Vec::new(),
                cluster: None,
                ..record.clone()
            },
        })
    });
    placed.collect()
}

/// The cluster that has a DB instance of this name, if it is a Multi-AZ DB cluster.
pub(crate) fn member<'f>(
    fleet: &'f RegionDatabaseRecords,
    id: &str,
) -> Option<&'f StoredRecord<Instance>> {
    let mut instances = fleet.instances.iter();
    instances.find(|stored| {
        let form = stored.record.cluster.as_ref();
        form.is_some_and(|form| form.zone_of(id).is_some())
    })
}

/// Handles an action on a DB instance of a Multi-AZ DB cluster; none for any other instance. Only a reboot is allowed.
pub(crate) async fn on_member(
    action: &str,
    context: &RequestContext<'_>,
) -> Result<Option<Vec<XmlElement>>, RdsError> {
    let id = id_of(context, context.params.required("DBInstanceIdentifier")?);
    let fleet = RegionDatabaseRecords::read(context).await?;
    let Some(stored) = member(&fleet, &id) else {
        return Ok(None);
    };
    if action != "RebootDBInstance" {
        let cluster = cluster_named(&stored.id).unwrap_or(&stored.id);
        return Err(RdsError::InvalidInstanceState(format!(
            "DB instance {id} belongs to the Multi-AZ DB cluster {cluster}: modify or delete the cluster."
        )));
    }
    retry(|| restart(context, &id)).await.map(Some)
}

async fn restart(context: &RequestContext<'_>, id: &str) -> Result<Vec<XmlElement>, RdsError> {
    let fleet = RegionDatabaseRecords::read(context).await?;
    let stored = member(&fleet, id).ok_or_else(|| RdsError::InstanceNotFound(id.to_owned()))?;
    require_available(stored)?;
    let mut record = stored.record.clone();
    let writer = record.topology.primary_zone();
    if let Some(form) = &mut record.cluster {
        let zone = form.zone_of(id).cloned();
        if zone == writer {
            record.order = Some(QueuedInstanceOperation::Reboot);
            record.status = InstanceStatus::Rebooting;
        } else {
            form.restart = zone;
        }
    }
    let txn = Txn::new().replace(stored, &record);
    context.catalog().commit(txn).await?;
    let mut listed = as_instances(stored).into_iter();
    let listed = listed.find(|its| its.id == id);
    let rebooting = listed.map(|its| Instance {
        status: InstanceStatus::Rebooting,
        ..its.record
    });
    let element = rebooting.map(|record| xml::db_instance(context, &fleet, id, &record));
    Ok(element.into_iter().collect())
}
