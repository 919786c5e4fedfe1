//! The audit trail: records of calls in CloudTrail's shape, kept in each region's catalog.
//!
//! Must not know how a call is authorized, or what it does.

mod event;
mod lookup;
mod model;
mod parameters;
mod service;
mod trail;

pub use event::{AuditEventBuilder, AuditEventClass};
pub use lookup::{AuditLookupFilter, user_name};
pub use trail::AllRegionsAuditTrail;
