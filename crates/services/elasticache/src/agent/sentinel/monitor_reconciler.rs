//! Reconciles the caches that one Sentinel monitors with the catalog, and records its elections.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::try_join_all;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use quorate_control::{CatalogError, StoredRecord, next_tick};
use quorate_engines::redis::RedisTlsMode;
use quorate_engines::sentinel::{
    RunningSentinel, SentinelEventSubscription, SentinelMonitorSettings, SentinelPrimaryStatus,
};

use crate::agent::dependencies::SharedAgentContext;
use crate::agent::election_recording::ElectedPrimary;
use crate::agent::reconcile_loop::ReconcileError;
use crate::agent::sentinel::peer_queries::introduce;
use crate::decide::non_sentinel_failover::{needs_primary_address, primary_to_watch, quorum};
use crate::model::{Cache, CacheRunIntent, SentinelCacheView, Shard, ShardNumber};

/// The longest interval between polls of the Sentinel. It pushes election events itself.
const POLL_EVERY: Duration = Duration::from_millis(500);
/// After this long without a change, the Sentinel is polled at the slow rate of an idle cache node.
const IDLE_AFTER: Duration = Duration::from_secs(15);
/// The delay before a failed poll of the Sentinel is retried.
const RETRY: Duration = Duration::from_millis(500);
const STOP_TIMEOUT: Duration = Duration::from_secs(3);

/// Runs this node's Sentinels while there is something to watch, until `stop`.
pub(crate) async fn run_sentinels(host: Arc<SharedAgentContext>, stop: CancellationToken) {
    tokio::join!(
        run_sentinel(host.clone(), RedisTlsMode::Off, stop.clone()),
        run_sentinel(host, RedisTlsMode::Only, stop),
    );
}

async fn run_sentinel(host: Arc<SharedAgentContext>, tls: RedisTlsMode, stop: CancellationToken) {
    let mut wakeup = host.catalog.view().watch(&[String::from("elasticache/")]);
    let polling = host.lease.polling().clone();
    let mut supervisor = SentinelSupervisor {
        news_at: Instant::now(),
        host,
        tls,
        running: None,
        events: None,
        watching: BTreeMap::new(),
        others: Vec::new(),
    };
    loop {
        wakeup.mark_unchanged();
        let pause = match supervisor.poll_once().await {
            Ok(()) if supervisor.news_at.elapsed() > IDLE_AFTER => polling.idle_period(),
            Ok(()) => POLL_EVERY,
            Err(e) => {
                tracing::warn!(error = %e, "supervising the Sentinel failed and will be retried");
                tokio::select! {
                    () = tokio::time::sleep(RETRY) => continue,
                    () = stop.cancelled() => break,
                }
            }
        };
        tokio::select! {
            () = next_tick(pause) => continue,
            () = polling.alerted() => {}
            () = supervisor.await_new_primary() => {}
            _ = wakeup.changed() => {}
            () = stop.cancelled() => break,
        }
        supervisor.news_at = Instant::now();
    }
    if let Some(sentinel) = supervisor.running
        && sentinel.process().stop(STOP_TIMEOUT).await.is_err()
    {
        sentinel.process().kill().await;
    }
}

/// A primary that the Sentinel should monitor, under its cache's name.
struct PrimaryToMonitor {
    cache: StoredRecord<Cache>,
    shard: ShardNumber,
    primary: SocketAddr,
    elected: u64,
}

/// The supervisor of one Sentinel process.
pub(super) struct SentinelSupervisor {
    pub(super) host: Arc<SharedAgentContext>,
    pub(super) tls: RedisTlsMode,
    running: Option<RunningSentinel>,
    events: Option<SentinelEventSubscription>,
    news_at: Instant,
    /// The caches that the Sentinel was told to watch, by name.
    watching: BTreeMap<String, SentinelMonitorConfig>,
    /// The other Sentinels, as last announced to this one.
    others: Vec<(String, SocketAddr)>,
}

/// The monitoring configuration that the Sentinel was given for one cache.
struct SentinelMonitorConfig {
    resource_id: String,
    /// The configuration epoch of the last primary that the agent told the Sentinel to monitor.
    elected: u64,
}

impl SentinelMonitorConfig {
    /// Whether this Sentinel has finished an election whose epoch the catalog has already reached, so that its monitoring must be
    /// reset. Until the reset, it keeps trying to publish the result on the server. The reset also lets the catalog win if it names
    /// another primary at the same epoch.
    fn is_overtaken(&self, master: &SentinelPrimaryStatus, wanted: &PrimaryToMonitor) -> bool {
        let epoch = master.config_epoch;
        !master.failing_over && epoch > self.elected && epoch <= wanted.elected
    }
}

