//! Sandboxes each engine, so that it cannot reach the files and processes of others (`docs/reference/confinement.md`).
//!
//! A node finds out once which [`SandboxMechanisms`] the kernel grants it. Its [`SandboxSettings`] then gives each engine's supervisor
//! process (guard) a sandbox.
//!
//! Invariants
//! - The supervisor process (guard) applies all requested confinement mechanisms, or starts nothing.
//! - The supervisor process (guard) stays outside of Landlock's domain and of the seccomp filter.
//! - Nothing here knows which engine runs.

mod landlock_rules;
mod mechanisms;
mod path_policy;
mod sandbox;
mod system_calls;
pub mod user_ids;

pub use mechanisms::SandboxMechanisms;
pub use path_policy::SandboxSettings;
pub(crate) use sandbox::{DEVICES, Sandbox};
