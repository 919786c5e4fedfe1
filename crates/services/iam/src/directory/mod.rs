//! The keys and entities of all regions that a process sees, as one account.

mod change;
mod delegation;
mod find;
#[cfg(test)]
mod tests;

pub use find::{AccessKey, Directory};
