//! A drill's test writes (its ledger) as one hash of Redis, which counts how often each write arrived.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use quorate_oracle::WriteId;
use redis::aio::MultiplexedConnection;
use redis::{AsyncConnectionConfig, Client, cmd};
use tokio::time::timeout;

use crate::region::BoxedFuture;
use crate::workload::{ReadSession, ReadableLedger, TestWriteStore, WriteResult, WriteSession};

/// A short connect timeout. Connections to a dead shard hang at its endpoint, so the client gives up and looks up the key's owner
/// again.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
const WAIT_MS: u64 = 1_000;
/// Maximum keys to try when looking for one on each shard. That is plenty for a few shards.
const KEYS_TRIED_MAX: usize = 200;

/// A store for a drill's test writes in a Redis replication group, with or without cluster mode.
#[derive(Debug, Clone)]
pub struct RedisLedger {
    /// The primary or configuration endpoint.
    pub writes: SocketAddr,
    /// The endpoint that readers use.
    pub reads: SocketAddr,
    /// The key of the hash that holds the test writes. It must be unused.
    pub key: String,
    /// Whether a write counts as acknowledged only once `WAIT` says that a replica has it.
    pub waits: bool,
}

impl RedisLedger {
    /// Creates a copy of this test write store for each shard of a cluster, with a key that the shard owns.
    ///
    /// # Errors
    /// When the cluster does not answer, or has fewer shards.
    pub async fn on_each_shard(&self, shards: usize) -> anyhow::Result<Vec<RedisLedger>> {
        let mut found = BTreeMap::new();
        let mut connection = connect(&self.writes.to_string()).await?;
        for number in 0..KEYS_TRIED_MAX {
            let key = format!("{}:{number}", self.key);
            let owner = moved_to(&mut connection, &key).await?;
            let ledger = RedisLedger {
                key,
                ..self.clone()
            };
            found.entry(owner).or_insert(ledger);
        }
        let reached = found.len();
        ensure!(reached == shards, "keys reach {reached} of {shards} shards");
        Ok(found.into_values().collect())
    }

    /// Connects to the Redis server that owns the key of the test writes.
    async fn open(&self, endpoint: SocketAddr) -> anyhow::Result<RedisSession> {
        let located = async {
            let mut connection = connect(&endpoint.to_string()).await?;
            if let Some(owner) = moved_to(&mut connection, &self.key).await? {
                connection = connect(&owner).await?;
                let moved = moved_to(&mut connection, &self.key).await?;
                ensure!(moved.is_none(), "the key has moved again");
            }
            Ok(connection)
        };
        let located = timeout(CONNECT_TIMEOUT, located).await;
        Ok(RedisSession {
            connection: located.context("no connection in time")??,
            key: self.key.clone(),
            waits: self.waits,
        })
    }
}

async fn connect(address: &str) -> anyhow::Result<MultiplexedConnection> {
    let config = AsyncConnectionConfig::new()
        .set_connection_timeout(Some(ANSWER_TIMEOUT))
        .set_response_timeout(Some(ANSWER_TIMEOUT));
    let client = Client::open(format!("redis://{address}"))?;
    Ok(client
        .get_multiplexed_async_connection_with_config(&config)
        .await?)
}

/// The address that this server redirects to; none if it has the key itself.
async fn moved_to(
    connection: &mut MultiplexedConnection,
    key: &str,
) -> anyhow::Result<Option<String>> {
    match cmd("HLEN").arg(key).query_async::<u64>(connection).await {
        Ok(_) => Ok(None),
        Err(error) => match error.redirect_node() {
            Some((address, _slot)) => Ok(Some(address.to_owned())),
            None => Err(error.into()),
        },
    }
}

impl TestWriteStore for RedisLedger {
    fn connect(&self) -> BoxedFuture<'_, anyhow::Result<Box<dyn WriteSession>>> {
        Box::pin(
            async move { Ok(Box::new(self.open(self.writes).await?) as Box<dyn WriteSession>) },
        )
    }

    fn read_back(&self) -> BoxedFuture<'_, anyhow::Result<Vec<WriteId>>> {
        Box::pin(async move {
            let mut connection = self.open(self.writes).await?.connection;
            let mut all = cmd("HGETALL");
            let counts: BTreeMap<u64, usize> =
                all.arg(&self.key).query_async(&mut connection).await?;
            let rows = counts.into_iter().map(|(id, n)| vec![WriteId(id); n]);
            Ok(rows.flatten().collect())
        })
    }
}

impl ReadableLedger for RedisLedger {
    fn reader(&self) -> BoxedFuture<'_, anyhow::Result<Box<dyn ReadSession>>> {
        Box::pin(async move { Ok(Box::new(self.open(self.reads).await?) as Box<dyn ReadSession>) })
    }
}

struct RedisSession {
    connection: MultiplexedConnection,
    key: String,
    waits: bool,
}

impl RedisSession {
    async fn add(&mut self, id: WriteId) -> anyhow::Result<()> {
        let mut add = cmd("HINCRBY");
        let mut wait = cmd("WAIT");
        add.arg(&self.key).arg(id.0).arg(1);
        add.exec_async(&mut self.connection).await?;
        if self.waits {
            wait.arg(1).arg(WAIT_MS);
            let replicas: u64 = wait.query_async(&mut self.connection).await?;
            ensure!(replicas > 0, "no replica confirmed the write");
        }
        Ok(())
    }
}

impl WriteSession for RedisSession {
    fn write(&mut self, id: WriteId) -> BoxedFuture<'_, WriteResult> {
        Box::pin(async move { WriteResult::of_one_step(self.add(id).await) })
    }
}

impl ReadSession for RedisSession {
    fn has(&mut self, id: WriteId) -> BoxedFuture<'_, anyhow::Result<bool>> {
        Box::pin(async move {
            let mut exists = cmd("HEXISTS");
            exists.arg(&self.key).arg(id.0);
            Ok(exists.query_async(&mut self.connection).await?)
        })
    }
}
