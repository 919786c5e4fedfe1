//! `endpoints`: moves existing endpoints to floating addresses, or back.

use std::collections::BTreeSet;
use std::net::IpAddr;

use anyhow::{Context, bail};

use quorate_control::{CatalogError, EndpointAddress, ResourceNetworkExposure, Txn};
use quorate_floating::find_occupied;
use quorate_installation::host_invitation::load_config;
use quorate_installation::network_settings::{EXPOSING_SERVICES, read_status};
use quorate_installation::region_rpc_clients::GatewayInternalRpcClients;
use quorate_network::{
    AddressAllocator, ApiAddress, EndpointAddressChange, EndpointReaddressingPlanner,
    PublishedNetworkSnapshot,
};

use crate::cli::{EndpointsCommand, EndpointsMoveArgs};
use crate::output::{print_table, say};

const API: &str = "api";
const NO_PROBE: &str = "no node can check whether the new addresses are free";
/// Controllers write the resources' records too, so a move may have to be planned again.
const ATTEMPTS_MAX: usize = 10;

/// Runs `quorate endpoints`.
pub(crate) async fn endpoints(command: EndpointsCommand) -> anyhow::Result<()> {
    let EndpointsCommand::Move(mut args) = command;
    let layout = args.data.layout()?;
    let region =
        GatewayInternalRpcClients::follow(&layout, &layout.pick_region(args.region.clone())?)?;
    let status = read_status(&region.remote).await?;
    let taken = status.addresses.iter().filter(|it| it.rival.is_some());
    let mut mover = MoveEndpointsCommand {
        occupied: taken.map(|it| it.address).collect(),
        ports: load_config(&layout, None)?.endpoint_ports,
        region,
    };
    let moves_api = args.resources.extract_if(.., |it| it == API).count() > 0 || args.all;
    let moves = mover.run(&args).await?;
    let place = |at: EndpointAddress| {
        at.host
            .map_or(format!("GATEWAY:{}", at.port), |_| at.to_string())
    };
    let row = |it: &EndpointAddressChange| [it.resource.clone(), place(it.from), place(it.to)];
    let mut rows: Vec<_> = moves.iter().map(row).collect();
    if let Some(from) = status.api.filter(|_| moves_api)
        && let Some(to) = mover.move_api(from, &moves, args.dry_run).await?
    {
        rows.push([API.to_owned(), from.to_string(), to.to_string()]);
    }
    if rows.is_empty() {
        say("No endpoint can have a better address than it has.");
    } else {
        print_table(["RESOURCE", "FROM", "TO"], rows);
    }
    if args.dry_run {
        say("Nothing was changed.");
    }
    Ok(())
}

struct MoveEndpointsCommand {
    region: GatewayInternalRpcClients,
    /// The addresses at which other machines answer.
    occupied: BTreeSet<IpAddr>,
    ports: (u16, u16),
}

impl MoveEndpointsCommand {
    /// Moves all chosen resources in one transaction.
    async fn run(
        &mut self,
        args: &EndpointsMoveArgs,
    ) -> anyhow::Result<Vec<EndpointAddressChange>> {
        let catalog = self.region.remote.catalog();
        let mut free = BTreeSet::new();
        for _ in 0..ATTEMPTS_MAX {
            let moves = self.plan(args, &mut free).await?;
            if args.dry_run || moves.is_empty() {
                return Ok(moves);
            }
            let Some(txn) =
                EndpointAddressChange::transaction(&moves, catalog.view(), EXPOSING_SERVICES)?
            else {
                continue;
            };
            match catalog.commit(txn).await {
                Ok(_) => return Ok(moves),
                Err(CatalogError::Conflict { .. }) => {}
                Err(error) => return Err(error.into()),
            }
        }
        bail!("the resources keep changing, so none was moved. Try again, or name fewer")
    }

    /// Gives the API another address if its own has left the pool, or another machine has it. Returns the new one.
    async fn move_api(
        &self,
        from: IpAddr,
        moves: &[EndpointAddressChange],
        is_dry_run: bool,
    ) -> anyhow::Result<Option<IpAddr>> {
        let catalog = self.region.remote.catalog();
        let mut allocator = AddressAllocator::read(catalog.view())?;
        self.occupied.iter().for_each(|it| allocator.exclude(*it));
        moves.iter().for_each(|it| allocator.take(it.to));
        if allocator.offers(from) {
            return Ok(None);
        }
        let hosts = PublishedNetworkSnapshot::read(catalog.view())?;
        for to in allocator.spare() {
            let found = find_occupied(&hosts, &self.region.caller, &[to]).await;
            if found.context(NO_PROBE)?.is_empty() {
                if !is_dry_run {
                    catalog
                        .commit(Txn::new().put(ApiAddress::ID, &ApiAddress(to)))
                        .await?;
                }
                return Ok(Some(to));
            }
        }
        eprintln!(
            "The API stays at {from} for as long as a host lists it, because the pool has no other address for it."
        );
        Ok(None)
    }

    /// Plans until all new addresses are known to be free. `free` has those that were probed.
    async fn plan(
        &mut self,
        args: &EndpointsMoveArgs,
        free: &mut BTreeSet<IpAddr>,
    ) -> anyhow::Result<Vec<EndpointAddressChange>> {
        let catalog = self.region.remote.catalog();
        loop {
            let view = catalog.current_view().await?;
            let mut planner = EndpointReaddressingPlanner::read(
                view,
                self.occupied.clone(),
                self.ports.0..=self.ports.1,
            )?;
            let spare = planner.spare();
            let mut moves = Vec::new();
            for exposure in choose(EXPOSING_SERVICES.exposures(view)?, args)? {
                moves.extend(planner.plan(&exposure)?);
            }
            let hosts = moves.iter().filter_map(|it| it.to.host);
            let unknown =
                Vec::from_iter(hosts.filter(|it| spare.contains(it) && !free.contains(it)));
            if unknown.is_empty() {
                return Ok(moves);
            }
            let found = find_occupied(
                &PublishedNetworkSnapshot::read(view)?,
                &self.region.caller,
                &unknown,
            )
            .await;
            let found = found.context(NO_PROBE)?;
            free.extend(unknown.into_iter().filter(|it| !found.contains(it)));
            self.occupied.extend(found);
        }
    }
}

/// The resources that the command names.
fn choose(
    mut all: Vec<ResourceNetworkExposure>,
    args: &EndpointsMoveArgs,
) -> anyhow::Result<Vec<ResourceNetworkExposure>> {
    let mut chosen = BTreeSet::new();
    for name in &args.resources {
        let name = name.to_lowercase();
        let is_named =
            |it: &&String| **it == name || it.split_once('/').is_some_and(|it| it.1 == name);
        match Vec::from_iter(all.iter().map(|it| &it.resource).filter(is_named).cloned()) {
            found if found.len() == 1 => chosen.extend(found),
            found if found.is_empty() => {
                bail!("no instance, cluster, proxy or cache is named {name}")
            }
            found => bail!(
                "{name} stands for several resources: name one of {}",
                found.join(", ")
            ),
        }
    }
    all.retain(|it| args.all || chosen.contains(&it.resource));
    Ok(all)
}
