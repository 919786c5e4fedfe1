//! Cuts the links between regions for FIS experiments. A link returns to its previous state once the last experiment releases it.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use quorate_base::RegionName;
use quorate_control::{Catalog, CatalogError, CrossRegionCaller, Record, RegionLink, Txn, retry};
use quorate_fis::FaultError;

use crate::fis::fault_injector::FisRegionClients;

/// The FIS faults (holds) that keep an inter-region link cut. The record changes in one transaction with the link. Id in the
/// catalog: the link's.
#[derive(Clone, Serialize, Deserialize)]
struct LinkCutHolds {
    holds: BTreeSet<String>,
    /// Whether the link was already cut manually before any FIS experiment cut it.
    was_cut: bool,
}

impl Record for LinkCutHolds {
    const TABLE: &'static str = "fis/cut";
    const VERSION: u32 = 1;
}

/// Cuts a region's links to other regions for an FIS fault, and describes what is affected.
pub(super) async fn isolate(
    own: &FisRegionClients,
    others: &[RegionName],
    served: &[FisRegionClients],
    hold: &str,
) -> Result<String, FaultError> {
    for (from, to) in links_to_cut(own, others, served) {
        change(from, to, hold, true).await?;
    }
    let names: Vec<&str> = others.iter().map(RegionName::as_str).collect();
    let mut said = format!(
        "Quorate cut the links between {} and {}, so all their global tables were paused.",
        own.name,
        names.join(", ")
    );
    for other in others {
        if !served.iter().any(|reach| reach.name == *other) {
            said += &format!(" This gateway does not serve {other}, so its writes still arrived.");
        }
    }
    Ok(said)
}

/// Ends one FIS fault's cut of every link, even if one region does not respond.
pub(super) async fn rejoin(
    own: &FisRegionClients,
    others: &[RegionName],
    served: &[FisRegionClients],
    hold: &str,
) -> Result<(), FaultError> {
    let mut result = Ok(());
    for (from, to) in links_to_cut(own, others, served) {
        result = result.and(change(from, to, hold, false).await);
    }
    Ok(result?)
}

/// Lists the inter-region links that isolating the region `own` must cut, each as its source and destination. They lead from `own`
/// to each of `others`, and back from those of them that this gateway serves.
fn links_to_cut<'a>(
    own: &'a FisRegionClients,
    others: &'a [RegionName],
    served: &'a [FisRegionClients],
) -> Vec<(&'a FisRegionClients, &'a RegionName)> {
    let back = served.iter().filter(|reach| others.contains(&reach.name));
    let forth = others.iter().map(|other| (own, other));
    forth.chain(back.map(|from| (from, &own.name))).collect()
}

async fn change(
    from: &FisRegionClients,
    to: &RegionName,
    hold: &str,
    holds: bool,
) -> Result<(), CatalogError> {
    let catalog = from.remote.catalog();
    let revision = retry(|| async {
        let txn = transaction(&catalog, to.as_str(), hold, holds).await?;
        catalog.commit(txn).await
    });
    CrossRegionCaller::wait_until_seen(catalog.view(), &from.caller, revision.await?).await
}

async fn transaction(
    catalog: &Catalog,
    to: &str,
    hold: &str,
    holds: bool,
) -> Result<Txn, CatalogError> {
    let Some(link) = catalog.read::<RegionLink>(to).await? else {
        return Ok(Txn::new().discard::<LinkCutHolds>(to));
    };
    // Every change of a link's `LinkCutHolds` record also rewrites the link's own record. A condition on that record's revision therefore
    // guards both against concurrent changes.
    let before = catalog
        .read::<LinkCutHolds>(to)
        .await?
        .map(|stored| stored.record);
    let mut cut = before.unwrap_or(LinkCutHolds {
        holds: BTreeSet::new(),
        was_cut: link.record.is_cut,
    });
    let mut changed = link.record.clone();
    if holds {
        cut.holds.insert(hold.to_owned());
        changed.is_cut = true;
    } else if cut.holds.remove(hold) && cut.holds.is_empty() {
        changed.is_cut &= cut.was_cut;
    }
    let txn = Txn::new().replace(&link, &changed);
    Ok(if cut.holds.is_empty() {
        txn.discard::<LinkCutHolds>(to)
    } else {
        txn.put(to, &cut)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_link_is_as_before_once_its_last_hold_ends() {
        for was_cut in [false, true] {
            let catalog = Catalog::in_memory();
            let link = RegionLink {
                is_cut: was_cut,
                ..RegionLink::default()
            };
            catalog.commit(Txn::new().put("eu", &link)).await.unwrap();
            for (hold, holds, is_cut) in [
                ("never", false, was_cut),
                ("one", true, true),
                ("two", true, true),
                ("one", false, true),
                ("one", false, true),
                ("two", false, was_cut),
            ] {
                let txn = transaction(&catalog, "eu", hold, holds).await.unwrap();
                catalog.commit(txn).await.unwrap();
                let link = catalog.read::<RegionLink>("eu").await.unwrap().unwrap();
                assert_eq!(link.record.is_cut, is_cut, "{was_cut} {hold} {holds}");
            }
            assert!(catalog.list::<LinkCutHolds>().await.unwrap().is_empty());
        }
    }
}
