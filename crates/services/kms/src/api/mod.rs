//! The KMS API: JSON 1.1, with the target prefix `TrentService`.

mod aliases;
mod encryption;
mod errors;
mod grants;
mod keys;
mod model;
mod permissions;
mod policies;
mod request;
mod rotation;
mod service;
mod tags;
#[cfg(test)]
mod tests;

pub use service::KmsService;
