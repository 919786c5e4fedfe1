//! Global tables on real nodes: `quorate-dynamo-global` over the catalog, the links and the routing table.
//!
//! A partition leader's part in global table replication is in `host::global_leader`.

mod context;
mod gossip;
mod messages;
mod rpc_handlers;

pub use context::GlobalTableContext;
pub use gossip::run_gossip;
pub(crate) use messages::{POLL, RemoteReplicaUpdateFacts};
