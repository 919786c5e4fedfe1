//! ElastiCache's records in the catalog: the desired and the observed state of its resources.
//!
//! Owns the record types and their versions. Must not know how they are reached or carried out.

mod cache;
mod event;
mod installed_engines;
mod parameter_group;
mod report;
mod sentinel;
mod serverless;
mod settings;
mod shard_transitions;
mod snapshot;
mod status;
mod subnet_group;
mod topology;
mod users;

pub use cache::{
    Cache, CacheApiResourceKind, CacheRunIntent, PendingChanges, PendingMemcachedNodeChange,
    QueuedCacheOperation,
};
pub use event::{CacheEventSourceType, Event};
pub use installed_engines::{CacheEngine, HostEngineList, InstalledCacheVersion};
pub use parameter_group::{AppliedParameterStatus, ParameterGroup, settings_digest};
pub use report::{
    HostSentinelsReport, MemberReport, ReplicationLink, ReportedEngineState, SentinelCacheView,
    WATCH_KEY,
};
pub use sentinel::{NodeSentinelAddresses, RegionSentinelPasswords};
pub use serverless::{GB_BYTES, ServerlessSettings, ServerlessUsageLimit};
pub use settings::{
    CacheSettings, ClientAuth, Durability, LogDeliveryConfig, LogDestination, TokenHash,
    TransitEncryption,
};
pub use snapshot::{ShardSnapshotAttempt, Snapshot, SnapshotStatus, SnapshotTrigger};
pub use status::CacheStatus;
pub use subnet_group::SubnetGroup;
pub use topology::{
    CacheShardLayout, DurableShardAckSet, MemberLifecycleState, MemberNumber, PlannedSwitchover,
    Shard, ShardMember, ShardNumber, SlotRange,
};
pub use users::{User, UserGroup, UserStatus};

pub use quorate_wire::tags::Tag;
