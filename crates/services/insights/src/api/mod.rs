//! The `pi` API, and the console's two operations on sessions.

mod live_sessions;
mod model;
mod reads;
mod request;
mod service;

pub use live_sessions::SessionsService;
pub use service::InsightsService;
