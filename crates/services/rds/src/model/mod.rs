//! RDS's records in the catalog: the desired and the observed state of its resources.
//!
//! This module owns the record types and their versions. It must not know how records are read, written or acted on.

mod archive_reachability;
mod commit_loss_transitions;
mod continuous_backup;
mod cross_region;
mod event;
mod event_subscription;
mod installed_engines;
mod instance;
mod kms_key_lock;
mod major_upgrade;
mod multi_az_cluster;
mod option_group;
mod parameter_group;
mod report;
mod resource_id;
mod settings;
mod snapshot;
pub(crate) mod snapshot_status;
mod status;
mod storage_limit_state;
mod stored_options;
mod subnet_group;
mod switchover_access;
mod topology;
mod topology_transitions;
mod trial_restore;

pub(crate) use archive_reachability::ArchiveOutageNoticeRecord;
pub use archive_reachability::NodeArchiveAccessReport;
pub use continuous_backup::{
    ArchivedLogOffset, DeletedInstanceWithBackups, InstanceContinuousBackup, LogArchiverId,
    LogToReplay, SuspectLogFinding,
};
pub use cross_region::{
    CrossRegionInstanceSource, RemoteFollowerRegistration, ReplicaOrBackupReplication,
    SourceRegionContact,
};
pub use event::{Event, EventCategory, RdsEventSourceType};
pub use event_subscription::EventSubscription;
pub use installed_engines::{
    HostEngineList, InstalledEngineVersion, ParameterDiscoveryRequest, SupportedEngineParameters,
};
pub use instance::{
    DesiredInstanceState, EngineParameterStatus, Instance, NameBeforeRename, PendingChanges,
    QueuedInstanceOperation,
};
pub use kms_key_lock::KmsKeyLock;
pub use major_upgrade::{MajorUpgrade, MajorUpgradeStage};
pub use multi_az_cluster::{
    MultiAzClusterInstance, MultiAzClusterState, cluster_named, id_of_cluster, reported_name,
    reword_for_cluster,
};
pub use option_group::OptionGroup;
pub use parameter_group::{ApplyMethod, IgnoredParameterValue, ParameterGroup, ParameterSetting};
pub use quorate_secrets::MasterUserSecret;
pub use report::{MemberReport, ReportedMemberEngineState, StorageUsageReport, TakeoverReadiness};
pub use resource_id::resource_id;
pub use settings::InstanceSettings;
pub use snapshot::{InstanceRestoreSource, Snapshot, SnapshotObject};
pub use snapshot_status::SnapshotStatus;
pub use status::InstanceStatus;
pub use storage_limit_state::StorageLimitState;
pub use stored_options::{
    ActivityStreamSettings, AssociatedRole, PerformanceInsightsSettings, StoredOptions,
};
pub use subnet_group::SubnetGroup;
pub use switchover_access::ClientAccessLevel;
pub use topology::{
    CopyDataLossEvidence, Failover, InstanceMember, InstanceMemberLifecycle, InstanceTopology,
    PrimaryOrStandby,
};
pub use trial_restore::{
    PassedTrialRestore, ReferenceChecksumOutcome, ReferenceChecksums, TrialRestore,
    TrialRestoreChecksumRequest,
};

pub use quorate_engines::ArchivedLogPosition;
pub use quorate_wire::tags::{Tag, users_tags};

pub use crate::offerings::{ParameterApplyTiming, ParameterSpec, PasswordVerifier};
