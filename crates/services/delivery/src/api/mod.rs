//! The part of Lambda's API that is about event source mappings from tables' streams.

mod mappings;
mod model;
mod service;
mod settings;

pub use service::EventSourceMappingService;
