//! A node's own session with the catalog's leader, and the lease that lets the node act.
//!
//! Invariant: by the node's clock, the lease ends `lease_ms` after the *sending* of the newest valid renewal. A renewal is valid
//! once it was answered and the node's catalog view has reached its revision. The leader considers the lease expired only later.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use quorate_base::{NodeId, Revision};
use quorate_consensus::VoterNodeAddress;
use quorate_region::transport::RpcClient;

use crate::engine_polling::EnginePollPacer;
use crate::firewall_engine_ports::EngineAddressesForFirewall;
use crate::leader_client::{CatalogLeaderClient, RpcRetrySafety};
use crate::local_catalog_copy::View;
use crate::messages::{EngineReportsByKey, LeaseRenewalRequest, RENEW, URGENT, WARNING};
use crate::timing_config::LeaseConfig;

/// Keeps a node's session alive. Cheap to clone.
#[derive(Clone)]
pub struct NodeLeaseHandle {
    shared: Arc<NodeLeaseState>,
}

struct NodeLeaseState {
    config: LeaseConfig,
    observed: Mutex<EngineReportsByKey>,
    now: Notify,
    until: watch::Sender<Option<Instant>>,
    is_withdrawn: AtomicBool,
    polling: EnginePollPacer,
    ports: EngineAddressesForFirewall,
}

impl NodeLeaseHandle {
    /// Creates a node's lease, which is not held yet. `keep` acquires and renews it.
    #[must_use]
    pub fn new(config: LeaseConfig) -> NodeLeaseHandle {
        NodeLeaseHandle {
            shared: Arc::new(NodeLeaseState {
                config,
                observed: Mutex::default(),
                now: Notify::new(),
                until: watch::Sender::new(None),
                is_withdrawn: AtomicBool::new(false),
                polling: EnginePollPacer::default(),
                ports: EngineAddressesForFirewall::default(),
            }),
        }
    }

    /// Watches the lease's deadline, which is none before the first renewal.
    #[must_use]
    pub fn watch(&self) -> watch::Receiver<Option<Instant>> {
        self.shared.until.subscribe()
    }

    /// The polling rates and failure alerts that all agents on this node share.
    #[must_use]
    pub fn polling(&self) -> &EnginePollPacer {
        &self.shared.polling
    }

    /// The ports that the agents on this node have chosen for engines.
    #[must_use]
    pub fn recent_ports(&self) -> &EngineAddressesForFirewall {
        &self.shared.ports
    }

    /// Whether the lease is currently valid.
    #[must_use]
    pub fn is_held(&self) -> bool {
        self.shared
            .until
            .borrow()
            .is_some_and(|until| Instant::now() < until)
    }

    /// Whether the node has given up its lease, because its host fails the health check while the others pass it.
    #[must_use]
    pub fn is_withdrawn(&self) -> bool {
        self.shared.is_withdrawn.load(Ordering::Relaxed)
    }

    pub(crate) fn set_withdrawn(&self, is_withdrawn: bool) {
        self.shared
            .is_withdrawn
            .store(is_withdrawn, Ordering::Relaxed);
    }

    /// Sets the report that this node sends the catalog's leader under `key`, with its next lease renewal; none removes it.
    pub fn observe(&self, key: &str, value: Option<Vec<u8>>) {
        let mut observed = self
            .shared
            .observed
            .lock()
            .expect("no holder of the lock panics");
        match value {
            Some(value) => observed.insert(key.to_owned(), value.into()),
            None => observed.remove(key),
        };
    }

    /// Sets a warning about this node, which `status` and `doctor` show; none removes it. A new warning is also logged.
    pub fn warn(&self, subject: &str, sentence: Option<String>) {
        let key = format!("{WARNING}{subject}");
        if let Some(sentence) = sentence
            .as_ref()
            .filter(|_| !self.observed().contains_key(&key))
        {
            tracing::warn!("{sentence}");
        }
        self.observe(&key, sentence.map(String::into_bytes));
    }

    /// The node's status reports, which the next lease renewal sends to the catalog's leader.
    ///
    /// # Panics
    /// When a holder of the lock has panicked.
    #[must_use]
    pub fn observed(&self) -> EngineReportsByKey {
        let observed = self.shared.observed.lock();
        observed.expect("no holder of the lock panics").clone()
    }

    /// Renews the lease at once, to deliver an urgent report to the catalog's leader.
    pub fn renew_now(&self) {
        self.observe(URGENT, Some(rand::random::<[u8; 8]>().to_vec()));
        self.shared.now.notify_one();
    }

    /// Renews the session until the future is dropped.
    pub async fn keep(
        &self,
        node: NodeId,
        voters: Vec<VoterNodeAddress>,
        caller: Arc<RpcClient>,
        view: View,
    ) {
        let leader = CatalogLeaderClient::new(Arc::new(caller.separate()), voters);
        let NodeLeaseState {
            config,
            observed,
            now,
            until,
            ..
        } = &*self.shared;
        loop {
            let sent = Instant::now();
            let question = LeaseRenewalRequest {
                node: node.clone(),
                observed: observed
                    .lock()
                    .expect("no holder of the lock panics")
                    .clone(),
            };
            let answer = leader.ask::<_, Revision>(
                RENEW,
                &question,
                RpcRetrySafety::Harmless,
                config.lease() / 2,
            );
            match answer.await {
                Ok(revision) => {
                    // No timeout: a node that cannot follow the catalog cannot serve, so its session must expire too.
                    view.reach(revision).await;
                    until.send_replace(Some(sent + config.lease()));
                }
                Err(e) => tracing::debug!(error = %e, "the session was not renewed"),
            }
            let due = config.renew_every().saturating_sub(sent.elapsed());
            let pause = due.max(Duration::from_millis(20));
            tokio::select! {
                () = tokio::time::sleep(pause) => {}
                () = now.notified() => {}
            }
        }
    }
}
