//! The stateless edge: the API listener, the TCP relays of database endpoints, and their DNS names.
//!
//! Owns accepting and authenticating requests, and routing database connections to the serving engine. Must not know a service's
//! rules: requests go through the one `Service` trait, connections follow the catalog's endpoint table.

pub mod aws_forwarding;
pub mod dns;
pub mod front_door;
pub mod relay;
