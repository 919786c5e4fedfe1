//! The ElastiCache API and the caches behind it.
//!
//! Owns every rule about caches. Must not know who carries its records or its bytes.

pub mod agent;
pub mod api;
pub mod controller;
pub mod decide;
pub mod endpoint_source;
pub mod events;
pub mod model;
pub mod offerings;
pub mod recovery;
#[cfg(test)]
mod simulated;
