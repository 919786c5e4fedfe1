//! The agent: runs in each node and drives the members that the catalog places there.
//!
//! Owns the engines of its node and the copies under its data folder. Must not decide: `decide::member` and
//! `decide::sync` say what is next, the agent does it and reports.
//!
//! Each step starts from what is on disk and in the catalog, so an agent that was killed goes on where it was.

mod archiver;
mod cancel;
mod driver;
mod facts;
mod fetching;
mod follower;
mod fresh;
mod hand_over;
mod host;
mod laid_log;
mod leader;
mod log_mirror;
mod log_source;
mod logical_slots;
mod logins;
pub(crate) mod logs;
mod look;
mod member;
mod mysql;
mod mysql_follower;
mod mysql_seed;
mod replay;
mod replica_upgrade;
mod run;
mod server;
mod settings;
mod snapshot;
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
mod upgrade_tool;
mod upgrading;
mod versions;

pub use cancel::{CANCEL_METHOD, CancelQuestion};
pub use driver::StepError;
pub use host::{AgentConfig, AgentHost, Installs};
pub use logins::{Logins, SecretOf};
pub use mysql::admin_password;
pub use run::run_agent;
pub use settings::{application_name, listen_address, prepare_folder};
pub use statistics::Analyzing;
pub use upgrade_tool::UpgradeTool;
pub use upgrading::{Phase, Upgrading};
pub use versions::TakenVersion;
