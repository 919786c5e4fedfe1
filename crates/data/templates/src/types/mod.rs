//! The resource types that Quorate creates through public APIs.
//!
//! The `.toml` files say which calls a type takes. `facts.json` has AWS's side: properties, attributes and request parameters.
//! A resource's properties become *settings*, which have the API's names. Each call moves the applied settings towards the wanted ones.

mod facts;
mod request;
mod settings;
mod steps;
mod table;
mod tables;

pub use facts::coerce;
pub use request::{Identity, Request};
pub use steps::Step;
pub use table::ResourceType;
