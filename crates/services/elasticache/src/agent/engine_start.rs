//! Starts a member's engine on its folder, with the record's current settings.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use quorate_base::UnixMillis;
use quorate_control::{StoredRecord, Txn};
use quorate_engines::memcached::{MemcachedConfig, MemcachedServer};
use quorate_engines::redis::{
    AofSyncPolicy, RedisAclUsers, RedisClusterSettings, RedisConfig, RedisFeatureConfig,
    RedisServer,
};
use quorate_engines::{CgroupLimits, EngineError};

use crate::agent::engine::{CacheServerProcess, PRIORITY, RunningEngine, priority};
use crate::agent::front_proxy::inner_tls;
use crate::agent::marker_file::MemberMarkerFile;
use crate::agent::member_state::LocalMember;
use crate::agent::reconcile_loop::ReconcileError;
use crate::agent::replica_data_preservation::ReplicaDataPreservationRequest;
use crate::agent::restore::{initial_snapshot, lift_memory_limit};
use crate::agent::serverless_memory_limit::AppliedMemoryLimit;
use crate::agent::start_failures::error_summary;
use crate::agent::sync_replication::MemberSyncReplicationTracker;
use crate::agent::{desired_config, memcached_dump_restore};
use crate::decide::cluster_member_step::bus_port;
use crate::decide::data_completeness::starts_whole;
use crate::events;
use crate::model::{
    Cache, CacheApiResourceKind, CacheEngine as EngineKind, Durability, ReportedEngineState, Shard,
    ShardMember as MemberRecord,
};
use crate::offerings::ConfigDirective;

/// How long an engine may take to load its data and answer.
const START_TIMEOUT: Duration = Duration::from_secs(300);

impl LocalMember {
    pub(crate) async fn start(
        &mut self,
        cache: &StoredRecord<Cache>,
        shard: &Shard,
        record: &MemberRecord,
        primary: Option<SocketAddr>,
    ) -> Result<(), ReconcileError> {
        self.send_report(shard, ReportedEngineState::Starting, None);
        let cluster_mode = cache.record.settings.cluster_mode;
        let listen = self.prepare_folder_and_address(record, cluster_mode)?;
        self.prepare_log(&cache.record, shard)?;
        let set = desired_config::group_settings(self.host.catalog.view(), &cache.record)?;
        let mut directives = desired_config::directives(&cache.record, &set);
        let ended = MemberMarkerFile::read(&self.root)?.filter(|marker| marker.is_whole);
        let is_whole = starts_whole(record, ended.is_some(), primary.is_some());
        let has_epoch = ended.map_or(0, |marker| marker.has_epoch);
        let durable = cache.record.settings.durable();
        // An engine with an append-only file loses no data in a crash.
        self.note_end(is_whole && durable.is_some(), has_epoch)?;
        let leads = primary.is_none() && shard.writer() == Some(self.id.member);
        if shard.primary == Some(self.id.member) && !is_whole {
            self.ask_replicas(shard, ReplicaDataPreservationRequest::Keep)
                .await;
        }
        let restores = initial_snapshot(&cache.record, record, leads);
        if let Some(name) = restores
            && !self.restore(cache, name).await?
        {
            return Ok(());
        }
        let limit = restores.and_then(|_| lift_memory_limit(&cache.record, &mut directives));
        let extras = self.extras(&cache.record)?;
        let is_fronted = extras.is_fronted;
        let started = self
            .start_with(&cache.record, listen, &directives, primary, extras)
            .await
            .map(|(server, accounts, refused)| RunningEngine {
                server,
                listen,
                front: None,
                tls: inner_tls(&cache.record),
                durable,
                sync: MemberSyncReplicationTracker::default(),
                memory: AppliedMemoryLimit::default(),
                started: record.restarts,
                started_with: directives.clone(),
                directives,
                accounts,
                info: None,
                role: primary,
                moved: None,
                answered: None,
                since: Instant::now(),
                refused,
                is_whole,
                promotable: primary.is_none(),
                announced_promotable: primary.is_none(),
                has_epoch,
            });
        let started = match started {
            Ok(engine) => match engine.end_unless_within(limit).await {
                Ok(()) => self.adopt(cache, engine, is_fronted).await,
                Err(error) => return self.note_restore_failure(cache, error).await,
            },
            Err(error) => Err(error),
        };
        if started.is_err() {
            // The server failed to start and served no client. So record its data on disk as being as complete as it was before.
            self.note_end(is_whole, has_epoch)?;
        }
        match started {
            Err(ReconcileError::Engine(EngineError::PortInUse { .. })) => {
                // Another process has the port, so choose a new one for the next start.
                let port = self.host.free_port(cluster_mode)?;
                let marker = MemberMarkerFile::new(record.incarnation, port)
                    .on_disk(self.host.disk_timeline());
                marker.with_end(is_whole, has_epoch).write(&self.root)?;
                return Ok(());
            }
            Err(ReconcileError::Engine(e)) if restores.is_some() => {
                return self.note_restore_failure(cache, e.into()).await;
            }
            other => other?,
        }
        self.announce_start(cache, record, listen, leads).await
    }

