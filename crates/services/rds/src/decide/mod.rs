//! The decisions about instances: pure functions of what was observed.
//!
//! Owns who becomes primary, where members go, what a member does next, and which status follows. Must not do
//! any of it: `controller` and `agent` do, and decide nothing.

pub mod backlog;
pub mod backup;
pub mod disk;
pub mod failover;
pub mod hang;
pub(crate) mod key_lock;
pub mod lifecycle;
pub mod member;
pub mod patch;
pub mod placement;
pub mod renewal;
pub mod second;
pub mod shortfall;
pub mod storage;
pub mod stream;
pub mod sync;
pub mod temporary;
pub mod trial;
pub mod upgrade;
