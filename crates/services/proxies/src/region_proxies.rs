//! Runs all DB proxies of one region in this gateway.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::io;
use std::net::TcpStream;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use quorate_base::UnixMillis;
use quorate_control::{CatalogError, Endpoint, Txn, key_of};
use quorate_rds::clusters::model::Cluster;
use quorate_rds::model::Instance;
use quorate_rds::proxies::{GatewayProxyReport, Proxy, ProxyDrainRequest};
use tokio::sync::watch;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::dependencies::ProxyDependencies;
use crate::proxy_config::ProxyConfigSnapshot;
use crate::running_proxy::RunningProxy;

const POLL_EVERY: Duration = Duration::from_millis(500);
/// The polling interval while a DB proxy drains its transactions before a planned failover or reboot, and all other clients wait.
const DRAIN_POLL_EVERY: Duration = Duration::from_millis(5);

/// The DB proxies of one region that this gateway runs.
pub struct RunningRegionProxies {
    site: Arc<ProxyDependencies>,
    /// The running proxies, by resource id.
    running: Mutex<BTreeMap<String, RunningProxy>>,
    /// This gateway's report to the catalog; none while there are no proxies.
    report: watch::Sender<Option<GatewayProxyReport>>,
}

impl RunningRegionProxies {
    /// Starts the region's DB proxies, and reconciles them with the catalog until `stop`.
    pub fn start(site: ProxyDependencies, stop: CancellationToken) -> Arc<RunningRegionProxies> {
        let proxies = Arc::new(RunningRegionProxies {
            site: Arc::new(site),
            running: Mutex::default(),
            report: watch::Sender::default(),
        });
        let own = proxies.clone();
        tokio::spawn(async move {
            stop.run_until_cancelled(async { tokio::join!(own.follow(), own.send_reports()) })
                .await;
            own.running().clear();
        });
        proxies
    }

    fn running(&self) -> MutexGuard<'_, BTreeMap<String, RunningProxy>> {
        self.running.lock().expect("no holder of the lock panics")
    }

    /// Serves a client of one of the proxies' endpoints. Dropping the future disconnects it.
    pub async fn serve(&self, endpoint: &str, client: TcpStream) -> io::Result<()> {
        // A new endpoint may accept clients before the reconcile loop has seen it.
        if self
            .running()
            .values()
            .all(|it| it.role_of(endpoint).is_none())
        {
            self.reconcile().map_err(io::Error::other)?;
        }
        let session = self
            .running()
            .values()
            .find_map(|it| Some((it, it.role_of(endpoint)?)))
            .map(|(it, role)| it.serve(role, client));
        session
            .ok_or_else(|| io::Error::other("the proxy is gone"))?
            .await?
    }

    /// The error for a client that exceeds this endpoint's connection limit; empty if its proxy is gone.
    pub fn too_many_clients(&self, endpoint: &str) -> Vec<u8> {
        self.running()
            .values()
            .find(|it| it.role_of(endpoint).is_some())
            .map(|it| it.protocol.too_many_clients())
            .unwrap_or_default()
    }

    async fn follow(&self) {
        let view = self.site.catalog.view();
        let mut proxies = view.watch(&[key_of::<Proxy>("")]);
        let mut targets = view.watch(&[
            key_of::<ProxyDrainRequest>(""),
            key_of::<Endpoint>(""),
            key_of::<Instance>(""),
            key_of::<Cluster>(""),
        ]);
        loop {
            let pause = self.reconcile().unwrap_or_else(|error| {
                tracing::error!(%error, "the proxies cannot be read: they stay unchanged");
                POLL_EVERY
            });
            let has_proxies = self.report.borrow().is_some();
            tokio::select! {
                changed = proxies.changed() => if changed.is_err() { return },
                _ = targets.changed(), if has_proxies => {}
                () = sleep(pause), if has_proxies => {}
            }
        }
    }

    /// Reconciles the running proxies with the catalog, and returns the time until the next poll.
    fn reconcile(&self) -> Result<Duration, CatalogError> {
        let mut running = self.running();
        let view = self.site.catalog.view();
        let now = UnixMillis::now();
        let records = view.list::<Proxy>()?;
        let gateways = GatewayProxyReport::alive(view, now)?;
        running.retain(|id, _| records.iter().any(|it| it.record.resource_id == *id));
        let mut report = GatewayProxyReport::default();
        let mut unfinished = Vec::new();
        let has_proxies = !records.is_empty();
        for stored in records {
            let id = stored.record.resource_id.clone();
            let setup = ProxyConfigSnapshot::read(view, stored, now)?;
            let own = match running.entry(id.clone()) {
                Entry::Occupied(entry) => entry.into_mut(),
                Entry::Vacant(entry) => match RunningProxy::start(self.site.clone(), setup.clone())
                {
                    Ok(started) => entry.insert(started),
                    Err(error) => {
                        tracing::error!(proxy = setup.name, %error, "a proxy cannot start");
                        continue;
                    }
                },
            };
            let others = gateways
                .iter()
                .filter(|it| it.id != self.site.gateway && it.record.busy.contains(&id));
            own.configure(setup.clone(), others.count() + 1);
            for (drain_id, drain) in setup.drains {
                if drain
                    .interruption
                    .servers
                    .iter()
                    .any(|server| own.proxy.uses(*server))
                {
                    unfinished.push(drain_id.clone());
                }
                report.drained.insert(drain_id, drain.since);
            }
            if own.proxy.clients() > 0 || own.proxy.usage().iter().any(|usage| usage.open > 0) {
                report.busy.insert(id.clone());
            }
            report
                .health
                .extend(own.health.borrow().clone().map(|health| (id, health)));
        }
        report.drained.retain(|id, _| !unfinished.contains(id));
        let report = has_proxies.then_some(report);
        if *self.report.borrow() != report {
            self.report.send_replace(report);
        }
        Ok(if unfinished.is_empty() {
            POLL_EVERY
        } else {
            DRAIN_POLL_EVERY
        })
    }

    /// Writes this gateway's DB proxy reports to the catalog. It runs apart from the reconcile loop, so that routes still change
    /// during a catalog election.
    async fn send_reports(&self) {
        let mut reports = self.report.subscribe();
        loop {
            let report = reports.borrow_and_update().clone();
            let mut pause = Duration::from_millis(GatewayProxyReport::RENEW_MS);
            if let Some(report) = report.clone() {
                let txn = Txn::new().put(
                    &self.site.gateway,
                    &GatewayProxyReport {
                        seen_at: UnixMillis::now(),
                        ..report
                    },
                );
                if let Err(error) = self.site.catalog.commit(txn).await {
                    tracing::debug!(%error, "the report on proxies will be sent again");
                    pause = POLL_EVERY;
                }
            }
            tokio::select! {
                _ = reports.changed() => {}
                () = sleep(pause), if report.is_some() => {}
            }
        }
    }
}
