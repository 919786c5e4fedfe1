//! The RDS API. It validates AWS clients' requests, and records them in the catalog as desired state.
//!
//! Owns AWS's action names, parameter names, response shapes and error codes. Handlers validate, write the desired state and
//! describe it. They start nothing. Must not know how that state is reached.

mod attachments;
mod backup;
mod backup_replication;
mod blue_green;
mod certificate;
mod clusters;
mod context;
mod dispatch;
mod engines;
mod error;
mod event;
mod event_subscription;
mod far;
mod filter;
mod global;
mod http_endpoint;
mod identifier;
mod instance;
mod keys;
mod log_file;
mod maintenance;
mod master_secret;
pub mod members;
mod migration;
mod model;
mod notification;
mod option_group;
mod parameter_group;
mod permissions;
mod ports;
mod proxy;
mod recorded;
mod region;
mod restore_time;
mod service;
mod snapshot;
mod subnet_group;
mod tags;

#[cfg(test)]
mod tests;

use context::Context;
use error::{Reply, Result, invalid, refused};

pub use blue_green::status as deployment_status;
pub use error::RdsError;
pub use notification::{aws_event_id, sns_message, subscription_covers};
pub use permissions::complete;
pub use region::RdsRegion;
pub use service::rds_service;
