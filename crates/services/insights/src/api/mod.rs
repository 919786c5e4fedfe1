//! The `pi` API, and the console's two operations on sessions.

mod live_sessions;
mod model;
mod operations;
mod request;
mod service;

pub use live_sessions::SessionAdminService;
pub use service::InsightsService;
