//! `DescribeDBClusterSnapshots`.

use quorate_control::StoredRecord;
use quorate_rds::clusters::model::ClusterSnapshot;
use quorate_rds::model::{Snapshot, cluster_named, reported_name};
use quorate_wire::marker_pagination::MarkerPageRequest;
use quorate_wire::query::QueryParams;
use quorate_wire::xml::XmlElement;

use crate::clusters::cluster;
use crate::clusters::multi_az;
use crate::clusters::snapshot::lookup::id_of;
use crate::clusters::snapshot::xml;
use crate::filter::DescribeFilters;
use crate::{HandlerResult, RdsError, RequestContext, Result, invalid};

const FILTERS: [&str; 5] = [
    "db-cluster-id",
    "db-cluster-resource-id",
    "db-cluster-snapshot-id",
    "engine",
    "snapshot-type",
];

/// The `SnapshotType` values that clients may filter by. Only automated and manual snapshots exist here.
const TYPES: [&str; 5] = ["automated", "manual", "shared", "public", "awsbackup"];

/// Reads and validates the `SnapshotType` by which the request filters snapshots.
pub(crate) fn check_type<'a>(params: &QueryParams<'a>) -> Result<Option<&'a str>> {
    let kind = params.text("SnapshotType");
    if let Some(unknown) = kind.filter(|kind| !TYPES.contains(kind)) {
        return invalid(format!(
            "Invalid snapshot type: {unknown}. Must be one of: {}",
            TYPES.join(", ")
        ));
    }
    Ok(kind)
}

/// `DescribeDBClusterSnapshots`.
pub(crate) async fn describe(context: &RequestContext<'_>) -> HandlerResult {
    let params = &context.params;
    let page = MarkerPageRequest::read(params)?;
    let filters = DescribeFilters::read(params, &FILTERS)?;
    let kind = check_type(params)?;
    let of_cluster = params.text("DBClusterIdentifier");
    let of_cluster = of_cluster.map(|name| cluster::id_of(context, name));
    let resource_id = params.text("DbClusterResourceId");
    let mut listed = all(context).await?;
    if let Some(name) = params.text("DBClusterSnapshotIdentifier") {
        let id = id_of(context, name);
        listed.retain(|snapshot| snapshot.id == id);
        if listed.is_empty() {
            return Err(RdsError::ClusterSnapshotNotFound(name.to_owned()));
        }
    }
    listed.retain(|snapshot| {
        kind.is_none_or(|kind| kind == snapshot.kind)
            && of_cluster.as_ref().is_none_or(|of| *of == snapshot.cluster)
            && resource_id.is_none_or(|of| of.eq_ignore_ascii_case(&snapshot.cluster_resource_id))
            && filters.pass(|name, value| match name {
                "db-cluster-id" => snapshot.cluster == cluster::id_of(context, value),
                "db-cluster-resource-id" => {
                    snapshot.cluster_resource_id.eq_ignore_ascii_case(value)
                }
                "db-cluster-snapshot-id" => snapshot.id == id_of(context, value),
                "engine" => snapshot.engine == value,
                _ => value == snapshot.kind,
            })
    });
    let page = page.cut(listed, |snapshot| snapshot.id.clone());
    Ok(page.into_result("DBClusterSnapshots", |snapshot| snapshot.element))
}

/// A snapshot as the API shows it, with the attributes that filters match.
struct ClusterSnapshotView {
    id: String,
    cluster: String,
    cluster_resource_id: String,
    kind: &'static str,
    engine: String,
    element: XmlElement,
}

async fn all(context: &RequestContext<'_>) -> Result<Vec<ClusterSnapshotView>> {
    let of_aurora: Vec<StoredRecord<ClusterSnapshot>> = context.list().await?;
    let of_aurora = of_aurora
        .into_iter()
        .map(|StoredRecord { id, record, .. }| ClusterSnapshotView {
            element: xml::snapshot(context, &id, &record),
            kind: record.kind(),
            cluster: record.cluster,
            cluster_resource_id: record.cluster_resource_id,
            engine: record.settings.engine,
            id,
        });
    let of_multi_az: Vec<StoredRecord<Snapshot>> = context.list().await?;
    let of_multi_az = of_multi_az
        .into_iter()
        .filter_map(|StoredRecord { id, record, .. }| {
            Some(ClusterSnapshotView {
                element: multi_az::snapshot(context, &id, &record),
                kind: record.kind(),
                cluster: reported_name(&record.instance).to_owned(),
                cluster_resource_id: record.instance_resource_id,
                engine: record.settings.engine,
                id: cluster_named(&id)?.to_owned(),
            })
        });
    let mut all: Vec<ClusterSnapshotView> = of_aurora.chain(of_multi_az).collect();
    all.sort_by(|a, b| a.id.cmp(&b.id));
    Ok(all)
}
