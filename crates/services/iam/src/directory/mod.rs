//! The IAM directory. It presents the access keys and IAM entities of all regions that a process sees as one account.

mod change;
mod delegation;
mod find;
#[cfg(test)]
mod tests;

pub use find::{AccessKey, Directory};
