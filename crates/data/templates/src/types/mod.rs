//! The resource types that Quorate creates through public APIs.
//!
//! The `.toml` files say which calls a type takes, and have the rules of its properties. `facts.json` has AWS's side: properties, attributes and request parameters.
//! A resource's properties become *settings*, which have the API's names. Each call moves the applied settings towards the wanted ones.

mod facts;
mod live;
mod request;
mod rules;
mod settings;
mod steps;
mod table;
mod tables;
#[cfg(test)]
mod tests;
mod update;

pub use facts::coerce;
pub use live::{Comparison, Difference, LiveResource};
pub use request::{Identity, Request};
pub use rules::is_secret;
pub use steps::Step;
pub use table::ResourceType;
pub use update::{RollbackTarget, SettingValues, applies_immediately};
