//! Fifteen days of metrics, in a copy on each voter.

mod client;
mod hour;
mod keeper;
mod store;

pub use client::History;
pub use keeper::Keeper;
pub(crate) use store::KEPT_S;