impl SentinelSupervisor {
    async fn poll_once(&mut self) -> Result<(), ReconcileError> {
        if let Some(exit) = self.running.as_ref().and_then(|r| r.process().exit()) {
            tracing::warn!(?exit, "the Sentinel has ended");
            self.running = None;
        }
        let wanted = self.wanted()?;
        if self.running.is_none() {
            for name in std::mem::take(&mut self.watching).into_keys() {
                self.host.forget_election(&name);
            }
            self.events = None;
            if wanted.is_empty() {
                return self.release().await;
            }
            // Start the Sentinel at no higher epoch than the other Sentinels. One that is ahead would ignore their election, and
            // win a second, concurrent one.
            let epoch = wanted.values().map(|wanted| wanted.elected).max();
            self.running = Some(self.start(epoch.unwrap_or(0)).await?);
        }
        if let (Some(sentinel), None) = (&self.running, &self.events) {
            self.events = Some(sentinel.events().await?);
        }
        self.watch(&wanted).await?;
        self.release().await
    }

    /// Waits until the Sentinel announces a new primary. Never returns if no Sentinel is running.
    async fn await_new_primary(&mut self) {
        match &mut self.events {
            Some(events) => {
                if !events.wait_for_new_primary().await {
                    self.events = None;
                }
            }
            None => std::future::pending().await,
        }
    }

    /// Reconciles the Sentinel's monitored primaries with `wanted`, and records its elections.
    async fn watch(
        &mut self,
        wanted: &BTreeMap<String, PrimaryToMonitor>,
    ) -> Result<(), ReconcileError> {
        let Some(sentinel) = &self.running else {
            return Ok(());
        };
        let masters = sentinel.client().watched().await?;
        if self.host.lease.polling().is_alert(|_| true)
            || masters.iter().any(|master| master.is_silent || master.down)
        {
            self.news_at = Instant::now();
        }
        let is_stale = |master: &&SentinelPrimaryStatus| {
            let both = self
                .watching
                .get(&master.name)
                .zip(wanted.get(&master.name));
            both.is_none_or(|(reported, wanted)| {
                reported.resource_id != wanted.cache.record.resource_id
                    || reported.is_overtaken(master, wanted)
                    || needs_primary_address(seen(master), master.address, wanted.primary)
            })
        };
        let stale: Vec<&SentinelPrimaryStatus> = masters.iter().filter(is_stale).collect();
        for master in stale {
            sentinel.client().unwatch(&master.name).await?;
            self.watching.remove(&master.name);
            self.host.forget_election(&master.name);
        }
        let own = sentinel.client();
        // Refresh the other Sentinels' addresses: one that has lost its disk returns on another port.
        let others = self.host.other_sentinels(self.tls)?;
        for master in &masters {
            if others != self.others || usize::from(master.other_sentinels) < others.len() {
                introduce(own, master, &others).await?;
            }
        }
        self.others = others;
        for master in &masters {
            if let Some(wanted) = wanted.get(&master.name)
                && let Some(reported) = self.watching.get_mut(&master.name)
            {
                if master.config_epoch < wanted.elected {
                    // Announce the catalog's newer primary as if another Sentinel had elected it. This Sentinel then switches to
                    // it, and notifies its clients.
                    let news = SentinelPrimaryStatus::at_epoch(
                        &master.name,
                        wanted.primary,
                        wanted.elected,
                    );
                    introduce(own, &news, &self.others).await?;
                    reported.elected = wanted.elected;
                }
                self.host
                    .note_election(&master.name, master.address, seen(master));
                let shard = wanted.cache.record.topology.shards.get(&wanted.shard);
                if let Some(elected) = shard.and_then(|shard| shard.member_at(master.address)) {
                    let election = ElectedPrimary {
                        shard: wanted.shard,
                        elected,
                        config_epoch: master.config_epoch,
                    };
                    self.host.take_over(&wanted.cache, election).await?;
                }
            }
        }
        let watched = masters
            .iter()
            .filter(|master| self.watching.contains_key(&master.name));
        let watched = watched.filter_map(|master| Some((master, wanted.get(&master.name)?)));
        // Skip the caches for which the Sentinel was just told of a newer primary. They have no failover election to prepare.
        let watched = watched.filter(|(master, wanted)| master.config_epoch >= wanted.elected);
        try_join_all(watched.map(|(master, wanted)| {
            self.host
                .steer_election(own, master, &wanted.cache, wanted.shard)
        }))
        .await?;
        self.begin_watching(wanted).await
    }

