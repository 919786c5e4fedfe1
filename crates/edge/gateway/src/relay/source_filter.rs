//! Applies one region's security groups to the gateway's endpoints.
//!
//! The relay checks the connections that it accepts, which needs no privilege. Only the kernel can check those that bypass it.

use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard};

use quorate_control::EndpointAddress;
use quorate_firewall::{FilterRulesByPort, Firewall, PortRule};
use quorate_network::SourceRestriction;
use tokio::task::AbortHandle;

use crate::relay::config::RelayConfig;

type EndpointSourceRestrictions = BTreeMap<EndpointAddress, SourceRestriction>;

/// The sources that a region's endpoints admit, and the clients that were admitted.
#[derive(Default)]
pub(crate) struct SecurityGroupFilter {
    state: Mutex<SecurityGroupFilterState>,
    firewall: Mutex<Firewall>,
}

#[derive(Default)]
struct SecurityGroupFilterState {
    restrictions: EndpointSourceRestrictions,
    /// Whether the kernel enforces `restrictions` too.
    is_in_kernel: bool,
    clients: HashMap<u64, (ConnectionAddresses, AbortHandle)>,
    next: u64,
    /// The connections that the relay has refused, by resource.
    refusals: BTreeMap<String, u64>,
}

/// The two ends of an accepted connection.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ConnectionAddresses {
    pub(crate) at: EndpointAddress,
    pub(crate) peer: IpAddr,
    pub(crate) local: IpAddr,
}

impl ConnectionAddresses {
    fn refused_by<'a>(
        &self,
        restrictions: &'a EndpointSourceRestrictions,
    ) -> Option<&'a SourceRestriction> {
        let restriction = restrictions.get(&self.at);
        restriction.filter(|it| !it.admits(self.peer, self.local))
    }
}

/// A client's registration with the filter, removed when dropped.
pub(crate) struct SourceFilterRegistration(Arc<SecurityGroupFilter>, u64);

impl Drop for SourceFilterRegistration {
    fn drop(&mut self) {
        self.0.state().clients.remove(&self.1);
    }
}

impl SecurityGroupFilter {
    fn state(&self) -> MutexGuard<'_, SecurityGroupFilterState> {
        self.state.lock().expect("no holder of the lock panics")
    }

    fn firewall(&self) -> MutexGuard<'_, Firewall> {
        self.firewall.lock().expect("no holder of the lock panics")
    }

    /// Whether a client may connect. Counts it if not.
    pub(crate) fn admits(&self, client: ConnectionAddresses) -> bool {
        let state = &mut *self.state();
        let refusing = client.refused_by(&state.restrictions);
        if let Some(restriction) = refusing {
            *state
                .refusals
                .entry(restriction.resource.clone())
                .or_default() += 1;
        }
        refusing.is_none()
    }

    /// Has a client's task aborted once its source is no longer admitted. None if that is so already.
    pub(crate) fn register(
        self: &Arc<Self>,
        client: ConnectionAddresses,
        task: AbortHandle,
    ) -> Option<SourceFilterRegistration> {
        let mut state = self.state();
        if client.refused_by(&state.restrictions).is_some() {
            return None;
        }
        state.next += 1;
        let number = state.next;
        state.clients.insert(number, (client, task));
        Some(SourceFilterRegistration(self.clone(), number))
    }

    /// Whether connections to an endpoint would be checked if they bypassed the relay.
    pub(crate) fn allows_bypass(&self, at: EndpointAddress) -> bool {
        let state = self.state();
        state.is_in_kernel || !state.restrictions.contains_key(&at)
    }

    /// Sets the restrictions, and ends the connections that they do not admit. Returns whether they have changed.
    pub(crate) async fn restrict(
        self: &Arc<Self>,
        restrictions: EndpointSourceRestrictions,
        config: &RelayConfig,
    ) -> bool {
        if self.state().restrictions == restrictions {
            return false;
        }
        let rule = |(at, it): (&EndpointAddress, &SourceRestriction)| {
            let (label, sources) = (it.resource.clone(), it.sources.clone());
            (config.listens_at(*at), PortRule { label, sources })
        };
        let rules: FilterRulesByPort = restrictions.iter().map(rule).collect();
        let is_exact = rules.keys().all(|at| !at.ip().is_unspecified());
        let filter = self.clone();
        let applied = tokio::task::spawn_blocking(move || filter.firewall().apply(&rules)).await;
        let applied = applied.map_err(std::io::Error::other).flatten();
        if let Err(error) = &applied {
            tracing::info!(%error, "the kernel does not filter, so connections to endpoints with security groups are relayed");
        }
        let mut state = self.state();
        let refused = state
            .clients
            .values()
            .filter(|(client, _)| client.refused_by(&restrictions).is_some());
        let tasks: Vec<AbortHandle> = refused.map(|(_, task)| task.clone()).collect();
        state
            .refusals
            .retain(|resource, _| restrictions.values().any(|it| it.resource == *resource));
        (state.restrictions, state.is_in_kernel) = (restrictions, applied.is_ok() && is_exact);
        drop(state);
        tasks.iter().for_each(AbortHandle::abort);
        true
    }

    /// The connections that the relay and the kernel have refused, by resource.
    pub(crate) fn refusals(&self) -> BTreeMap<String, u64> {
        let mut all = self.firewall().refusals().unwrap_or_else(|error| {
            tracing::warn!(%error, "the kernel's count of refused connections cannot be read");
            BTreeMap::new()
        });
        let state = self.state();
        for restriction in state.restrictions.values() {
            all.entry(restriction.resource.clone()).or_default();
        }
        for (resource, count) in &state.refusals {
            *all.entry(resource.clone()).or_default() += count;
        }
        all
    }
}
