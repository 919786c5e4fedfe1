//! RDS's records in the catalog: the desired and the observed state of its resources.
//!
//! This module owns the record types and their versions. It must not know how records are read, written or acted on.

mod access;
mod archive;
mod backup;
mod cluster_form;
mod event;
mod event_subscription;
mod following;
mod host;
mod instance;
mod key_lock;
mod option_group;
mod parameter_group;
mod recorded;
mod report;
mod resource_id;
mod rollback;
mod settings;
mod snapshot;
pub(crate) mod snapshot_status;
mod status;
mod storage;
mod subnet_group;
mod topology;
mod transitions;
mod trial;
mod upgrade;

pub use access::Access;
pub(crate) use archive::ArchiveNotice;
pub use archive::ArchiveReport;
pub use backup::{Archiver, InstanceBackup, LogOffset, RestoreLog, Retained, SuspectLog};
pub use cluster_form::{
    ClusterForm, ClusterInstance, cluster_named, id_of_cluster, reported_name, reword_for_cluster,
};
pub use event::{Event, EventCategory, EventSource};
pub use event_subscription::EventSubscription;
pub use following::{Contact, Follower, Following, Purpose};
pub use host::{EngineInquiry, EngineParameters, EngineVersion, Host};
pub use instance::{Desired, FormerName, Instance, Order, ParametersApplied, PendingChanges};
pub use key_lock::KeyLock;
pub use option_group::OptionGroup;
pub use parameter_group::{ApplyMethod, Ignored, ParameterGroup, ParameterSetting};
pub use quorate_secrets::Secret;
pub use recorded::{ActivityStream, AssociatedRole, PerformanceInsights, Recorded};
pub use report::{DataReport, EngineState, MemberReport, Takeover};
pub use resource_id::resource_id;
pub use settings::Settings;
pub use snapshot::{Restore, Snapshot, SnapshotObject};
pub use snapshot_status::SnapshotStatus;
pub use status::Status;
pub use storage::StorageState;
pub use subnet_group::SubnetGroup;
pub use topology::{Behind, Failover, Member, MemberState, Role, Topology};
pub use trial::{ChecksumOrder, ChecksumOutcome, Proved, TakenChecksums, Trial};
pub use upgrade::{MajorUpgrade, UpgradeStage};

pub use quorate_engines::LogPlace;
pub use quorate_wire::tags::{Tag, users_tags};

pub use crate::offerings::{ParameterContext, ParameterSpec, PasswordVerifier};
