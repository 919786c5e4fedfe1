//! The part of Lambda's API that is about event source mappings from tables' streams.

mod event_source_settings;
mod mappings;
mod model;
mod service;

pub use service::EventSourceMappingService;
