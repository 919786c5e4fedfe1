//! `DescribeDBClusters`.

use quorate_base::UnixMillis;
use quorate_control::StoredRecord;
use quorate_rds::clusters::model::Cluster;
use quorate_rds::model::{Instance, cluster_named};
use quorate_wire::marker_pagination::MarkerPageRequest;
use quorate_wire::xml::XmlElement;

use crate::automated_backups::InstanceBackupRecords as InstanceBackups;
use crate::clusters::backup_records::ClusterBackupRecords;
use crate::clusters::cluster::{id_of, xml};
use crate::clusters::multi_az;
use crate::filter::DescribeFilters;
use crate::instance::RegionDatabaseRecords;
use crate::{HandlerResult, RdsError, RequestContext, Result};

const FILTERS: [&str; 5] = [
    "clone-group-id",
    "db-cluster-id",
    "db-cluster-resource-id",
    "domain",
    "engine",
];

/// A cluster as the API shows it, with the attributes that filters match.
struct DescribedCluster {
    id: String,
    resource_id: String,
    engine: String,
    clone_group: Option<String>,
    element: XmlElement,
}

/// `DescribeDBClusters`.
pub(crate) async fn describe(context: &RequestContext<'_>) -> HandlerResult {
    let page = MarkerPageRequest::read(&context.params)?;
    let filters = DescribeFilters::read(&context.params, &FILTERS)?;
    let mut listed = of_aurora(context).await?;
    listed.extend(of_multi_az(context).await?);
    listed.sort_by(|a, b| a.id.cmp(&b.id));
    if let Some(name) = context.params.text("DBClusterIdentifier") {
        let id = id_of(context, name);
        listed.retain(|cluster| cluster.id == id);
        if listed.is_empty() {
            return Err(RdsError::ClusterNotFound(name.to_owned()));
        }
    }
    listed.retain(|cluster| {
        filters.pass(|name, value| match name {
            "db-cluster-id" => cluster.id == id_of(context, value),
            "db-cluster-resource-id" => cluster.resource_id.eq_ignore_ascii_case(value),
            "engine" => cluster.engine == value,
            "clone-group-id" => cluster.clone_group.as_deref() == Some(value),
            // The remaining filter is by Directory Service domain, to which no cluster belongs.
            _ => false,
        })
    });
    let page = page.cut(listed, |cluster| cluster.id.clone());
    Ok(page.into_result("DBClusters", |cluster| cluster.element))
}

async fn of_aurora(context: &RequestContext<'_>) -> Result<Vec<DescribedCluster>> {
    let all: Vec<StoredRecord<Cluster>> = context.list().await?;
    let followers = context.list().await?;
    let backups = ClusterBackupRecords::read(context).await?;
    let show = |StoredRecord { id, record, .. }: &StoredRecord<Cluster>| {
        let element = xml::db_cluster_among(context, id, record, &all, &followers);
        let restorable = backups.restorable(record, UnixMillis::now());
        let earliest = restorable.first().map(|stretch| stretch.earliest);
        let latest = restorable.last().map(|stretch| stretch.latest);
        DescribedCluster {
            id: id.clone(),
            resource_id: record.public_id().to_owned(),
            engine: record.settings.engine.clone(),
            clone_group: record.clone_group.clone(),
            element: element
                .field_if("EarliestRestorableTime", earliest)
                .field_if("LatestRestorableTime", latest),
        }
    };
    Ok(all.iter().map(show).collect())
}

async fn of_multi_az(context: &RequestContext<'_>) -> Result<Vec<DescribedCluster>> {
    let fleet = RegionDatabaseRecords::read(context).await?;
    let backups = InstanceBackups::from_view(context)?;
    let show = |StoredRecord { id, record, .. }: &StoredRecord<Instance>| {
        let name = cluster_named(id)?;
        let (earliest, latest) = backups
            .window(&record.resource_id, &record.settings)
            .unzip();
        Some(DescribedCluster {
            id: name.to_owned(),
            resource_id: record.resource_id.clone(),
            engine: record.settings.engine.clone(),
            clone_group: None,
            element: multi_az::db_cluster(context, &fleet, id, record)
                .field_if("EarliestRestorableTime", earliest)
                .field_if("LatestRestorableTime", latest),
        })
    };
    Ok(fleet.instances.iter().filter_map(show).collect())
}
