//! What this machine can do, what it lacks, and the remedy for each lack.
//!
//! The checks only look: they create no account and no folder.

mod clocks;
mod disk;
mod engines;
mod examination;
mod finding;
mod ports;
mod rights;

pub(crate) use clocks::tell_time;
pub(crate) use engines::{aurora, engines};
pub(crate) use examination::examine;
pub(crate) use finding::{Finding, Level};
