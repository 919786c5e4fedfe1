//! The fields of a `DBClusterEndpoint`.

use std::collections::BTreeSet;

use quorate_control::StoredRecord;
use quorate_rds::clusters::model::{Cluster, CustomEndpoint, CustomEndpointMembers};
use quorate_rds::clusters::record_changes::{
    custom_endpoint_id, reader_endpoint_id, writer_endpoint_id,
};
use quorate_wire::xml::XmlElement;

use crate::RequestContext;

/// The response fields of a custom endpoint.
pub(super) fn custom(
    context: &RequestContext<'_>,
    cluster: &StoredRecord<Cluster>,
    name: &str,
    endpoint: &CustomEndpoint,
    status: &str,
) -> Vec<XmlElement> {
    let id = custom_endpoint_id(name);
    let reported = context.address(&id, endpoint.at, cluster.record.endpoints.writer.port);
    let none = BTreeSet::new();
    let (members, excluded) = match &endpoint.members {
        CustomEndpointMembers::Static(names) => (names, &none),
        CustomEndpointMembers::AllBut(names) => (&none, names),
    };
    vec![
        XmlElement::text("DBClusterEndpointIdentifier", name),
        XmlElement::text("DBClusterIdentifier", &cluster.id),
        XmlElement::text("DBClusterEndpointResourceIdentifier", &endpoint.resource_id),
        XmlElement::text("Endpoint", reported),
        XmlElement::text("Status", status),
        XmlElement::text("EndpointType", "CUSTOM"),
        XmlElement::text("CustomEndpointType", endpoint.kind.as_str()),
        XmlElement::texts("StaticMembers", "member", members),
        XmlElement::texts("ExcludedMembers", "member", excluded),
        XmlElement::text(
            "DBClusterEndpointArn",
            context.arn("cluster-endpoint", name),
        ),
    ]
}

/// The type and response fields of a cluster's writer and reader endpoints.
pub(super) fn built_in(
    context: &RequestContext<'_>,
    cluster: &StoredRecord<Cluster>,
) -> [(&'static str, Vec<XmlElement>); 2] {
    let element = |kind: &'static str, address: String| {
        let fields = vec![
            XmlElement::text("DBClusterIdentifier", &cluster.id),
            XmlElement::text("Endpoint", address),
            XmlElement::text("Status", "available"),
            XmlElement::text("EndpointType", kind),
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
