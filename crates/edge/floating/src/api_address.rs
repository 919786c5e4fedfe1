//! Gives the region's API a floating address, once all nodes have registered their pool.

use std::net::IpAddr;
use std::time::Duration;

use quorate_control::{Catalog, Txn, key_of};
use quorate_network::{AddressAllocator, ApiAddress, PublishedNetworkSnapshot};

use crate::address_conflict_probe::probe;

const AT_ONCE: usize = 4;
const RETRY: Duration = Duration::from_secs(1);
/// The pause after a search in which every address was taken.
const RETRY_SEARCH: Duration = Duration::from_secs(10);

/// Runs until the future is dropped. Every node that can hold addresses does this, and the first commit wins.
pub(crate) async fn choose_api_address(catalog: Catalog) {
    let keys = [
        PublishedNetworkSnapshot::keys(),
        vec![key_of::<ApiAddress>("")],
    ]
    .concat();
    let mut changes = catalog.view().watch(&keys);
    loop {
        changes.mark_unchanged();
        let pause = choose(&catalog).await.unwrap_or_else(|error| {
            tracing::debug!(%error, "the API has no floating address yet");
            Some(RETRY)
        });
        tokio::select! {
            changed = changes.changed() => if changed.is_err() { return },
            () = tokio::time::sleep(pause.unwrap_or_default()), if pause.is_some() => {}
        }
    }
}

/// Returns the pause before the next attempt, if one is needed.
async fn choose(
    catalog: &Catalog,
) -> Result<Option<Duration>, Box<dyn std::error::Error + Send + Sync>> {
    let view = catalog.view();
    let mut pool = PublishedNetworkSnapshot::read(view)?.pool();
    if pool.is_empty() || view.read::<ApiAddress>(ApiAddress::ID)?.is_some() {
        return Ok(None);
    }
    let allocator = AddressAllocator::read(view)?;
    let unused: Vec<IpAddr> = pool
        .extract_if(.., |it| allocator.users(*it) == 0)
        .collect();
    let mut free = None;
    for some in unused.chunks(AT_ONCE) {
        let occupied = probe(some).await?;
        free = some.iter().find(|it| !occupied.contains(it));
        if free.is_some() {
            break;
        }
    }
    // Without a free address, the API shares an endpoint's.
    let Some(address) = free.or(pool.first()) else {
        return Ok(Some(RETRY_SEARCH));
    };
    catalog
        .commit(Txn::new().insert(ApiAddress::ID, &ApiAddress(*address)))
        .await?;
    Ok(None)
}