    async fn announce_start(
        &mut self,
        cache: &StoredRecord<Cache>,
        record: &MemberRecord,
        listen: SocketAddr,
        leads: bool,
    ) -> Result<(), ReconcileError> {
        if cache.record.kind != CacheApiResourceKind::Memcached {
            self.record_log(cache.record.settings.durable().is_some())?;
        }
        self.report_loss(cache, record, leads);
        self.report_refused(cache).await?;
        self.note_started(cache, listen, record.restarts).await
    }

    fn extras(&self, cache: &Cache) -> Result<RedisFeatureConfig, ReconcileError> {
        Ok(RedisFeatureConfig {
            is_fronted: self.needs_front(cache)?,
            log_sync: cache.settings.durable().map(|durability| match durability {
                Durability::Sync => AofSyncPolicy::Always,
                _ => AofSyncPolicy::EverySecond,
            }),
            module: None,
        })
    }

    /// Registers a started engine with this member, and starts its front proxy. Stops the engine if that fails.
    async fn adopt(
        &mut self,
        cache: &StoredRecord<Cache>,
        engine: RunningEngine,
        is_fronted: bool,
    ) -> Result<(), ReconcileError> {
        self.engine = Some(engine);
        let opened = if is_fronted {
            self.open_front(cache)
        } else {
            Ok(())
        };
        if let Some(engine) = self.engine.take_if(|_| opened.is_err()) {
            engine.process().kill().await;
        }
        opened
    }

    /// Starts the cache engine, and leaves out any parameters that it refuses. The supported parameters differ between the hosts'
    /// engine versions.
    async fn start_with(
        &self,
        cache: &Cache,
        listen: SocketAddr,
        directives: &[ConfigDirective],
        primary: Option<SocketAddr>,
        mut extras: RedisFeatureConfig,
    ) -> Result<
        (
            CacheServerProcess,
            Option<RedisAclUsers>,
            BTreeMap<String, String>,
        ),
        ReconcileError,
    > {
        let host = self
            .host
            .redis(cache.settings.engine, &cache.settings.engine_version);
        extras.module = host.and_then(|host| host.install.json_module());
        let mut given = directives.to_vec();
        let mut refused = BTreeMap::new();
        loop {
            let started = if cache.kind == CacheApiResourceKind::Memcached {
                let running = self
                    .start_memcached(cache, listen, &given, extras.is_fronted)
                    .await;
                running.map(|process| (process, None))
            } else {
                self.start_redis(cache, listen, &given, primary, extras.clone())
                    .await
            };
            let error = match started {
                Ok((process, accounts)) => return Ok((process, accounts, refused)),
                Err(e) => e,
            };
            let before = given.clone();
            match &error {
                ReconcileError::Engine(EngineError::Parameter { parameter, why })
                    if parameter == "loadmodule" && extras.module.take().is_some() =>
                {
                    refused.insert(String::from("the JSON module"), why.clone());
                    continue;
                }
                ReconcileError::Engine(EngineError::Parameter { parameter, why }) => {
                    given.retain(|directive| directive.name != *parameter);
                    refused.insert(format!("parameter {parameter}"), why.clone());
                }
                // Memcached does not say which parameter it rejects, so retry without any of the parameter group's settings.
                ReconcileError::Engine(EngineError::ExitedEarly { .. })
                    if cache.kind == CacheApiResourceKind::Memcached =>
                {
                    given = desired_config::directives(cache, &BTreeMap::new());
                    let what = format!("the parameters of {}", cache.settings.parameter_group);
                    refused.insert(what, error_summary(&error));
                }
                _ => {}
            }
            if given == before {
                return Err(error);
            }
        }
    }

