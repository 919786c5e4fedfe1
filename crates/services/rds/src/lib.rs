//! The RDS API, and the DB instances behind it.
//!
//! Owns every rule about DB instances, and what clients say of DB clusters. Must not know who carries its records or its bytes.

pub mod agent;
pub mod api;
pub mod blue_green;
pub mod clusters;
pub mod controller;
pub mod decide;
pub mod effective;
pub mod events;
pub mod global;
pub mod logs;
pub mod model;
pub mod monitored;
pub mod offerings;
pub mod packs;
pub mod parameters;
pub mod proxies;
pub mod recovery;
pub mod regions;
pub mod secrets;
pub mod withheld;
