//! The API of Secrets Manager: JSON 1.1.

mod errors;
mod list;
mod model;
mod permissions;
mod rds_master_secrets;
mod service;
mod user_secrets;

pub use service::SecretsService;
pub(crate) use user_secrets::UserSecret;
pub use user_secrets::tables;