    /// Tells users which parameters the engine runs without.
    pub(crate) async fn report_refused(
        &self,
        cache: &StoredRecord<Cache>,
    ) -> Result<(), ReconcileError> {
        let refused = self.engine.iter().flat_map(|engine| &engine.refused);
        let name = events::member_name(&cache.id, &cache.record, self.id.shard, self.id.member);
        let now = UnixMillis::now();
        let txn = refused.fold(Txn::new(), |txn, (what, why)| {
            let message = format!("{name} runs without {what}, which its engine refuses: {why}");
            events::add_event(txn, now, &cache.id, &cache.record, &message)
        });
        if txn != Txn::new() {
            self.host.catalog.commit(txn).await?;
        }
        Ok(())
    }

    /// Prepares the member's folder, and returns the engine's listen address, which is kept across restarts.
    fn prepare_folder_and_address(
        &self,
        record: &MemberRecord,
        cluster_mode: bool,
    ) -> Result<SocketAddr, ReconcileError> {
        self.encrypted_folder.make()?;
        self.paths()?.prepare(&self.host.account)?;
        let port = match MemberMarkerFile::read(&self.root)? {
            Some(marker) if marker.incarnation == record.incarnation => marker.port,
            _ => {
                let port = self.host.free_port(cluster_mode)?;
                MemberMarkerFile::new(record.incarnation, port)
                    .on_disk(self.host.disk_timeline())
                    .write(&self.root)?;
                port
            }
        };
        Ok(SocketAddr::new(self.host.config.engine_ip, port))
    }

    async fn start_redis(
        &self,
        cache: &Cache,
        listen: SocketAddr,
        directives: &[ConfigDirective],
        primary: Option<SocketAddr>,
        extras: RedisFeatureConfig,
    ) -> Result<(CacheServerProcess, Option<RedisAclUsers>), ReconcileError> {
        let settings = &cache.settings;
        let missing = || missing(settings.engine, &settings.engine_version);
        let host = self
            .host
            .redis(settings.engine, &settings.engine_version)
            .ok_or_else(missing)?;
        let paths = self.paths()?;
        self.write_certificates(cache)?;
        let accounts = desired_config::accounts(self.host.catalog.view(), cache)?;
        let pairs = directives.iter().map(|d| (d.name.clone(), d.value.clone()));
        let own = (PRIORITY.to_owned(), priority(primary.is_none()).to_owned());
        let reports_zone = host.install.reports_zone();
        let config = RedisConfig {
            listen,
            tls: inner_tls(cache),
            primary,
            cluster: settings.cluster_mode.then(|| RedisClusterSettings {
                bus_port: bus_port(listen.port()),
            }),
            hides_config: cache.hides_config,
            inner_password: cache.inner_password.clone(),
            parameters: pairs.chain([own]).collect(),
            extras,
        };
        let server = RedisServer::new(host, paths, CgroupLimits::default());
        let running = server.launch(&config, &accounts, None).await?;
        let ready = async {
            running.wait_ready(START_TIMEOUT).await?;
            match config.extras.log_sync {
                Some(_) => running.begin_log(START_TIMEOUT).await,
                None => running.end_log(START_TIMEOUT).await,
            }
        };
        if let Err(e) = ready.await {
            running.process().kill().await;
            return Err(e.into());
        }
        // Tell the engine its zone, for clients that prefer replicas in their own. A failure is not fatal.
        let zone = self.host.config.node.zone().to_string();
        if reports_zone && let Err(error) = running.set_config("availability-zone", &zone).await {
            tracing::warn!(%error, "an engine does not report its zone to clients");
        }
        Ok((CacheServerProcess::Redis(Box::new(running)), Some(accounts)))
    }

