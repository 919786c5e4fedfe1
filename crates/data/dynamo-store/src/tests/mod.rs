//! The partition as a whole, on a real database in a folder of its own.

mod bulk_load;
mod changes;
mod crash;
mod fixture;
mod global_index;
mod model;
mod pagination;
mod pipelined_writes;
mod snapshot;
mod split;
mod transactions;
mod writes;

pub(crate) use fixture::*;
