//! A node's RPC handlers for linked regions: databases, backups and permissions.

use quorate_control::CrossRegionCaller;
use quorate_rds::cross_region::CrossRegionHandlerContext;
use quorate_region::EngineCertificateIssuer;
use quorate_region::transport::RpcRouter;

use crate::agents::AgentStartupInputs;

pub(crate) fn route(
    parts: &AgentStartupInputs<'_>,
    issuer: EngineCertificateIssuer,
    router: &mut RpcRouter,
) {
    let links = CrossRegionCaller::new(parts.catalog.view().clone());
    let reception = CrossRegionHandlerContext {
        catalog: parts.catalog.clone(),
        archive: parts.archive.cloned(),
        move_cluster_manifest: quorate_aurora::agent::move_manifest,
    };
    quorate_rds::cross_region::route(&reception, &links, issuer, router);
    quorate_neighbours::offer_objects(&links, router, reception.archive, reception.catalog);
    crate::resource_authorization_lookup::route(parts.catalog.clone(), &links, router);
}
