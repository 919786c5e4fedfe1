//! Keeps the memory limit of a serverless cache's engine ahead of its data, and reports a cache that is full.

use std::io;

use quorate_control::StoredRecord;
use quorate_engines::{EngineError, HostCapacity};

use crate::agent::engine::{CacheServerProcess, RunningEngine};
use crate::agent::member_state::LocalMember;
use crate::agent::memcached_dump_restore;
use crate::agent::reconcile_loop::ReconcileError;
use crate::decide::serverless_memory_limit::{HostMemory, capacity_of, decide_memory};
use crate::model::{Cache, HostEngineList, Shard};

/// A cache counts as full from this percentage of its limit, until it falls below a lower threshold. The hysteresis keeps events
/// rare.
const FULL_PERCENT: u64 = 98;
const RELIEVED_PERCENT: u64 = 80;

/// The memory limit that an engine was last given.
#[derive(Debug, Default)]
pub(crate) struct AppliedMemoryLimit {
    granted: Option<u64>,
    reported_full: bool,
}

/// Reads the memory of this host, or of its container if that has less.
pub(crate) fn host_memory() -> io::Result<HostMemory> {
    let host = HostCapacity::read()?;
    Ok(HostMemory {
        total_bytes: host.memory_bytes as u64,
        available_bytes: host.available_bytes as u64,
    })
}

impl LocalMember {
    /// Gives the engine of a serverless cache its next memory limit.
    pub(crate) async fn reconcile_memory(
        &mut self,
        cache: &StoredRecord<Cache>,
        shard: &Shard,
    ) -> Result<(), ReconcileError> {
        let (Some(settings), Some(engine)) = (&cache.record.settings.serverless, &mut self.engine)
        else {
            return Ok(());
        };
        let host = host_memory().map_err(EngineError::io("read the host's memory"))?;
        let mut smallest = host.total_bytes;
        for node in shard
            .members
            .values()
            .filter_map(|member| member.node.as_ref())
        {
            let other = self
                .host
                .catalog
                .view()
                .read::<HostEngineList>(node.as_str())?;
            smallest = other
                .and_then(|other| other.record.memory_bytes)
                .map_or(smallest, |bytes| bytes.min(smallest));
        }
        let granted = engine.memory.granted;
        let decide = |used| decide_memory(settings, host, capacity_of(smallest), used, granted);
        let (used, limit) = engine.limit_memory(decide).await?;
        engine.memory.granted = Some(limit);
        engine.memory.reported_full &= used * 100 >= limit * RELIEVED_PERCENT;
        if engine.role.is_none()
            && !engine.memory.reported_full
            && used * 100 >= limit * FULL_PERCENT
        {
            let cause = match settings.storage_bytes_max() == Some(limit) {
                true => "that is its maximum of DataStorage",
                false => "its hosts have no more memory for it",
            };
            let message = format!("The cache is full at {} MiB: {cause}.", limit >> 20);
            self.host.record_event(cache, &message).await?;
            engine.memory.reported_full = true;
        }
        Ok(())
    }
}

impl RunningEngine {
    /// Sets the server's memory limit to the value that `decide` computes from the bytes in use. Returns both numbers.
    async fn limit_memory(
        &self,
        decide: impl FnOnce(u64) -> u64,
    ) -> Result<(u64, u64), EngineError> {
        match &self.server {
            CacheServerProcess::Redis(redis) => {
                let used = self.info.as_ref().map_or(0, |info| info.memory_bytes);
                let limit = decide(used);
                if self.memory.granted != Some(limit) {
                    redis.set_config("maxmemory", &limit.to_string()).await?;
                }
                Ok((used, limit))
            }
            CacheServerProcess::Memcached(server) => {
                let limited = memcached_dump_restore::limit_memory(
                    memcached_dump_restore::socket_of(server),
                    decide,
                )
                .await;
                limited.map_err(EngineError::io("limit the memory of Memcached"))
            }
        }
    }
}
