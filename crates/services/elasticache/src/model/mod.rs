//! ElastiCache's records in the catalog: the desired and the observed state of its resources.
//!
//! Owns the record types and their versions. Must not know how they are reached or carried out.

mod access;
mod cache;
mod event;
mod host;
mod parameter_group;
mod report;
mod sentinel;
mod serverless;
mod settings;
mod snapshot;
mod status;
mod subnet_group;
mod topology;
mod transitions;

pub use access::{User, UserGroup, UserStatus};
pub use cache::{Cache, CacheKind, Desired, Order, PendingChanges, PendingNodes};
pub use event::{Event, EventSource};
pub use host::{Engine, EngineVersion, Host};
pub use parameter_group::{ParameterGroup, ParametersApplied, settings_digest};
pub use report::{EngineState, MemberReport, ReplicationLink, WATCH_KEY, WatchReport, Watched};
pub use sentinel::{Sentinel, SentinelPasswords};
pub use serverless::{GB_BYTES, Serverless, UsageLimit};
pub use settings::{Auth, Durability, LogDelivery, LogDestination, Settings, TokenHash, Transit};
pub use snapshot::{Snapshot, SnapshotSource, SnapshotStatus, Taker};
pub use status::Status;
pub use subnet_group::SubnetGroup;
pub use topology::{
    Coordinated, InSync, Member, MemberNumber, MemberState, Shard, ShardNumber, SlotRange, Topology,
};

pub use quorate_wire::tags::Tag;