    /// Makes the Sentinel monitor those primaries in `all` that it does not monitor yet.
    async fn begin_watching(
        &mut self,
        all: &BTreeMap<String, PrimaryToMonitor>,
    ) -> Result<(), ReconcileError> {
        let Some(sentinel) = &self.running else {
            return Ok(());
        };
        for (name, wanted) in all {
            if self.watching.contains_key(name) {
                continue;
            }
            // Confirm the primary by a quorum read: a host that has just started may have a stale catalog view. A Sentinel that was
            // pointed at a deposed primary would know only that server as a replica, and could promote it.
            let newest = self.host.catalog.read::<Cache>(name).await?;
            let newest = newest.and_then(|cache| {
                let shard = cache.record.topology.shards.get(&wanted.shard)?;
                Some((primary_to_watch(&cache.record, shard)?, shard.elected))
            });
            let Some((_, elected)) = newest.filter(|(primary, _)| *primary == wanted.primary)
            else {
                continue;
            };
            let watching = SentinelMonitorSettings {
                name: name.clone(),
                primary: wanted.primary,
                quorum: quorum(SentinelCacheView::default()),
                password: wanted.cache.record.inner_password.clone(),
                hides_config: wanted.cache.record.hides_config,
            };
            sentinel.client().watch(&watching).await?;
            // Give the Sentinel the configuration epoch, or it would believe any other Sentinel, even about a replaced primary.
            let known = SentinelPrimaryStatus::at_epoch(name, wanted.primary, elected);
            introduce(sentinel.client(), &known, &self.others).await?;
            let resource_id = wanted.cache.record.resource_id.clone();
            self.watching.insert(
                name.clone(),
                SentinelMonitorConfig {
                    resource_id,
                    elected,
                },
            );
        }
        Ok(())
    }

    /// Records in the catalog that this Sentinel has stopped monitoring the shards whose planned switchover waits for that.
    async fn release(&self) -> Result<(), ReconcileError> {
        let node = &self.host.config.node;
        for cache in self.host.catalog.view().table::<Cache>()?.iter() {
            if self.watching.contains_key(&cache.id) || !self.is_in_charge(&cache.record) {
                continue;
            }
            let mut shards = cache.record.topology.shards.values();
            let waited_for = |shard: &Shard| {
                let coordinated = shard.coordinated.as_ref();
                coordinated.is_some_and(|c| !c.released.contains(node))
            };
            if !shards.any(waited_for) {
                continue;
            }
            let change = |cache: &mut Cache| {
                for shard in cache.topology.shards.values_mut() {
                    if let Some(coordinated) = &mut shard.coordinated {
                        coordinated.released.insert(node.clone());
                    }
                }
            };
            self.host.change(cache, None, change).await?;
        }
        Ok(())
    }

    /// Whether this Sentinel is the one responsible for the cache. Each host has one for caches with TLS, and one for those
    /// without.
    fn is_in_charge(&self, cache: &Cache) -> bool {
        cache.settings.transit_encryption == (self.tls == RedisTlsMode::Only)
    }

    /// The primaries that this Sentinel should monitor, by cache name.
    fn wanted(&self) -> Result<BTreeMap<String, PrimaryToMonitor>, CatalogError> {
        let mut wanted = BTreeMap::new();
        for cache in self.host.catalog.view().table::<Cache>()?.iter() {
            let record = &cache.record;
            let served = record.desired == CacheRunIntent::Running && self.is_in_charge(record);
            let Some((number, shard)) = record.topology.shards.iter().next().filter(|_| served)
            else {
                continue;
            };
            if let Some(primary) = primary_to_watch(record, shard) {
                let entry = PrimaryToMonitor {
                    cache: cache.clone(),
                    shard: *number,
                    primary,
                    elected: shard.elected,
                };
                wanted.insert(cache.id.clone(), entry);
            }
        }
        Ok(wanted)
    }
}

pub(super) fn seen(master: &SentinelPrimaryStatus) -> SentinelCacheView {
    SentinelCacheView {
        others: master.other_sentinels,
        replicas: master.replicas,
        down: master.down,
    }
}
