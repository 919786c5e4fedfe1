//! The audit trail: records of calls in CloudTrail's shape, kept in each region's catalog.
//!
//! Must not know how a call is authorized, or what it does.

mod catalog_event_writer;
mod event;
mod lookup;
mod model;
mod parameters;
mod service;

pub use catalog_event_writer::AllRegionsAuditTrail;
pub use event::{AuditEventBuilder, AuditQuotaClass};
pub use lookup::{AuditLookupFilter, user_name};
