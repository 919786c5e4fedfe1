//! `DescribeDBClusters`.

use quorate_base::UnixMillis;
use quorate_control::Stored;
use quorate_rds::clusters::model::Cluster;
use quorate_rds::model::{Instance, cluster_named};
use quorate_wire::page::PageRequest;
use quorate_wire::xml::Element;

use crate::backup::Backups as InstanceBackups;
use crate::clusters::backup::Backups;
use crate::clusters::cluster::{id_of, shape};
use crate::clusters::multi_az;
use crate::filter::Filters;
use crate::instance::Fleet;
use crate::{Context, RdsError, Reply, Result};

const FILTERS: [&str; 5] = [
    "clone-group-id",
    "db-cluster-id",
    "db-cluster-resource-id",
    "domain",
    "engine",
];

/// A cluster as the API shows it, with the attributes that filters match.
struct ClusterView {
    id: String,
    resource_id: String,
    engine: String,
    clone_group: Option<String>,
    element: Element,
}

/// `DescribeDBClusters`.
pub(crate) async fn describe(context: &Context<'_>) -> Reply {
    let page = PageRequest::read(&context.params)?;
    let filters = Filters::read(&context.params, &FILTERS)?;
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

async fn of_aurora(context: &Context<'_>) -> Result<Vec<ClusterView>> {
    let all: Vec<Stored<Cluster>> = context.list().await?;
    let followers = context.list().await?;
    let backups = Backups::read(context).await?;
    let show = |Stored { id, record, .. }: &Stored<Cluster>| {
        let element = shape::db_cluster_among(context, id, record, &all, &followers);
        let restorable = backups.restorable(record, UnixMillis::now());
        let earliest = restorable.first().map(|stretch| stretch.earliest);
        let latest = restorable.last().map(|stretch| stretch.latest);
        ClusterView {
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

async fn of_multi_az(context: &Context<'_>) -> Result<Vec<ClusterView>> {
    let fleet = Fleet::read(context).await?;
    let backups = InstanceBackups::seen(context)?;
    let show = |Stored { id, record, .. }: &Stored<Instance>| {
        let name = cluster_named(id)?;
        let (earliest, latest) = backups
            .window(&record.resource_id, &record.settings)
            .unzip();
        Some(ClusterView {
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
