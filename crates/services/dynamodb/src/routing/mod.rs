//! From a table's name and a key to the node that can answer.
//!
//! Owns the routing table of one process: what the catalog says, and what was learnt from answers. It is never wrong for long: a
//! node refuses a misrouted request, and the next refresh from the catalog corrects the route.

mod calls;
mod eventual;
mod extents;
mod recent;
mod routes;
mod silent;

pub(crate) use calls::{Destination, Position};
pub use calls::{PartitionCalls, RouteError};
pub use eventual::EventualReads;
pub use routes::{PartitionRoute, Routes, TableRoute, Target};
