//! Making and changing the links between regions.

use anyhow::{Context, ensure};

use quorate_base::RegionName;
use quorate_control::{CatalogError, CrossRegionCaller, DIRECTORY_ID, RegionLink, Txn};
use quorate_region::{AddressAndRevocationRecord, ProcessRole, ProcessTlsIdentity};

use crate::layout::DataFolder;
use crate::region_rpc_clients::GatewayInternalRpcClients;
use crate::region_setup::{load_ca, load_map};
use crate::wait_for_quorum::retry_until_quorum;

/// The longest delay that a link can be given.
pub const DELAY_MS_MAX: u64 = 60_000;

/// All ordered pairs of distinct regions.
pub fn pairs(
    regions: &[GatewayInternalRpcClients],
) -> impl Iterator<Item = (&GatewayInternalRpcClients, &GatewayInternalRpcClients)> {
    let all = regions
        .iter()
        .flat_map(move |from| regions.iter().map(move |to| (from, to)));
    all.filter(|(from, to)| from.name() != to.name())
}

/// Links regions that were all made in this folder.
pub async fn link_all(
    layout: &DataFolder,
    regions: &[GatewayInternalRpcClients],
) -> anyhow::Result<()> {
    for (from, to) in pairs(regions) {
        let role = ProcessRole::Neighbour(from.name().clone());
        let directory = retry_until_quorum(async || {
            to.remote
                .catalog()
                .read::<AddressAndRevocationRecord>(DIRECTORY_ID)
                .await
        })
        .await?;
        let generation = directory.map_or(0, |stored| {
            stored.record.generations(&role.certificate_name()).issued
        });
        link(
            from,
            &ProcessTlsIdentity::issue(
                &load_ca(layout, to.name())?,
                &load_map(layout, to.name())?,
                role,
                generation,
            )?,
        )
        .await?;
    }
    Ok(())
}

/// Lets the region `from` call the region that issued `identity`. An injected cut or delay on the link is kept.
pub async fn link(
    from: &GatewayInternalRpcClients,
    identity: &ProcessTlsIdentity,
) -> anyhow::Result<()> {
    let own = from.name();
    let to = &identity.map.region;
    ensure!(
        identity.role == ProcessRole::Neighbour(own.clone()) && to != own,
        "this token is not for {own} as a neighbour: make one in the other region with `quorate region token --neighbour {own}`"
    );
    let before = read(from, to).await?.unwrap_or_default();
    Ok(write(
        from,
        to,
        &RegionLink {
            token: Some(identity.token().0),
            ..before
        },
    )
    .await?)
}

/// Changes the link from one region to another. The change is in effect on every live node when this returns.
pub async fn change(
    from: &GatewayInternalRpcClients,
    to: &RegionName,
    change: impl FnOnce(&mut RegionLink),
) -> anyhow::Result<()> {
    let mut link = read(from, to)
        .await?
        .with_context(|| format!("{} has no link to {to}", from.name()))?;
    change(&mut link);
    Ok(write(from, to, &link).await?)
}

async fn read(
    from: &GatewayInternalRpcClients,
    to: &RegionName,
) -> Result<Option<RegionLink>, CatalogError> {
    let stored = retry_until_quorum(async || from.remote.catalog().read(to.as_str()).await).await?;
    Ok(stored.map(|stored| stored.record))
}

async fn write(
    from: &GatewayInternalRpcClients,
    to: &RegionName,
    link: &RegionLink,
) -> Result<(), CatalogError> {
    let catalog = from.remote.catalog();
    let revision =
        retry_until_quorum(async || catalog.commit(Txn::new().put(to.as_str(), link)).await)
            .await?;
    CrossRegionCaller::wait_until_seen(catalog.view(), &from.caller, revision).await
}
