//! RDS's records in the catalog: the desired and the observed state of its resources.
//!
//! This module owns the record types and their versions. It must not know how records are read, written or acted on.

mod archive_health;
mod backup;
mod client_access;
mod cross_region;
mod event;
mod event_subscription;
mod host;
mod instance;
mod kms_key_lock;
mod lost_commits;
mod multi_az_cluster;
mod option_group;
mod parameter_group;
mod report;
mod resource_id;
mod settings;
mod snapshot;
pub(crate) mod snapshot_status;
mod status;
mod storage;
mod stored_options;
mod subnet_group;
mod topology;
mod transitions;
mod trial_restore;
mod upgrade;

pub use archive_health::ArchiveHealthReport;
pub(crate) use archive_health::ArchiveOutageNotice;
pub use backup::{
    InstanceBackup, LogArchiverId, LogOffset, LogToReplay, RetainedBackup, SuspectLog,
};
pub use client_access::ClientAccess;
pub use cross_region::{
    CrossRegionFollower, CrossRegionPurpose, CrossRegionSource, SourceRegionContact,
};
pub use event::{Event, EventCategory, EventSource};
pub use event_subscription::EventSubscription;
pub use host::{EngineParameters, EngineVersion, HostEngineList, ParameterListRequest};
pub use instance::{
    DesiredState, Instance, InstanceOperation, NameBeforeRename, ParameterApplyState,
    PendingChanges,
};
pub use kms_key_lock::KmsKeyLock;
pub use multi_az_cluster::{
    MultiAzClusterInstance, MultiAzClusterState, cluster_named, id_of_cluster, reported_name,
    reword_for_cluster,
};
pub use option_group::OptionGroup;
pub use parameter_group::{ApplyMethod, IgnoredParameterValue, ParameterGroup, ParameterSetting};
pub use quorate_secrets::MasterUserSecret;
pub use report::{EngineState, MemberReport, StorageUsageReport, TakeoverReadiness};
pub use resource_id::resource_id;
pub use settings::InstanceSettings;
pub use snapshot::{InstanceRestore, Snapshot, SnapshotObject};
pub use snapshot_status::SnapshotStatus;
pub use status::InstanceStatus;
pub use storage::StorageState;
pub use stored_options::{ActivityStream, AssociatedRole, PerformanceInsights, StoredOptions};
pub use subnet_group::SubnetGroup;
pub use topology::{
    Failover, InstanceMember, InstanceTopology, LostCommitsEvidence, MemberState, TopologyRole,
};
pub use trial_restore::{
    PassedTrialRestore, ReferenceChecksums, TrialChecksumOutcome, TrialChecksumRequest,
    TrialRestore,
};
pub use upgrade::{MajorUpgrade, UpgradeStage};

pub use quorate_engines::ArchivedLogPosition;
pub use quorate_wire::tags::{Tag, users_tags};

pub use crate::offerings::{ParameterContext, ParameterSpec, PasswordVerifier};
