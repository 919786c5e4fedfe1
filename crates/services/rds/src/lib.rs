//! The RDS API, and the DB instances behind it.
//!
//! Owns all rules about DB instances, and the API of DB clusters. Must not know how its records are replicated or its connections
//! are relayed.

pub mod agent;
pub mod api;
pub mod blue_green;
pub mod clusters;
pub mod controller;
pub mod decide;
pub mod effective;
pub mod events;
pub mod exposure;
pub mod global;
pub mod logs;
pub mod model;
pub mod monitored;
pub mod offerings;
pub mod older_copies;
pub mod packs;
pub mod parameters;
pub mod proxies;
pub mod recovery;
pub mod regions;
pub mod secrets;
pub mod withheld;