    async fn start_memcached(
        &self,
        cache: &Cache,
        listen: SocketAddr,
        directives: &[ConfigDirective],
        is_fronted: bool,
    ) -> Result<CacheServerProcess, ReconcileError> {
        let version = &cache.settings.engine_version;
        let host = self.host.memcached(version);
        let host = host.ok_or_else(|| missing(EngineKind::Memcached, version))?;
        let number = |name: &str, otherwise: u64| {
            let directive = directives.iter().find(|d| d.name == name);
            let value = directive.and_then(|d| d.value.parse().ok());
            value.unwrap_or(otherwise)
        };
        let others = directives
            .iter()
            .filter(|d| d.name != "-m" && d.name != "-c");
        let words = others.flat_map(|d| [d.name.clone(), d.value.clone()]);
        let config = MemcachedConfig {
            listen,
            memory_mb: number("-m", 64),
            connections_max: number("-c", 1_024),
            arguments: words.filter(|word| !word.is_empty()).collect(),
            is_fronted,
        };
        let server = MemcachedServer::new(host, &self.root)?;
        let running = server.start(&config, START_TIMEOUT).await?;
        // Load the snapshot file that a restore has left. Unlike Redis, Memcached does not read it by itself.
        let items = self.paths()?.rdb();
        if cache.restore_from.is_some()
            && items.exists()
            && let Err(error) =
                memcached_dump_restore::load(memcached_dump_restore::socket_of(&running), &items)
                    .await
        {
            running.process().kill().await;
            return Err(EngineError::io("load the snapshot's items")(error).into());
        }
        Ok(CacheServerProcess::Memcached(Box::new(running)))
    }

    /// Records the engine's address and running state in the catalog, if they have changed.
    pub(crate) async fn note_started(
        &self,
        cache: &StoredRecord<Cache>,
        listen: SocketAddr,
        restarts: u32,
    ) -> Result<(), ReconcileError> {
        let id = self.id.clone();
        let begins = self
            .engine
            .as_ref()
            .is_some_and(RunningEngine::awaits_full_sync);
        let has_lost = self
            .engine
            .as_ref()
            .is_some_and(|it| !it.is_whole && it.role.is_none());
        let change = |cache: &mut Cache| {
            let shard = cache.topology.shards.get_mut(&id.shard);
            if let Some(shard) =
                shard.filter(|it| has_lost && it.primary == Some(id.member) && it.members.len() > 1)
            {
                shard.lost_at = Some(UnixMillis::now());
            }
            if let Some(member) = id.in_cache_mut(cache) {
                member.runs(listen, restarts, begins, UnixMillis::now());
            }
        };
        Ok(self.host.change(cache, None, change).await?)
    }
}

fn missing(engine: EngineKind, version: &str) -> ReconcileError {
    let package = match engine {
        EngineKind::Redis => "redis-server",
        EngineKind::Valkey => "valkey-server",
        EngineKind::Memcached => "memcached",
    };
    ReconcileError::Host(format!(
        "{engine} {version} is not on this host: install the package `{package}`"
    ))
}
