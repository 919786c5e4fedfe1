//! `quorate up`: a gateway in this process, and the nodes of each region as child processes.
//!
//! Owns its children: they end with it, however it ends (their standard input closes).

mod container_network_detection;
mod control_socket;
mod init_scripts;
mod lifecycle;
mod moto;
mod node_supervisor;
mod run;

pub(crate) use init_scripts::on_path;
pub(crate) use lifecycle::{give_key, store_key};
pub(crate) use node_supervisor::NodeSupervisor;
pub(crate) use run::run_up;
