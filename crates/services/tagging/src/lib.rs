//! The Resource Groups Tagging API, over Quorate's resources and those of the forwarded endpoint.
//!
//! Must not know other services' records: it calls their APIs.

mod model;
mod service;
mod taggable_services;

pub use service::TaggingService;
