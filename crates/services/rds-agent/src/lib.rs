//! The agent: runs in each node, and reconciles the members that the catalog places there.
//!
//! Owns its node's engines and their data folders. Must not decide: `decide::member` and `decide::sync` choose the next step, and
//! the agent executes it and reports.
//!
//! Each step starts from the state on disk and in the catalog, so an agent that was killed resumes where it was.

mod archiver;
mod assignment;
mod cancel;
mod certificates;
mod copies;
mod cutover;
mod disk;
mod disposal;
mod driver;
mod engine;
mod facts;
mod far_source;
mod fence;
mod fetching;
mod flushed;
mod follower;
mod hand_over;
mod hang;
mod host;
mod inquiry;
mod installs;
mod laid_log;
mod leader;
mod log_check;
mod logins;
mod logs;
mod marker;
mod member;
mod metrics;
mod mysql;
mod postgres;
mod quota;
mod reports;
mod retired_snapshot;
mod run;
mod scrub;
mod setbacks;
mod settings;
mod snapshot;
mod start_check;
mod starts;
mod statistics;
mod steps;
mod storage;
mod summing;
mod suspect_log;
mod sync;
mod taking;
mod trial;
mod upgrade;
mod upgrading;
mod versions;

pub use cancel::{CANCEL_METHOD, CancelQuestion};
pub use certificates::{Certificates, prepare_folder};
pub use copies::{COPY_METHOD, CopyOrder, CopyState};
pub use disk::disk_of;
pub use disposal::has_failed;
pub use driver::StepError;
pub use host::{AgentConfig, AgentHost};
pub use installs::Installs;
pub use logins::Logins;
pub use metrics::{metric_subjects, report_metrics};
pub use quota::Quota;
pub use retired_snapshot::RETIRED_SNAPSHOT_METHOD;
pub use run::run_agent;
pub use scrub::ScrubRecord;
pub use settings::{application_name, listen_address, replica_slot};
pub use statistics::Analyzing;
pub use upgrading::{Phase, Upgrading};
pub use versions::TakenVersion;
