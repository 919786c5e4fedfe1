//! The APIs of IAM and STS. IAM's handlers change a copy of the account, and do no I/O.

mod access_keys;
mod dispatch;
mod entities;
mod model;
mod policies;
mod request_context;
mod service;
mod simulate;
mod sts;
mod sts_model;
#[cfg(test)]
mod tests;

pub use service::IamService;
pub use sts::StsService;
