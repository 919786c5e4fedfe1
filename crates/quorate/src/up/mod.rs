//! `quorate up`: a gateway in this process, and the nodes of each region as child processes.
//!
//! Owns its children: they end with it, however it ends (their standard input closes).

mod children;
mod container;
mod control;
mod lifecycle;
mod moto;
mod run;
mod scripts;

pub(crate) use children::Children;
pub(crate) use lifecycle::{give_key, store_key};
pub(crate) use run::run_up;
pub(crate) use scripts::on_path;
