//! Basic types that at least three crates share: ids, ARNs, epochs, times, ports and backoff.
//!
//! Owns the spelling of names that cross crates. Must not know what any service does with them.

mod arn;
mod backoff;
mod boxed_future;
mod epoch_and_revision;
mod location_names;
mod maintenance_window;
mod port_reservation;
mod random_id;
mod unix_timestamp;

pub use arn::{AccountId, Arn};
pub use backoff::Backoff;
pub use boxed_future::BoxedFuture;
pub use epoch_and_revision::{Epoch, Revision};
pub use location_names::{InvalidNameError, NodeId, RegionName, ZoneName};
pub use maintenance_window::{
    DefaultBackupWindowHour, WindowValidationError, check_windows, daily_window_began,
    is_within_window,
};
pub use port_reservation::reserve_loopback_port;
pub use random_id::new_uuid;
pub use unix_timestamp::UnixMillis;
