//! DynamoDB's catalog records: tables and the placement of their partitions. Items are never there.

mod backup;
mod contributors;
mod deleted;
mod global;
mod ids;
mod moves;
mod partition;
mod schema;
mod shared_settings;
pub(crate) mod spec;
mod table;
mod taps;
mod transfer;

pub use backup::{Backup, BackupKind, BackupPoint, BackupState, FailedRestore, Filling, Resumed};
pub(crate) use backup::{Base, Chain, DAY_MS, DAYS_MAX, LogEnd};
pub use contributors::{ContributorInsights, ContributorRule, Ranking};
pub(crate) use deleted::{deleted_id, is_deleted, name_of};
pub use global::Global;
pub use ids::{IdCounter, IndexNumber, PartitionNumber, TableNumber};
pub use moves::{HomeId, Move, MoveStage, NodeHome, ReplicaRole};
pub use partition::{HashRange, PartitionRecord, PartitionState};
pub(crate) use shared_settings::{Overrides, Reads};
pub use table::{
    AttributeDefinition, Billing, GlobalIndex, IndexFill, IndexStatus, KeyElement, KeyRole,
    LocalIndex, Projection, TableClass, TableRecord, TableStatus, Throughput, TimeToLive,
    TtlStatus,
};
pub use taps::{Stream, StreamView, TableTaps};
pub(crate) use transfer::{BucketPlace, Export, Import, Increment, Tally, Transfer, TransferKind};
