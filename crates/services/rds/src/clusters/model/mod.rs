//! Aurora's records in the catalog: clusters with their members, and their volumes.
//!
//! Owns the record types, their versions, and what agents report. Must not know how they are reached or carried out.

mod cluster;
mod continuous_backup;
mod cross_region_source;
mod custom_endpoint;
mod global_membership;
mod major_upgrade;
mod member;
mod parameter_group;
mod report;
mod restore;
mod serverless;
mod settings;
mod snapshot;
mod status;
mod trial_restore;
mod volume;
mod volume_copy;

pub use cluster::{
    CREDENTIALS_OF_SOURCE, Cluster, ClusterEndpoints, ClusterFailover, QueuedClusterOperation,
    ReplicaClusterSource,
};
pub use continuous_backup::{
    ClusterContinuousBackup, RetainedPreLossBackup, VolumeLogChain, VolumeLogFileSeries,
};
pub use cross_region_source::CrossRegionClusterSource;
pub use custom_endpoint::{CustomEndpoint, CustomEndpointKind, CustomEndpointMembers};
pub use global_membership::{
    GlobalMembership, GlobalPrimaryDemotion, SecondaryRebuild, WriteHistoryId,
};
pub use major_upgrade::{ClusterMajorUpgrade, ClusterUpgradeHistory};
pub use member::{
    ClusterMember, MemberDeletionIntent, MemberIdentifierIndex, PendingMemberChanges,
    QueuedMemberOperation,
};
pub use parameter_group::ClusterParameterGroup;
pub use report::{
    AuroraEngineState, AuroraMemberReport, STORAGE_DETAIL, SegmentHealth, SegmentRepairProgress,
    SegmentReport, VolumeReport, VolumeWriterReport, few_segments,
};
pub use restore::{ClusterRestore, ClusterRestoreSource};
pub use serverless::{AutoPauseState, CapacityInHalfAcus, SERVERLESS_CLASS, ServerlessScaling};
pub use settings::{ClusterSettings, PendingClusterChanges};
pub use snapshot::{ClusterSnapshot, SnapshotArchiveLayout};
pub use status::ClusterStatus;
pub use trial_restore::{
    ClusterTrialRestore, ClusterTrialRestoreHistory, PassedClusterTrialRestore,
};
pub use volume::{
    ProtectionGroup, SegmentPlacement, SourceProtectionGroup, VolumeCloneSource, VolumeRecord,
};
pub use volume_copy::{VolumeCopyAttempt, VolumeCopyAttemptId};
