//! Read replicas, snapshot copies and replicated backups from other regions (`docs/design/replicas.md`).
//!
//! The destination region pulls the data; the source's region only answers. Must not know the API's requests.

mod backups;
mod clusters;
mod copies;
mod envoy;
mod global;
mod messages;
mod reception;
mod relay;
mod replicas;
mod sharing;
mod trust;

pub use copies::MoveManifest;
pub use copies::{arriving, cluster_arriving};
pub use envoy::Envoy;
pub use messages::{FIND, Found, Wanted, arn_in, for_this_region};
pub use reception::route;
pub use relay::Relay;
pub use sharing::CrossRegionHandlers;
pub use trust::Trust;
