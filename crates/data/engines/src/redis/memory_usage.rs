//! Measures a server's memory, for changes that must not make it evict keys.

use redis::Pipeline;

use super::client::RedisClient;
use crate::error::EngineError;

/// A server's memory, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RedisMemoryUsage {
    /// The memory of its keys.
    pub data: u64,
    /// All its memory, except for the messages that wait for other members of its cluster.
    pub used: u64,
    /// The memory at which it evicts keys or refuses writes; 0 for none.
    pub limit: u64,
}

impl RedisClient {
    /// Asks for the server's memory.
    ///
    /// # Errors
    /// [`EngineError::Redis`].
    pub async fn memory(&self) -> Result<RedisMemoryUsage, EngineError> {
        let text: String = self.ask(&["INFO", "memory"]).await?;
        let number = |name: &str| -> u64 {
            let value = text
                .lines()
                .find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
            value
                .and_then(|value| value.trim().parse().ok())
                .unwrap_or(0)
        };
        let used = number("used_memory").saturating_sub(number("mem_cluster_links"));
        let overhead = [
            "used_memory_startup",
            "mem_total_replication_buffers",
            "mem_clients_normal",
        ];
        Ok(RedisMemoryUsage {
            data: used.saturating_sub(overhead.map(number).iter().sum()),
            used,
            limit: number("maxmemory"),
        })
    }

    /// The memory that a slot's keys take. Beyond a thousand keys it is estimated from those.
    ///
    /// # Errors
    /// [`EngineError::Redis`].
    pub async fn slot_bytes(&self, slot: u16) -> Result<u64, EngineError> {
        let count: u64 = self
            .ask(&["CLUSTER", "COUNTKEYSINSLOT", &slot.to_string()])
            .await?;
        let keys = self.keys_in_slots(&[slot], 1_000).await?.concat();
        let mut pipeline = Pipeline::new();
        for key in &keys {
            pipeline.cmd("MEMORY").arg("USAGE").arg(key);
        }
        let sizes: Vec<Option<u64>> = self.ask_pipeline(&pipeline, "MEMORY USAGE").await?;
        let mean = sizes
            .iter()
            .flatten()
            .sum::<u64>()
            .checked_div(keys.len() as u64);
        Ok(mean.unwrap_or(0).saturating_mul(count))
    }
}
