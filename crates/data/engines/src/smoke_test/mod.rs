//! Smoke-tests an installation before anybody depends on it: a server starts with Quorate's modules, is copied, and the copy
//! replicates from it.
//!
//! Everything happens in a scratch folder and on loopback. Knows nothing of regions. The smoke tests of SQL engines are in their
//! crates.

mod caches;
mod environment;

pub use environment::{
    STEP_WAIT, SmokeTestEnvironment, SmokeTestError, during, free_address, secret, wait_followed,
};
