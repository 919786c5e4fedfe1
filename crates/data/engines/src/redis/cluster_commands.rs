//! Idempotent administrative commands for a server of a Redis cluster.

use std::net::SocketAddr;
use std::time::Duration;

use redis::Cmd;

use super::AGENT_ACCOUNT;
use super::client::RedisClient;
use super::cluster_nodes::{RedisClusterNode, RedisClusterNodeId};
use crate::error::EngineError;

/// Timeout for migrating keys. The server blocks other clients meanwhile.
const MIGRATE_MAX: Duration = Duration::from_secs(10);

/// How a replica is promoted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RedisClusterFailoverMode {
    /// A planned failover: the primary pauses writes until the replica has caught up, and a majority of primaries agrees.
    Coordinated,
    /// `CLUSTER FAILOVER FORCE`: starts an election even if the primary is not considered down. It raises the cluster's epoch
    /// even if nobody can vote.
    Vote,
    /// `CLUSTER FAILOVER TAKEOVER`: promotes at once and without an election, for a cluster in which most primaries are gone.
    TakeOver,
}

/// The state that `CLUSTER SETSLOT` gives a hash slot on one server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SetSlotState<'a> {
    /// The slot is being imported from this node.
    Importing(&'a RedisClusterNodeId),
    /// The slot is migrating to this node.
    Migrating(&'a RedisClusterNodeId),
    /// The hash slot is assigned to the Redis Cluster node with this id.
    Node(&'a RedisClusterNodeId),
    /// The slot is neither importing nor migrating.
    Stable,
}

impl SetSlotState<'_> {
    fn words(self, slot: u16) -> Vec<String> {
        let (word, node) = match self {
            SetSlotState::Importing(node) => ("IMPORTING", Some(node)),
            SetSlotState::Migrating(node) => ("MIGRATING", Some(node)),
            SetSlotState::Node(node) => ("NODE", Some(node)),
            SetSlotState::Stable => ("STABLE", None),
        };
        let words = ["CLUSTER", "SETSLOT", &slot.to_string(), word].map(str::to_owned);
        let node = node.map(|node| node.as_str().to_owned());
        words.into_iter().chain(node).collect()
    }
}

impl RedisClient {
    /// The cluster as this server sees it.
    ///
    /// # Errors
    /// [`EngineError::Redis`]; [`EngineError::Unexpected`] when the answer cannot be read.
    pub async fn cluster_nodes(&self) -> Result<Vec<RedisClusterNode>, EngineError> {
        RedisClusterNode::parse_all(&self.ask::<String>(&["CLUSTER", "NODES"]).await?)
    }

    /// The highest Redis cluster epoch that this server has seen.
    ///
    /// # Errors
    /// [`EngineError::Redis`]; [`EngineError::Unexpected`] when the answer has none.
    pub async fn cluster_epoch(&self) -> Result<u64, EngineError> {
        let info: String = self.ask(&["CLUSTER", "INFO"]).await?;
        let mut lines = info.lines();
        let epoch = lines.find_map(|line| line.strip_prefix("cluster_current_epoch:"));
        let epoch = epoch.and_then(|epoch| epoch.trim().parse().ok());
        epoch.ok_or_else(|| EngineError::Unexpected {
            doing: String::from("CLUSTER INFO"),
            answer: info.escape_default().to_string(),
        })
    }

    /// Raises this server's config epoch above all that it knows. False if it already was the highest, and is unchanged.
    ///
    /// # Errors
    /// [`EngineError::Redis`].
    pub async fn raise_own_epoch(&self) -> Result<bool, EngineError> {
        let said: String = self.ask(&["CLUSTER", "BUMPEPOCH"]).await?;
        Ok(said.starts_with("BUMPED"))
    }

    /// Sets the initial config epoch of a server that knows no other cluster node yet.
    ///
    /// # Errors
    /// [`EngineError::Redis`] when the server knows other nodes, or already has a config epoch.
    pub async fn set_config_epoch(&self, epoch: u64) -> Result<(), EngineError> {
        let epoch = epoch.to_string();
        self.ask(&["CLUSTER", "SET-CONFIG-EPOCH", &epoch]).await
    }

    /// Starts the cluster handshake with another server (`CLUSTER MEET`).
    ///
    /// # Errors
    /// [`EngineError::Redis`].
    pub async fn meet(&self, at: SocketAddr, bus_port: u16) -> Result<(), EngineError> {
        let ip = at.ip().to_string();
        let port = at.port().to_string();
        let bus = bus_port.to_string();
        self.ask(&["CLUSTER", "MEET", &ip, &port, &bus]).await
    }

    /// Removes a node from this server's view of the cluster (`CLUSTER FORGET`). Gossip cannot add it back for a minute.
    ///
    /// # Errors
    /// [`EngineError::Redis`].
    pub async fn forget(&self, node: &RedisClusterNodeId) -> Result<(), EngineError> {
        self.ask(&["CLUSTER", "FORGET", node.as_str()]).await
    }

    /// Assigns unowned hash slots to this server.
    ///
    /// # Errors
    /// [`EngineError::Redis`] when one of the slots is already assigned.
    pub async fn add_slots(&self, ranges: &[(u16, u16)]) -> Result<(), EngineError> {
        let words: Vec<String> = ranges
            .iter()
            .flat_map(|(first, last)| [first.to_string(), last.to_string()])
            .collect();
        let mut command = vec!["CLUSTER", "ADDSLOTSRANGE"];
        command.extend(words.iter().map(String::as_str));
        self.ask(&command).await
    }

    /// Whether the server holds any key.
    ///
    /// # Errors
    /// [`EngineError::Redis`].
    pub async fn has_keys(&self) -> Result<bool, EngineError> {
        Ok(self.ask::<u64>(&["DBSIZE"]).await? > 0)
    }

    /// Makes this server a replica of another cluster node.
    ///
    /// # Errors
    /// [`EngineError::Redis`]: a primary cannot become a replica while it has slots or keys.
    pub async fn follow(&self, primary: &RedisClusterNodeId) -> Result<(), EngineError> {
        self.ask(&["CLUSTER", "REPLICATE", primary.as_str()]).await
    }

    /// Promotes a replica. Returns when it has begun: CLUSTER NODES says how it ends.
    ///
    /// # Errors
    /// [`EngineError::Redis`]: the server is already a primary, or its primary cannot be reached.
    pub async fn promote(&self, how: RedisClusterFailoverMode) -> Result<(), EngineError> {
        match how {
            RedisClusterFailoverMode::Coordinated => self.ask(&["CLUSTER", "FAILOVER"]).await,
            RedisClusterFailoverMode::Vote => self.ask(&["CLUSTER", "FAILOVER", "FORCE"]).await,
            RedisClusterFailoverMode::TakeOver => {
                self.ask(&["CLUSTER", "FAILOVER", "TAKEOVER"]).await
            }
        }
    }

    /// Sets the migration state or the owner of slots.
    ///
    /// # Errors
    /// [`EngineError::Redis`]: only a non-owner can import a slot, only its owner can migrate it, and only an empty one can be
    /// reassigned. The commands for all other slots still run.
    pub async fn set_slots(
        &self,
        slots: &[u16],
        order: SetSlotState<'_>,
    ) -> Result<(), EngineError> {
        let orders = slots.iter().map(|slot| order.words(*slot));
        let _: Vec<String> = self.ask_all(orders, "CLUSTER SETSLOT").await?;
        Ok(())
    }

    /// Lists up to `count` keys of each hash slot.
    ///
    /// # Errors
    /// [`EngineError::Redis`].
    pub async fn keys_in_slots(
        &self,
        slots: &[u16],
        count: u16,
    ) -> Result<Vec<Vec<Vec<u8>>>, EngineError> {
        let words = |slot: &u16| {
            let slot = slot.to_string();
            let count = count.to_string();
            ["CLUSTER", "GETKEYSINSLOT", &slot, &count]
                .map(str::to_owned)
                .to_vec()
        };
        let questions = slots.iter().map(words);
        self.ask_all(questions, "CLUSTER GETKEYSINSLOT").await
    }

    /// Copies this server's Redis function libraries to another server, unless that already has some.
    ///
    /// # Errors
    /// [`EngineError::Redis`].
    pub async fn share_functions(&self, with: &RedisClient) -> Result<(), EngineError> {
        if !self.has_functions().await? || with.has_functions().await? {
            return Ok(());
        }
        let libraries: Vec<u8> = self.ask(&["FUNCTION", "DUMP"]).await?;
        let mut command = redis::cmd("FUNCTION");
        // Use REPLACE, since another shard may be copying its functions to the same server.
        command.arg("RESTORE").arg(libraries).arg("REPLACE");
        with.ask_within(&command, "FUNCTION RESTORE", MIGRATE_MAX)
            .await
    }

    async fn has_functions(&self) -> Result<bool, EngineError> {
        let libraries: Vec<redis::Value> = self.ask(&["FUNCTION", "LIST"]).await?;
        Ok(!libraries.is_empty())
    }

    /// Migrates keys to another server with the same internal password. Each key arrives before it is deleted here. Copies on the
    /// target come from an earlier attempt, and are replaced.
    ///
    /// # Errors
    /// [`EngineError::Redis`]: some keys may have moved, none is lost.
    pub async fn migrate(
        &self,
        keys: &[Vec<u8>],
        to: SocketAddr,
        inner_password: &str,
    ) -> Result<(), EngineError> {
        let mut command = Cmd::new();
        command
            .arg("MIGRATE")
            .arg(to.ip().to_string())
            .arg(to.port())
            .arg("")
            .arg(0)
            .arg(MIGRATE_MAX.as_millis() as u64)
            .arg("REPLACE")
            .arg("AUTH2")
            .arg(AGENT_ACCOUNT)
            .arg(inner_password)
            .arg("KEYS")
            .arg(keys);
        self.ask_within(&command, "MIGRATE", MIGRATE_MAX * 2).await
    }
}
