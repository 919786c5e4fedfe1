//! From a table's name and a key to the node that can answer.
//!
//! Owns the routing table of one process: what the catalog says, and what was learnt from answers. It is never wrong for long: a
//! node refuses a misrouted request, and the next refresh from the catalog corrects the route.

mod change_log_extents;
mod eventual_reads;
mod partition_client;
mod recent_writes;
mod routes;
mod unresponsive_nodes;

pub use eventual_reads::EventualReadPolicy;
pub use partition_client::{PartitionCallError, PartitionClient};
pub(crate) use partition_client::{PartitionRequestTarget, TableHashPosition};
pub use routes::{PartitionRoute, ReplicaAddress, RoutingTable, TableRoute};
