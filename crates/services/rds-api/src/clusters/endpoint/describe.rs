//! `DescribeDBClusterEndpoints`.

use quorate_control::StoredRecord;
use quorate_rds::clusters::model::Cluster;
use quorate_wire::marker_pagination::MarkerPageRequest;
use quorate_wire::xml::XmlElement;

use crate::clusters::cluster;
use crate::clusters::endpoint::xml;
use crate::filter::DescribeFilters;
use crate::{HandlerResult, RequestContext};

const FILTERS: [&str; 4] = [
    "db-cluster-endpoint-custom-type",
    "db-cluster-endpoint-id",
    "db-cluster-endpoint-status",
    "db-cluster-endpoint-type",
];
const STATUS: &str = "available";

/// A cluster endpoint, with the attributes that filters match.
struct ClusterEndpointView {
    key: String,
    id: Option<String>,
    kind: &'static str,
    custom_kind: Option<&'static str>,
    fields: Vec<XmlElement>,
}

/// `DescribeDBClusterEndpoints`.
pub(crate) async fn describe(context: &RequestContext<'_>) -> HandlerResult {
    let params = &context.params;
    let page = MarkerPageRequest::read(params)?;
    let filters = DescribeFilters::read(params, &FILTERS)?;
    let clusters: Vec<StoredRecord<Cluster>> = match params.text("DBClusterIdentifier") {
        Some(name) => vec![cluster::find(context, name).await?],
        None => context.list().await?,
    };
    let mut listed: Vec<ClusterEndpointView> =
        clusters.iter().flat_map(|c| all(context, c)).collect();
    if let Some(name) = params.text("DBClusterEndpointIdentifier") {
        let name = Some(name.to_ascii_lowercase());
        listed.retain(|endpoint| endpoint.id == name);
    }
    listed.retain(|endpoint| {
        filters.pass(|name, value| match name {
            "db-cluster-endpoint-type" => value.eq_ignore_ascii_case(endpoint.kind),
            "db-cluster-endpoint-custom-type" => endpoint
                .custom_kind
                .is_some_and(|kind| value.eq_ignore_ascii_case(kind)),
            "db-cluster-endpoint-id" => endpoint
                .id
                .as_ref()
                .is_some_and(|id| value.eq_ignore_ascii_case(id)),
            _ => value == STATUS,
        })
    });
    let page = page.cut(listed, |endpoint| endpoint.key.clone());
    Ok(page.into_result("DBClusterEndpoints", |endpoint| {
        XmlElement::new("DBClusterEndpointList").with_all(endpoint.fields)
    }))
}

fn all(context: &RequestContext<'_>, cluster: &StoredRecord<Cluster>) -> Vec<ClusterEndpointView> {
    let built_in = xml::built_in(context, cluster).map(|(kind, fields)| ClusterEndpointView {
        key: format!("{}/{kind}", cluster.id),
        id: None,
        kind,
        custom_kind: None,
        fields,
    });
    let custom = cluster.record.endpoints.custom.iter();
    let custom = custom.map(|(name, endpoint)| ClusterEndpointView {
        key: format!("{}/a-{name}", cluster.id),
        id: Some(name.clone()),
        kind: "CUSTOM",
        custom_kind: Some(endpoint.kind.as_str()),
        fields: xml::custom(context, cluster, name, endpoint, STATUS),
    });
    let mut all: Vec<ClusterEndpointView> = built_in.into_iter().chain(custom).collect();
    all.sort_by(|a, b| a.key.cmp(&b.key));
    all
}
