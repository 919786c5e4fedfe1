//! AWS protocols: signatures, Query requests, XML answers, error shapes.
//!
//! Owns how bytes become a request and an answer becomes bytes. Must not know any resource.

pub mod call_permissions;
pub mod cbor;
pub mod error;
pub mod event_time_range;
pub mod framework;
pub mod in_process_client;
pub mod marker_pagination;
pub mod model;
pub mod parameter_tables;
pub mod protocol;
pub mod query;
pub mod query_resource_rules;
pub mod query_response;
pub mod query_service;
pub mod service;
pub mod sigv4;
pub mod subnet_group_layout;
pub mod tags;
pub mod unsupported;
pub mod xml;
