//! The fields of a `DBClusterEndpoint`.

use std::collections::BTreeSet;

use quorate_control::Stored;
use quorate_rds::clusters::model::{Cluster, CustomEndpoint, CustomEndpointMembers};
use quorate_rds::clusters::records::{custom_endpoint_id, reader_endpoint_id, writer_endpoint_id};
use quorate_wire::xml::Element;

use crate::Context;

/// The response fields of a custom endpoint.
pub(super) fn custom(
    context: &Context<'_>,
    cluster: &Stored<Cluster>,
    name: &str,
    endpoint: &CustomEndpoint,
    status: &str,
) -> Vec<Element> {
    let id = custom_endpoint_id(name);
    let reported = context.address(&id, endpoint.at, cluster.record.endpoints.writer.port);
    let none = BTreeSet::new();
    let (members, excluded) = match &endpoint.members {
        CustomEndpointMembers::Static(names) => (names, &none),
        CustomEndpointMembers::AllBut(names) => (&none, names),
    };
    vec![
        Element::text("DBClusterEndpointIdentifier", name),
        Element::text("DBClusterIdentifier", &cluster.id),
        Element::text("DBClusterEndpointResourceIdentifier", &endpoint.resource_id),
        Element::text("Endpoint", reported),
        Element::text("Status", status),
        Element::text("EndpointType", "CUSTOM"),
        Element::text("CustomEndpointType", endpoint.kind.as_str()),
        Element::texts("StaticMembers", "member", members),
        Element::texts("ExcludedMembers", "member", excluded),
        Element::text(
            "DBClusterEndpointArn",
            context.arn("cluster-endpoint", name),
        ),
    ]
}

/// The type and response fields of a cluster's writer and reader endpoints.
pub(super) fn built_in(
    context: &Context<'_>,
    cluster: &Stored<Cluster>,
) -> [(&'static str, Vec<Element>); 2] {
    let element = |kind: &'static str, address: String| {
        let fields = vec![
            Element::text("DBClusterIdentifier", &cluster.id),
            Element::text("Endpoint", address),
            Element::text("Status", "available"),
            Element::text("EndpointType", kind),
        ];
        (kind, fields)
    };
    let endpoints = &cluster.record.endpoints;
    [
        ("WRITER", writer_endpoint_id(&cluster.id), endpoints.writer),
        ("READER", reader_endpoint_id(&cluster.id), endpoints.reader),
    ]
    .map(|(kind, id, at)| element(kind, context.address(&id, at, endpoints.writer.port)))
}
