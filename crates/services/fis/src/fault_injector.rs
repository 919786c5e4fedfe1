//! Capabilities that experiments need and no API offers: lasting faults, and a resource's internal state.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use quorate_base::{BoxedFuture, RegionName, ZoneName};
use quorate_control::CatalogError;

/// An error of injecting a fault or observing a resource. It consists of full sentences, which users read in an experiment's state.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct FaultError(pub String);

impl From<CatalogError> for FaultError {
    fn from(error: CatalogError) -> FaultError {
        FaultError(format!("The catalog failed: {error}."))
    }
}

/// The kinds of resources that experiments can target.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum TargetKind {
    /// A DB instance, also one of a cluster.
    DbInstance,
    /// An Aurora cluster or a Multi-AZ DB cluster.
    DbCluster,
    /// A Redis or Valkey replication group.
    ReplicationGroup,
    /// A global table of DynamoDB.
    GlobalTable,
}

/// A fault that lasts until it is undone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ReversibleFault {
    /// A simulated power outage: the cache nodes that one replication group has in one zone go down.
    Power {
        /// The id of the replication group.
        group: String,
        /// The Availability Zone that loses power.
        zone: ZoneName,
    },
    /// The region neither sends to these regions nor receives from them.
    Isolation(Vec<RegionName>),
}

/// One FIS action's claim on a fault. A fault that several actions share ends when the last one releases it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SharedFaultClaim {
    /// The alphanumeric id of this claim on a fault, unique across all regions.
    pub id: String,
    /// The injected fault that the FIS action keeps in force.
    pub fault: ReversibleFault,
    /// How long the injected fault is meant to last.
    pub duration: Duration,
}

/// One observation of a resource.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ResourceObservation {
    /// The location of the resource's writer, such as `us-east-1a`; empty if it has no single writer.
    pub writer: String,
    /// Whether the resource accepts writes; none if that cannot be observed, or it is not meant to.
    pub takes_writes: Option<bool>,
    /// Whether no reboot or failover is under way.
    pub is_settled: bool,
    /// The number of copies that the resource should have.
    pub copies: usize,
    /// The number of copies that run and are in sync.
    pub copies_ready: usize,
    /// For a global table: the number of writes that another region has not confirmed.
    pub waiting_writes: Option<u64>,
}

/// Fault injection and internal observation for one region.
pub trait FaultInjector: Send + Sync {
    /// Injects a fault. Returns a description of what else the fault affects, which is empty if it affects only its target.
    fn inject<'a>(
        &'a self,
        hold: &'a SharedFaultClaim,
    ) -> BoxedFuture<'a, Result<String, FaultError>>;

    /// Releases an FIS action's claim on an injected fault. Does nothing if it was never injected, or is already released.
    fn undo<'a>(&'a self, hold: &'a SharedFaultClaim) -> BoxedFuture<'a, Result<(), FaultError>>;

    /// Polls a resource's state; none when it is gone.
    fn poll<'a>(
        &'a self,
        kind: TargetKind,
        id: &'a str,
    ) -> BoxedFuture<'a, Result<Option<ResourceObservation>, FaultError>>;
}
