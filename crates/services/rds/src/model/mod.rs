//! What RDS keeps in the catalog: intent and what was observed of it.
//!
//! Owns the record types and their versions. Must not know how they are reached or carried out.

mod archive;
mod backup;
mod cluster_form;
mod event;
mod event_subscription;
mod host;
mod instance;
mod option_group;
mod parameter_group;
mod recorded;
mod report;
mod settings;
mod snapshot;
mod status;
mod storage;
mod subnet_group;
mod topology;
mod transitions;
mod trial;
mod upgrade;
mod verifier;

pub(crate) use archive::ArchiveNotice;
pub use archive::ArchiveReport;
pub use backup::{Archiver, InstanceBackup, LogOffset, LogPlace, RestoreLog, Retained, SuspectLog};
pub use cluster_form::{
    ClusterForm, ClusterInstance, cluster_named, id_of_cluster, name_told, told_of_cluster,
};
pub use event::{Event, EventCategory, EventSource};
pub use event_subscription::EventSubscription;
pub use host::{EngineParameters, EngineVersion, Host, ParameterContext, ParameterSpec};
pub use instance::{Desired, FormerName, Instance, Order, ParametersApplied, PendingChanges};
pub use option_group::OptionGroup;
pub use parameter_group::{ApplyMethod, ParameterGroup, ParameterSetting};
pub use recorded::{PerformanceInsights, Recorded};
pub use report::{DataReport, EngineState, MemberReport, Takeover};
pub use settings::Settings;
pub use snapshot::{Restore, Snapshot, SnapshotObject};
pub use status::Status;
pub use storage::StorageState;
pub use subnet_group::SubnetGroup;
pub use topology::{Failover, Member, MemberState, Role, Topology};
pub use trial::{ChecksumOrder, ChecksumOutcome, Proved, TakenChecksums, Trial};
pub use upgrade::{MajorUpgrade, UpgradeStage};
pub use verifier::PasswordVerifier;

pub use quorate_wire::tags::Tag;
