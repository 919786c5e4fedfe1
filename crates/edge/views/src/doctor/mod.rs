//! Checks of this machine's abilities, with a remedy for each one that it lacks.
//!
//! The checks are read-only: they create no account and no folder.

mod archive;
mod clocks;
mod confinement;
mod disk;
mod engines;
mod examination;
mod finding;
mod kernel;
mod ports;
mod privileges;
mod root_key;
mod tls;

pub use clocks::serve_time;
pub use engines::{aurora, engines};
pub use examination::examine;
pub use finding::{Finding, Level};
