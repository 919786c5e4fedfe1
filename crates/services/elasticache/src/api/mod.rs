//! The ElastiCache API: what AWS clients say, checked and written down as intent.
//!
//! Owns AWS's action names, parameter names, shapes and error codes. Handlers validate, write intent to the catalog and
//! describe it; they start nothing. Must not know how intent is carried out.

mod cache_cluster;
mod context;
mod dispatch;
mod engines;
mod error;
mod event;
mod model;
mod node_type_modifications;
mod parameter_group;
mod permission_rules;
mod permissions;
mod region;
mod replication_group;
pub mod request_param_tables;
mod serverless;
mod service;
mod shared_cache_logic;
mod snapshot;
mod sns_messages;
mod subnet_group;
mod tags;
mod user;
mod validation;

#[cfg(test)]
pub(crate) mod tests;

use context::RequestContext;
use error::{Reply, Result, invalid, refused};

pub use error::{ElastiCacheError, ErrorResourceKind};
pub use permissions::complete;
pub use region::ElastiCacheApiDependencies;
pub use service::elasticache_service;
