//! The API of Secrets Manager: JSON 1.1.

mod list;
mod managed;
mod model;
mod own;
mod refusal;
mod rights;
mod service;

pub(crate) use own::OwnSecret;
pub use own::tables;
pub use service::SecretsService;
