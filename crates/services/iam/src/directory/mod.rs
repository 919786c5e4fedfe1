//! The IAM directory. It presents the access keys and IAM entities of all regions that a process sees as one account.

mod commit_and_replicate;
mod key_lookup;
mod service_access_keys;
#[cfg(test)]
mod tests;

pub use key_lookup::{IamDirectory, ResolvedAccessKey};
