//! The connections to the servers of one role, and the clients that wait for them.
//!
//! Invariant: an idle connection leads to a target of the present route, and has no transaction open.

mod lease;
mod lend;
mod state;
#[cfg(test)]
mod tests;

pub(crate) use lease::{ConnectionLease, NO_REPORTS, PooledServerAvailability};
pub(crate) use lend::Pool;
pub use state::PoolStats;
pub(crate) use state::{PoolKey, PooledConnection};
