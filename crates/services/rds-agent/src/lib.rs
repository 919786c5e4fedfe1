//! The agent: runs in each node, and reconciles the members that the catalog places there.
//!
//! Owns its node's engines and their data folders. Must not decide: `decide::member_state` and `decide::sync_replication` choose
//! the next step, and the agent executes it and reports.
//!
//! Each step starts from the state on disk and in the catalog, so an agent that was killed resumes where it was.

mod agent_context;
mod archived_log_fetch;
mod assignment;
mod certificates;
mod cross_region_source;
mod cutover;
mod disk_reserve_enforcement;
mod disposal_reasons;
mod durable_positions;
mod engine_config;
mod engine_log_files;
mod engine_start;
mod engine_traits;
mod follower;
mod hang_detection;
mod iam_auth;
mod installed_engines;
mod lease_fencing;
mod local_log_loss_check;
mod log_archiver;
mod main_loop;
mod major_upgrade;
mod major_upgrade_task;
mod marker_repair;
mod member_inputs;
mod member_state;
mod metrics;
mod mysql;
mod operator_copy_commands;
mod parameter_discovery;
mod peer_report_rpc;
mod planned_failover;
mod planner_statistics;
mod postgres;
mod postgres_cancel_forwarding;
mod primary;
mod primary_log_loss_check;
mod reconcile_loop;
mod reconcile_steps;
mod reference_checksums;
mod retired_copy_export;
mod scrub;
mod snapshot;
mod snapshot_attempt;
mod snapshot_download;
mod step_failures;
mod storage_usage;
mod sync_replication;
mod temp_file_quota;
mod trial_restore;
mod unreplayable_binlog;
mod version_selection;

pub use agent_context::{AgentConfig, NodeAgentContext};
pub use certificates::{MemberCertificateRefresher, prepare_folder};
pub use disk_reserve_enforcement::disk_of;
pub use disposal_reasons::has_failed;
pub use engine_config::{application_name, listen_address, replica_slot};
pub use iam_auth::IamTokenVerifier;
pub use installed_engines::InstalledEngines;
pub use main_loop::run_agent;
pub use major_upgrade_task::{LocalUpgradePhase, MajorUpgradeTask};
pub use metrics::{metric_subjects, report_metrics};
pub use operator_copy_commands::{COPY_METHOD, CopyMaintenanceOrder, InstanceCopyScrubStatus};
pub use planner_statistics::AnalyzeTask;
pub use postgres_cancel_forwarding::{CANCEL_METHOD, CancelQueryRequest};
pub use reconcile_loop::ReconcileError;
pub use retired_copy_export::RETIRED_SNAPSHOT_METHOD;
pub use scrub::LastCopyScrub;
pub use temp_file_quota::TempFileQuotaEnforcer;
pub use version_selection::RecordedVersionCorrection;
