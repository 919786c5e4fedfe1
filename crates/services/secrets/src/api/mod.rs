//! The API of Secrets Manager: JSON 1.1.

mod list;
mod managed;
mod model;
mod own;
mod permissions;
mod refusal;
mod service;

pub(crate) use own::OwnSecret;
pub use own::tables;
pub use service::SecretsService;
