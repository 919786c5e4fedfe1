//! The RDS Data API: SQL for Aurora over HTTP (`docs/reference/data-api.md`). It is a client of a cluster's endpoint, and stores nothing.
//!
//! Invariants
//! - Parameters are bound. No value becomes a part of a statement's text.
//! - A statement that may have run gets no error that SDKs retry.
//! - A transaction is one connection of one gateway, and ends with it.

mod error;
mod mysql;
mod placeholders;
mod postgres;
mod request;
mod service;
mod service_lookups;
mod session;
mod session_pool;
mod statement_result;

pub use error::DataApiError;
pub use service::DataApiService;
pub use service_lookups::{DataApiLookups, Dialect, WriterConnectionInfo};
