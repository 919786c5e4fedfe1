//! Keeps the relay's listeners, restrictions and names in sync with a region's catalog.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use quorate_base::RegionName;
use quorate_control::{CatalogError, DecodedTableCache, Endpoint, StoredRecord, View, key_of};
use quorate_network::{ApiAddress, SourceRestrictionsByPort};
use tokio::sync::{Notify, Semaphore};

use crate::relay::dns_zones::RegionDnsInputs;
use crate::relay::endpoint_connections::{EndpointConnections, EndpointTargetServers};
use crate::relay::listen::listen;
use crate::relay::source_filter::SecurityGroupFilter;
use crate::relay::state::{RelayEndpointState, RelayState};

impl RelayState {
    /// Runs until the future is dropped.
    pub(super) async fn follow(self: Arc<RelayState>, region: RegionName, view: View) {
        let own = vec![key_of::<Endpoint>(""), key_of::<ApiAddress>("")];
        let mut wakeup =
            view.watch(&[own, SourceRestrictionsByPort::keys(self.config.services)].concat());
        let mut endpoints = DecodedTableCache::default();
        let filter = Arc::<SecurityGroupFilter>::default();
        self.regions()
            .insert(region.clone(), (filter.clone(), RegionDnsInputs::default()));
        loop {
            wakeup.borrow_and_update();
            let mut ids = BTreeSet::new();
            if let Err(error) =
                endpoints.refresh_with(&view, |stored| ids.extend([stored.id.clone()]))
            {
                tracing::error!(%region, %error, "the endpoints cannot be read: they stay unchanged");
            }
            // Read the restrictions after the endpoints, so that they cover each of those.
            match SourceRestrictionsByPort::read(&view, self.config.services) {
                Ok(admission) => {
                    if filter.restrict(admission.endpoints, &self.config).await {
                        ids.extend(endpoints.iter().map(|stored| stored.id.clone()));
                    }
                }
                Err(error) => {
                    tracing::error!(%region, %error, "the security groups cannot be read: they stay unchanged")
                }
            }
            self.apply(&region, &filter, &endpoints, &ids);
            if let Err(error) = self.update_names(&region, &view, !ids.is_empty()) {
                tracing::error!(%region, %error, "the region's hosts cannot be read: names lead where they did");
            }
            if wakeup.changed().await.is_err() {
                return;
            }
        }
    }

    fn update_names(
        &self,
        region: &RegionName,
        view: &View,
        has_new_servers: bool,
    ) -> Result<(), CatalogError> {
        let names = RegionDnsInputs::read(view, &self.config)?;
        let mut has_changed = has_new_servers && names.follow_servers();
        if let Some((_, known)) = self.regions().get_mut(region).filter(|it| it.1 != names) {
            (*known, has_changed) = (names, true);
        }
        if has_changed {
            self.changes.send_modify(|version| *version += 1);
        }
        Ok(())
    }

    /// Reconciles these endpoints' listeners and targets with the region's catalog.
    fn apply(
        self: &Arc<RelayState>,
        region: &RegionName,
        filter: &Arc<SecurityGroupFilter>,
        endpoints: &DecodedTableCache<Endpoint>,
        ids: &BTreeSet<String>,
    ) {
        let mut lines = self.lines();
        let mut changed = false;

        // Remove endpoints before adding any: a new one may reuse a removed one's address.
        for id in ids {
            let key = (region.clone(), id.clone());
            let Some(line) = lines.get(&key) else {
                continue;
            };
            let why = match endpoints.get(id).map(|stored| &stored.record) {
                Some(record) if line.at == record.at && line.protocol == record.protocol => {
                    continue;
                }
                Some(_) => "endpoint changes its address or protocol",
                None => "endpoint is gone",
            };
            self.end(line, why);
            lines.remove(&key);
            changed = true;
        }
        for StoredRecord { id, record, .. } in
            ids.iter().filter_map(|id| endpoints.get(id)).cloned()
        {
            let targets = EndpointTargetServers {
                addresses: record.targets.clone(),
                epoch: record.epoch,
                direct: record.direct && filter.allows_bypass(record.at),
                draining: record.draining.clone(),
            };
            let key = (region.clone(), id);
            if let Some(line) = lines.get(&key) {
                self.turn(line, targets);
                line.slot.set_cluster(record.cluster);
                continue;
            }
            let line = self.begin(&key, filter, record, targets);
            lines.insert(key, line);
            changed = true;
        }
        drop(lines);
        if changed {
            self.changes.send_modify(|version| *version += 1);
        }
    }

    fn turn(&self, line: &RelayEndpointState, targets: EndpointTargetServers) {
        let before = line.slot.targets();
        let cut = line.slot.set(targets.clone());
        self.stats.cuts.fetch_add(cut as u64, Ordering::Relaxed);
        if before != targets {
            tracing::info!(
                endpoint = %line.id,
                region = %line.region,
                from = ?before.addresses,
                to = ?targets.addresses,
                epoch = %targets.epoch,
                cut,
                "endpoint turns"
            );
        }
    }

    fn end(&self, line: &RelayEndpointState, why: &str) {
        let cut = line.slot.close();
        self.stats.cuts.fetch_add(cut as u64, Ordering::Relaxed);
        tracing::info!(endpoint = %line.id, region = %line.region, cut, "{why}");
    }

    fn begin(
        self: &Arc<RelayState>,
        (region, id): &(RegionName, String),
        filter: &Arc<SecurityGroupFilter>,
        record: Endpoint,
        targets: EndpointTargetServers,
    ) -> Arc<RelayEndpointState> {
        let slot = EndpointConnections::new(targets, self.stop.child_token());
        slot.set_cluster(record.cluster);
        let line = Arc::new(RelayEndpointState {
            region: region.clone(),
            id: id.clone(),
            at: record.at,
            protocol: record.protocol,
            slot,
            listening: AtomicBool::new(false),
            is_steered: AtomicBool::new(false),
            wakeup: Notify::new(),
            places: Arc::new(Semaphore::new(self.config.connections_max)),
            filter: Arc::clone(filter),
            shared: Arc::clone(self),
        });
        let reserved = self.reservations.claim(record.at);
        self.control.spawn(listen(Arc::clone(&line), reserved));
        line
    }
}
