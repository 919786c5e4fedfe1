//! Checks of this machine's abilities, with a remedy for each one that it lacks.
//!
//! The checks are read-only: they create no account and no folder.

mod all_checks;
mod archive;
mod clocks;
mod confinement;
mod disk;
mod engines;
mod finding;
mod gateway_ports;
mod kernel;
mod privileges;
mod root_key;
mod tls;

pub use all_checks::examine;
pub use clocks::serve_time;
pub use engines::{aurora, engines};
pub use finding::{DoctorFinding, FindingSeverity};
