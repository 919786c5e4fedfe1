//! Running experiments, and ending those whose gateway is gone.

mod action;
mod runner;
mod sweeper;

pub(crate) use runner::run;
pub(crate) use sweeper::sweep;
