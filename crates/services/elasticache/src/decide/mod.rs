//! Pure decisions about caches.
//!
//! Owns what follows from a record and from what was observed. Must not do I/O or read a clock.

pub mod cluster;
pub mod daily;
pub mod endpoints;
pub mod fit;
#[cfg(test)]
pub(crate) mod fixture;
pub mod in_sync;
pub mod member;
pub mod memory;
pub mod placement;
pub(crate) mod restart;
pub mod slots;
pub mod snapshot;
pub mod status;
pub mod successor;
pub mod takeover;
pub mod whole;
pub(crate) mod withdrawal;
pub(crate) mod witness;
