//! The SQL server operations for a switchover, which moves writes from one database to another. Blue/green deployments and global
//! clusters use them.

use std::net::SocketAddr;

use async_trait::async_trait;
use quorate_base::BoxedFuture;
use serde::{Deserialize, Serialize};

use crate::EngineError;

/// A position in a database server's WAL or binlog, in its engine's notation.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CutoverLogPosition(pub String);

/// A table on the blue side of a blue/green deployment. Its name and columns are quoted for SQL.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the fields are as in the engines' catalogs")]
pub struct BlueSideTable {
    pub database: String,
    pub name: String,
    pub columns: Vec<String>,
    pub bytes: u64,
    pub kind: TableComparisonReadMode,
}

/// How a table is read to compare the blue and green sides.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum TableComparisonReadMode {
    /// The table can be read consistently under a snapshot.
    Transactional,
    /// The table must be locked while it is read.
    Nontransactional,
    /// A materialized view, whose rows are not replicated.
    MaterializedView,
    /// A materialized view that was created or refreshed `WITH NO DATA`.
    UnpopulatedView,
}

impl TableComparisonReadMode {
    /// Whether it is a materialized view, with or without data.
    #[must_use]
    pub fn is_view(self) -> bool {
        matches!(
            self,
            TableComparisonReadMode::MaterializedView | TableComparisonReadMode::UnpopulatedView
        )
    }
}

/// A counter that logical replication leaves out: a sequence of PostgreSQL, or a table's next `AUTO_INCREMENT` value.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the fields are the arguments of setval")]
pub struct CutoverSequenceValue {
    pub database: String,
    pub name: String,
    pub value: i64,
    pub is_called: bool,
}

/// The settings for logical replication from the blue server of a blue/green deployment to the green one.
#[derive(Debug)]
pub struct BlueGreenReplicationSettings<'a> {
    /// The address of the writer on the blue side of a blue/green deployment.
    pub source: SocketAddr,
    /// The position in the source's log at which the subscriber's physical copy diverged, and logical replication starts.
    pub fork: &'a CutoverLogPosition,
    /// The resource id of the subscribing database, the green side of a blue/green deployment.
    pub owner: &'a str,
    /// Whether the subscriber's standby must have a change before the subscriber confirms it to the source.
    pub has_standby: bool,
}

/// Reads a table's row count and checksum, under a snapshot that is already taken.
pub type SwitchoverChecksumFuture = BoxedFuture<'static, Result<String, EngineError>>;

/// A running database server's operations for a blue/green or global cluster switchover. All are idempotent.
#[async_trait]
pub trait CutoverOperations: Send + Sync {
    /// The server's log position: written so far, or replayed so far on a replica.
    async fn position(&self) -> Result<CutoverLogPosition, EngineError>;

    /// How far `position` is ahead of `other` in the log, with the unit; none if it is not ahead.
    fn excess(
        &self,
        position: &CutoverLogPosition,
        other: &CutoverLogPosition,
    ) -> Result<Option<String>, EngineError>;

    /// Prepares a writer so that its later demotion is quick. PostgreSQL writes a checkpoint.
    async fn prepare_demotion(&self) -> Result<(), EngineError>;

    /// Lists everything that logical replication from this server would miss, one sentence each.
    async fn obstacles(&self, master_user: &str) -> Result<Vec<String>, EngineError>;

    /// Makes the server retain its changes from here on, for a logical replication subscriber.
    async fn publish(&self, master_user: &str) -> Result<(), EngineError>;

    /// Returns a log position that follows every commit so far, and that a logical replication subscriber is sure to reach.
    async fn barrier(&self) -> Result<CutoverLogPosition, EngineError>;

    /// The position in the former source's WAL or binlog at which this replica was promoted.
    async fn fork(&self) -> Result<CutoverLogPosition, EngineError>;

    /// Starts logical replication from the source. Returns the reason if it is not currently replicating.
    async fn subscribe(
        &self,
        subscription: &BlueGreenReplicationSettings<'_>,
    ) -> Result<Option<String>, EngineError>;

    /// Whether this logical replication subscriber has committed all of its source's changes before the log position `barrier`.
    async fn has_applied(&self, barrier: &CutoverLogPosition) -> Result<bool, EngineError>;

    /// Removes the logical replication setup that `publish` and `subscribe` created.
    async fn unlink(&self) -> Result<(), EngineError>;

    /// Disconnects the clients of a database server that is already configured as read-only. Returns true once no client can write.
    async fn exclude_clients(&self) -> Result<bool, EngineError>;

    /// Lists the users' tables, so that the two sides of a blue/green deployment can be compared.
    async fn tables(&self) -> Result<Vec<BlueSideTable>, EngineError>;

    /// Makes writes to a table wait until the result is dropped, for two seconds at most. None if the table is too busy.
    async fn hold_writes(
        &self,
        table: &BlueSideTable,
    ) -> Result<Option<Box<dyn Send>>, EngineError>;

    /// Takes a snapshot from which a table's checksum is computed later. Equal rows have equal checksums in every engine version.
    async fn snapshot(
        &self,
        table: &BlueSideTable,
    ) -> Result<SwitchoverChecksumFuture, EngineError>;

    /// Refreshes a materialized view, or empties it, as its kind says.
    async fn refresh(&self, view: &BlueSideTable) -> Result<(), EngineError>;

    /// The materialized views that may have been refreshed since the last call, in the order in which to refresh them.
    async fn refreshed_views(&self) -> Result<Vec<BlueSideTable>, EngineError>;

    /// The stored hash of a user's password, if replication does not carry its changes.
    async fn unreplicated_password(&self, user: &str) -> Result<Option<String>, EngineError>;

    /// Sets a password from [`CutoverOperations::unreplicated_password`], and nothing else of the account.
    async fn take_password(&self, user: &str, verifier: &str) -> Result<(), EngineError>;

    /// The values of the sequences that logical replication does not carry.
    async fn sequences(&self) -> Result<Vec<CutoverSequenceValue>, EngineError>;

    /// Finishes a switchover on the subscriber: sets the sequences, and waits until all applied changes are as durable as a
    /// client's commit.
    async fn complete(&self, sequences: &[CutoverSequenceValue]) -> Result<(), EngineError>;
}
