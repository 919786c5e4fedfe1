//! The ElastiCache API: what AWS clients say, checked and written down as intent.
//!
//! Owns AWS's action names, parameter names, shapes and error codes. Handlers validate, write intent to the catalog and
//! describe it; they start nothing. Must not know how intent is carried out.

mod cache;
mod cache_cluster;
mod check;
mod context;
mod dispatch;
mod engines;
mod error;
mod event;
pub mod members;
mod model;
mod node_type;
mod notification;
mod parameter_group;
mod permissions;
mod region;
mod replication_group;
mod rules;
mod serverless;
mod service;
mod snapshot;
mod subnet_group;
mod tags;
mod user;

#[cfg(test)]
pub(crate) mod tests;

use context::Context;
use error::{Reply, Result, invalid, refused};

pub use error::{ElastiCacheError, Kind};
pub use permissions::complete;
pub use region::ElastiCacheRegion;
pub use service::elasticache_service;
