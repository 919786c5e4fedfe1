//! The part of Lambda's API that is about event source mappings from tables' streams.

mod event_source_settings;
mod lambda_routing;
mod mappings;
mod model;

pub use lambda_routing::EventSourceMappingService;
