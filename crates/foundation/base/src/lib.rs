//! Basic types that at least three crates share: ids, ARNs, epochs, times, ports and backoff.
//!
//! Owns the spelling of names that cross crates. Must not know what any service does with them.

mod arn;
mod backoff;
mod boxed_future;
mod epoch;
mod maintenance_window;
mod names;
mod port;
mod random_id;
mod time;

pub use arn::{AccountId, Arn};
pub use backoff::Backoff;
pub use boxed_future::BoxedFuture;
pub use epoch::{Epoch, Revision};
pub use maintenance_window::{
    BackupWindowHour, InvalidWindow, check_windows, daily_window_began, is_within_window,
};
pub use names::{NameError, NodeId, RegionName, ZoneName};
pub use port::reserve_loopback_port;
pub use random_id::new_uuid;
pub use time::UnixMillis;
