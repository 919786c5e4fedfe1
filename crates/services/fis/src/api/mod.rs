//! The API of FIS: REST with JSON. Handlers validate and write records; `run` does the work.

mod experiments;
mod model;
mod permissions;
mod request;
mod routes;
mod service;
mod supported_actions;
mod tagging;
mod templates;

pub use service::FisService;
