//! Runs FIS experiments, and ends those whose gateway has died.

mod action;
mod runner;
mod sweeper;

pub(crate) use runner::run;
pub(crate) use sweeper::sweep;
