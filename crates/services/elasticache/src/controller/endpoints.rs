//! Reconciles a cache's endpoint records with its members.

use quorate_control::{PlannedCatalogChange, StoredRecord, Txn};

use crate::controller::inputs::ControllerInputs;
use crate::controller::plan::is_endpoint_of;
use crate::decide::endpoints::{decide_endpoints, name_nodes};
use crate::model::Cache;

/// Writes the endpoint records that are not as they should be, and removes those of members that are gone.
pub(crate) fn plan_endpoints(
    world: &ControllerInputs,
    stored: &StoredRecord<Cache>,
) -> Option<PlannedCatalogChange> {
    let cache = &stored.record;
    // Wait until a newly elected catalog leader has heard from all of the cache's hosts. Otherwise the election would change
    // endpoints and disconnect clients.
    let members = cache
        .topology
        .shards
        .values()
        .flat_map(|shard| shard.members.values());
    if members
        .filter_map(|member| member.node.as_ref())
        .any(|node| world.roster.is_awaited(node))
    {
        return None;
    }
    let prefix = format!("elasticache:{}", stored.id);
    let own = world
        .endpoints
        .with_prefix(&prefix)
        .filter(|endpoint| is_endpoint_of(&endpoint.id, &stored.id));
    let own: Vec<_> = own.map(|endpoint| (&endpoint.id, endpoint)).collect();
    let present = own
        .iter()
        .map(|(id, endpoint)| ((*id).clone(), endpoint.record.clone()))
        .collect();
    let gateway = world.config.endpoint_address;
    let mut wanted = decide_endpoints(
        &stored.id,
        cache,
        &world.observed_states(cache),
        &present,
        gateway,
    );
    if let Some(region) = &world.config.delegated_region {
        name_nodes(&mut wanted, region, gateway);
    }
    let mut txn = Txn::new().require(stored);
    let mut changed = Vec::new();
    for (id, endpoint) in &wanted {
        let present = world.endpoints.get(id);
        if present.is_some_and(|present| present.record == *endpoint) {
            continue;
        }
        txn = match present {
            Some(present) => txn.replace(present, endpoint),
            None => txn.insert(id, endpoint),
        };
        changed.push(id.as_str());
    }
    for (id, present) in own {
        if !wanted.contains_key(id) {
            txn = txn.remove(present);
            changed.push(id);
        }
    }
    (!changed.is_empty()).then(|| PlannedCatalogChange {
        what: format!("endpoints {}", changed.join(", ")),
        txn,
    })
}
