//! A node's work on its host's network: it holds floating addresses, and filters its engines' ports.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use quorate_control::{NodeLeaseHandle, View};
use quorate_firewall::{FilterRulesByPort, Firewall, PortRule};
use quorate_floating::{FloatingAddressDriver, FloatingDriverDependencies};
use quorate_installation::network_settings::EXPOSING_SERVICES;
use quorate_network::{FIREWALL_WARNING, REFUSALS_KEY, SourceRestrictionsByPort};
use quorate_region::transport::RpcRouter;

use super::keep_registered;
use crate::agents::AgentStartupInputs;
use crate::thread_pools::OwnedTokioRuntime;

/// The interval at which refusals are counted, and a failed change is tried again.
const COUNT_EVERY: Duration = Duration::from_secs(2);

/// Spawns the node's network tasks. `is_alone` is set once no other process runs as this node, and `stopping` when it stops.
pub(crate) fn spawn_network(
    parts: &AgentStartupInputs<'_>,
    (is_alone, stopping): (&CancellationToken, &CancellationToken),
    router: &mut RpcRouter,
    tasks: &mut JoinSet<()>,
) -> io::Result<()> {
    let (own, config) = (parts.own, parts.config.clone());
    let address = own.info.address.ip();
    // Only this host reaches a loopback address, and it always passes.
    if !address.is_loopback() {
        tasks.spawn(filter_engines(
            parts.catalog.view().clone(),
            address,
            parts.lease.clone(),
        ));
    }
    let mut driving = None;
    if !config.floating_addresses.is_empty() {
        let driver = FloatingDriverDependencies {
            node: own.info.id.clone(),
            pool: config.floating_pool(),
            ranges: config.floating_addresses.clone(),
            api_port: config.api.port(),
            catalog: parts.catalog.clone(),
            lease: parts.lease.clone(),
            lease_length: config.lease().lease(),
            caller: Arc::new(own.caller.separate()),
            stopping: stopping.clone(),
        };
        driving = Some((
            OwnedTokioRuntime::start_awaited("addresses")?,
            FloatingAddressDriver::new(driver, router),
        ));
    }
    let settings = move |sources| config.node_settings(sources);
    let registering = keep_registered(parts.catalog.clone(), own.info.id.to_string(), settings);
    let is_alone = is_alone.clone();
    tasks.spawn(async move {
        is_alone.cancelled().await;
        let holding = async {
            if let Some((threads, driver)) = driving {
                threads.run(driver.run()).await;
            }
        };
        tokio::join!(registering, holding);
    });
    Ok(())
}

/// Has the kernel admit only the sources of their security groups to the engines at `address`, until the future is dropped.
async fn filter_engines(view: View, address: IpAddr, lease: NodeLeaseHandle) {
    let mut changes = view.watch(&SourceRestrictionsByPort::keys(EXPOSING_SERVICES));
    let mut recent = lease.recent_ports().watch();
    let mut firewall = Firewall::default();
    let mut rules = FilterRulesByPort::new();
    loop {
        changes.mark_unchanged();
        let ports = recent.borrow_and_update().clone();
        match SourceRestrictionsByPort::read(&view, EXPOSING_SERVICES) {
            Ok(admission) => {
                let restricted = admission.servers_at(address, ports).into_iter();
                rules = restricted
                    .map(|(at, it)| {
                        (
                            at,
                            PortRule {
                                label: it.resource,
                                sources: it.sources,
                            },
                        )
                    })
                    .collect();
            }
            Err(error) => {
                tracing::error!(%error, "the security groups cannot be read: they stay unchanged")
            }
        }
        loop {
            let (wanted, lease) = (rules.clone(), lease.clone());
            let applying = tokio::task::spawn_blocking(move || {
                apply(&mut firewall, &wanted, &lease);
                firewall
            });
            firewall = applying.await.expect("the firewall does not panic");
            tokio::select! {
                Ok(()) = changes.changed() => break,
                Ok(()) = recent.changed() => break,
                () = tokio::time::sleep(COUNT_EVERY), if !rules.is_empty() => {}
            }
        }
    }
}

fn apply(firewall: &mut Firewall, rules: &FilterRulesByPort, lease: &NodeLeaseHandle) {
    let counted = firewall.apply(rules).and_then(|()| firewall.refusals());
    let warning = counted.as_ref().err().map(|error| {
        format!("Security groups do not protect the engines' own ports on this host: that needs nftables in the kernel, and CAP_NET_ADMIN ({error}).")
    });
    lease.warn(FIREWALL_WARNING, warning);
    let mut counts = counted.unwrap_or_default();
    counts.retain(|_, count| *count > 0);
    let report =
        (!counts.is_empty()).then(|| serde_json::to_vec(&counts).expect("a report is plain data"));
    lease.observe(REFUSALS_KEY, report);
}
