//! ElastiCache's records in the catalog: the desired and the observed state of its resources.
//!
//! Owns the record types and their versions. Must not know how they are reached or carried out.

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
mod users;

pub use cache::{
    Cache, CacheKind, CacheOperation, DesiredState, PendingChanges, PendingNodeChange,
};
pub use event::{Event, EventSource};
pub use host::{CacheEngine, EngineVersion, HostEngineList};
pub use parameter_group::{ParameterApplyState, ParameterGroup, settings_digest};
pub use report::{
    EngineState, MemberReport, ReplicationLink, SentinelCacheView, SentinelReport, WATCH_KEY,
};
pub use sentinel::{NodeSentinels, SentinelPasswords};
pub use serverless::{GB_BYTES, ServerlessSettings, UsageLimit};
pub use settings::{
    CacheSettings, ClientAuth, Durability, LogDelivery, LogDestination, TokenHash,
    TransitEncryption,
};
pub use snapshot::{ShardSnapshotAttempt, Snapshot, SnapshotSource, SnapshotStatus};
pub use status::CacheStatus;
pub use subnet_group::SubnetGroup;
pub use topology::{
    CacheTopology, InSyncReplicas, MemberNumber, MemberState, PlannedSwitchover, Shard,
    ShardMember, ShardNumber, SlotRange,
};
pub use users::{User, UserGroup, UserStatus};

pub use quorate_wire::tags::Tag;
