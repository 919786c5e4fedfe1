//! The RDS API. It validates AWS clients' requests, and records them in the catalog as desired state.
//!
//! Owns AWS's action names, parameter names, response shapes and error codes. Handlers validate, write the desired state and
//! describe it. They start nothing. Must not know how that state is reached.

mod automated_backups;
mod backup_replication;
mod blue_green;
mod certificate;
mod clusters;
mod context;
mod cross_region_sources;
mod cross_version_restore;
mod dispatch;
mod endpoint_allocation;
mod engines;
mod error;
mod event;
mod event_subscription;
mod filter;
mod global;
mod http_endpoint;
mod identifier;
mod instance;
mod kms_keys;
mod log_file;
mod maintenance;
mod master_secret;
mod model;
mod option_group;
mod parameter_group;
mod permissions;
mod proxy;
mod region_dependencies;
pub mod request_param_tables;
mod restore_time;
mod roles_and_activity_streams;
mod service;
mod snapshot;
mod sns_event_messages;
mod stored_option_checks;
mod subnet_group;
mod tags;

#[cfg(test)]
mod tests;

use context::RequestContext;
use error::{HandlerResult, Result, invalid, refused};

pub use blue_green::status as deployment_status;
pub use error::RdsError;
pub use permissions::complete;
pub use region_dependencies::RdsRegion;
pub use service::rds_service;
pub use sns_event_messages::{aws_event_id, sns_message, subscription_covers};
