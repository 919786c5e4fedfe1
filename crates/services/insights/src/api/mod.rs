//! The `pi` API, and the console's two operations on sessions.

mod live;
mod model;
mod reads;
mod request;
mod service;

pub use live::SessionsService;
pub use service::InsightsService;
