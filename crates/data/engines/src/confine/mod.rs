//! Keeps an engine from everything that is not its own (`docs/reference/confinement.md`).
//!
//! A node finds out once which [`Mechanisms`] the kernel grants it. Its [`Confinement`] then gives each guard a sandbox.
//!
//! Invariants
//! - A guard applies all requested mechanisms, or starts nothing.
//! - The guard stays outside of Landlock's domain and of the seccomp filter.
//! - Nothing here knows which engine runs.

mod confinement;
mod file_rules;
mod mechanisms;
pub mod owners;
mod sandbox;
mod system_calls;

pub use confinement::Confinement;
pub use mechanisms::Mechanisms;
pub(crate) use sandbox::{DEVICES, Sandbox};
