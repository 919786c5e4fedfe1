//! Aurora's records in the catalog: clusters with their members, and their volumes.
//!
//! Owns the record types, their versions, and what agents report. Must not know how they are reached or carried out.

mod backup;
mod cluster;
mod custom_endpoint;
mod following;
mod member;
mod membership;
mod parameter_group;
mod report;
mod restore;
mod serverless;
mod settings;
mod snapshot;
mod status;
mod transfer;
mod trial;
mod upgrade;
mod volume;

pub use backup::{ClusterBackup, FormerBackup, LogChain, LogRun};
pub use cluster::{
    CREDENTIALS_OF_SOURCE, Cluster, ClusterEndpoints, ClusterFailover, ClusterOrder,
    ReplicationSource,
};
pub use custom_endpoint::{CustomEndpoint, CustomEndpointKind, CustomEndpointMembers};
pub use following::ClusterFollowing;
pub use member::{ClusterMember, MemberDesired, MemberName, MemberOrder, PendingMemberChanges};
pub use membership::{Demotion, Lineage, Membership, Rebuild};
pub use parameter_group::ClusterParameterGroup;
pub use report::{
    AuroraEngineState, AuroraMemberReport, Progress, STORAGE_DETAIL, SegmentHealth, SegmentReport,
    VolumeReport, WriterReport, few_segments,
};
pub use restore::{ClusterRestore, RestoreSource};
pub use serverless::{Capacity, Pause, SERVERLESS_CLASS, Scaling};
pub use settings::{ClusterSettings, PendingClusterChanges};
pub use snapshot::{ClusterSnapshot, SnapshotImage};
pub use status::ClusterStatus;
pub use transfer::{Attempt, RunOf};
pub use trial::{ClusterTrial, ClusterTrials, TrialPass};
pub use upgrade::{ClusterUpgrade, ClusterUpgrades};
pub use volume::{Group, OriginGroup, SegmentPlace, Volume, VolumeOrigin};
