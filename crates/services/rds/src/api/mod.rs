//! The RDS API. It validates AWS clients' requests, and records them in the catalog as desired state.
//!
//! Owns AWS's action names, parameter names, response shapes and error codes. Handlers validate, write the desired state and
//! describe it. They start nothing. Must not know how that state is reached.

mod attachments;
pub(crate) mod backup;
mod backup_replication;
mod blue_green;
mod certificate;
pub(crate) mod clusters;
pub(crate) mod context;
mod dispatch;
pub(crate) mod engines;
pub(crate) mod error;
mod event;
mod event_subscription;
pub(crate) mod far;
pub(crate) mod filter;
mod global;
mod http_endpoint;
pub(crate) mod identifier;
pub(crate) mod instance;
mod keys;
mod log_file;
mod maintenance;
pub(crate) mod master_secret;
pub mod members;
mod migration;
mod model;
mod notification;
pub(crate) mod option_group;
pub(crate) mod parameter_group;
mod permissions;
pub(crate) mod ports;
mod proxy;
pub(crate) mod recorded;
mod region;
pub(crate) mod restore_time;
mod service;
pub(crate) mod snapshot;
pub(crate) mod subnet_group;
pub(crate) mod tags;

#[cfg(test)]
pub(crate) mod tests;

use context::Context;
use error::{Reply, Result, invalid, refused};

pub use blue_green::status as deployment_status;
pub use error::RdsError;
pub use permissions::complete;
pub use region::RdsRegion;
pub use service::{RdsApi, RdsService};
