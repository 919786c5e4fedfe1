//! Master passwords that RDS makes and keeps, and the few calls of Secrets Manager that applications read them by.
//!
//! A secret belongs to one DB instance or cluster, is written in the same transaction, and goes with it. Users' own
//! secrets are in `own`: the Data API logs in with them.

mod own;
mod rights;
mod rotation;
mod service;
mod wire;

pub use rotation::SecretsController;
pub(crate) use rotation::rotated;
pub use service::SecretsService;
pub(crate) use service::arn;

#[cfg(test)]
mod tests;
