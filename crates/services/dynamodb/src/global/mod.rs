//! Global tables on real nodes: `quorate-dynamo-global` over the catalog, the links and the routing table.
//!
//! A partition leader's part in global table replication is in `host::seat`.

mod envoy;
mod messages;
mod reception;
mod region;

pub use envoy::run_envoys;
pub(crate) use messages::{POLL, Polled};
pub use region::Region;
