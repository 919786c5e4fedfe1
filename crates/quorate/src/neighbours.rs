//! A node's RPC handlers for linked regions: databases, backups and permissions.

use quorate_control::Links;
use quorate_rds::regions::CrossRegionHandlers;
use quorate_region::EngineIssuer;
use quorate_region::transport::Router;

use crate::agents::AgentParts;

pub(crate) fn route(parts: &AgentParts<'_>, issuer: EngineIssuer, router: &mut Router) {
    let links = Links::new(parts.catalog.view().clone());
    let reception = CrossRegionHandlers {
        catalog: parts.catalog.clone(),
        archive: parts.archive.cloned(),
        move_cluster_manifest: quorate_aurora::agent::move_manifest,
    };
    quorate_rds::regions::route(&reception, &links, issuer, router);
    quorate_neighbours::offer_objects(&links, router, reception.archive, reception.catalog);
    crate::owners::route(parts.catalog.clone(), &links, router);
}
