//! Makes a manual snapshot of a retired copy, from which the operator restores a new cache.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use quorate_base::UnixMillis;
use quorate_control::{StoredRecord, Txn};
use quorate_disposal::{CopyOwner, DisposalReason, RetiredCopyStore};
use quorate_engines::redis::{
    RedisConfig, RedisFeatureConfig, RedisPaths, RedisServer, RedisTlsMode, SLOTS,
};
use quorate_engines::{CgroupLimits, EngineError, blocking};
use quorate_folders::EncryptedFolder;
use quorate_region::transport::{AuthenticatedRpcCaller, RpcRouter};

use crate::agent::dependencies::SharedAgentContext;
use crate::agent::desired_config;
use crate::agent::reconcile_loop::ReconcileError;
use crate::model::{Cache, ShardNumber, SlotRange, Snapshot, SnapshotStatus, SnapshotTrigger};

/// The RPC method. It takes a cache's id, the time at which the copy was retired, and the snapshot's name.
pub const RETIRED_SNAPSHOT_METHOD: &str = "cache.retired-snapshot";

/// The folder of the server that loads the copy. No member has such a name.
const FOLDER: &str = "retired";
const LOAD_TIMEOUT: Duration = Duration::from_secs(3_600);
const SHARD: ShardNumber = ShardNumber(1);

pub(super) fn route(host: &Arc<SharedAgentContext>, router: &mut RpcRouter) {
    let (host, turn) = (host.clone(), Arc::new(tokio::sync::Mutex::new(())));
    router.on(
        RETIRED_SNAPSHOT_METHOD,
        move |_: AuthenticatedRpcCaller, (id, at, name): (String, UnixMillis, String)| {
            let (host, turn) = (host.clone(), turn.clone());
            // It goes on without its caller, so that it removes its folder.
            let task = tokio::spawn(async move {
                let _turn = turn.lock().await;
                host.take_retired(&id, at, &name).await
            });
            async move {
                task.await
                    .map_err(|it| it.to_string())?
                    .map_err(|it| it.to_string())
            }
        },
    );
}

fn refusal(why: impl std::fmt::Display) -> ReconcileError {
    ReconcileError::Host(format!("{why}"))
}

impl SharedAgentContext {
    async fn take_retired(
        &self,
        id: &str,
        at: UnixMillis,
        name: &str,
    ) -> Result<(), ReconcileError> {
        let cache = self
            .catalog
            .read::<Cache>(id)
            .await?
            .ok_or_else(|| refusal("there is no such cache"))?;
        if self.catalog.read::<Snapshot>(name).await?.is_some() {
            return Err(refusal("a snapshot has that name already"));
        }
        let copies = RetiredCopyStore::beside(&self.config.folder).list();
        let mut copies = copies
            .map_err(EngineError::io("list the retired copies"))?
            .into_iter();
        let copy = copies.find(|it| {
            it.at == at && it.owner == CopyOwner::Cache(cache.record.resource_id.clone())
        });
        let copy = copy.ok_or_else(|| refusal("this node has no such retired copy"))?;
        let encrypted = |name: &str| {
            EncryptedFolder::new(
                &self.catalog,
                &self.lease,
                &self.config.node,
                &self.config.folder.join(name),
            )
        };
        let (mut source, mut own) = (encrypted(&copy.member), encrypted(FOLDER));
        source.unlock_moved(&copy.files).await?;
        let paths = RedisPaths::new(&self.config.folder.join(FOLDER), &self.account)?;
        paths.remove_all(&DisposalReason::Scratch)?;
        if cache.record.settings.is_encrypted_at_rest() {
            own.fetch_key().await?;
            own.make()?;
        }
        let taken = async {
            self.load_and_save(&cache.record, &copy.files, &paths)
                .await?;
            self.store_snapshot(&cache, at, name, &paths.rdb()).await
        };
        let taken = taken.await;
        paths.remove_all(&DisposalReason::Scratch)?;
        taken
    }

    /// Has a server without a port load the files, which verifies them, and leave them as one RDB file.
    async fn load_and_save(
        &self,
        cache: &Cache,
        files: &Path,
        paths: &RedisPaths,
    ) -> Result<(), ReconcileError> {
        let host = self.redis(cache.settings.engine, &cache.settings.engine_version);
        let host = host.ok_or_else(|| refusal("this host lacks the cache's engine"))?;
        paths.prepare(&self.account)?;
        let (to, from, account) = (paths.clone(), files.to_owned(), self.account.clone());
        let copied = blocking(move || Ok(to.copy_data_from(&from, &account))).await;
        copied.map_err(EngineError::io("copy the data files"))??;
        if !paths.has_log() && !paths.rdb().exists() {
            return Err(refusal("it has no saved keys"));
        }
        let directives = desired_config::directives(
            cache,
            &desired_config::group_settings(self.catalog.view(), cache)?,
        );
        let databases = directives.into_iter().filter(|it| it.name == "databases");
        let config = RedisConfig {
            listen: SocketAddr::new(self.config.engine_ip, 0),
            tls: RedisTlsMode::Off,
            primary: None,
            cluster: None,
            hides_config: false,
            inner_password: cache.inner_password.clone(),
            parameters: databases.map(|it| (it.name, it.value)).collect(),
            extras: RedisFeatureConfig {
                is_fronted: true,
                log_sync: None,
                module: host.install.json_module(),
            },
        };
        let accounts = desired_config::accounts(self.catalog.view(), cache)?;
        let server = RedisServer::new(host, paths.clone(), CgroupLimits::default());
        let running = server.launch(&config, &accounts, None).await?;
        let saved = async {
            running.wait_ready(LOAD_TIMEOUT).await?;
            running.end_log(LOAD_TIMEOUT).await
        };
        let saved = saved.await;
        running.process().kill().await;
        saved.map_err(|error| {
            refusal(format!(
                "the engine cannot load it: {}",
                super::start_failures::error_summary(&error.into())
            ))
        })
    }

    async fn store_snapshot(
        &self,
        cache: &StoredRecord<Cache>,
        at: UnixMillis,
        name: &str,
        file: &Path,
    ) -> Result<(), ReconcileError> {
        let archive = self
            .archive
            .as_ref()
            .ok_or_else(|| refusal("this node has no archive"))?;
        let mut snapshot = Snapshot {
            cache: cache.id.clone(),
            resource_id: cache.record.resource_id.clone(),
            kind: cache.record.kind,
            settings: cache.record.settings.clone(),
            // A disaster's recovery prefers originals to copies, and this one is older than its date, and has one shard only.
            copied_from: Some(format!("retired-{}", at.0)),
            source: SnapshotTrigger::Manual,
            status: SnapshotStatus::Available,
            created_at: UnixMillis::now(),
            shards: Vec::new(),
            takers: BTreeMap::new(),
            tags: Vec::new(),
            taken_from: None,
            export_to: None,
            cache_created_at: Some(cache.record.created_at),
            is_of_retired_copy: true,
        };
        snapshot.settings.shards = 1;
        let object = snapshot.object(name, SHARD, 1);
        let stored = archive
            .store_file(&object.parse().map_err(refusal)?, file)
            .await
            .map_err(refusal)?;
        let slots = Vec::from_iter(snapshot.settings.cluster_mode.then_some(SlotRange {
            first: 0,
            last: SLOTS - 1,
        }));
        snapshot
            .shards
            .push((SHARD, slots, object, stored.size_bytes));
        self.catalog
            .commit(Txn::new().insert(name, &snapshot))
            .await?;
        Ok(())
    }
}
