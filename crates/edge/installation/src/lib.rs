//! One host's installation: its configuration, its data folder, its processes, and the clients for its regions.
//!
//! Owns the locations of files and processes, and how they are reached. Must not know the command line, or the requests made to a
//! region.

pub mod access_keys;
pub mod ca_bundle;
pub mod client;
pub mod config;
pub mod control;
pub mod data_key;
pub mod forward;
pub mod health;
pub mod host;
pub mod layout;
pub mod links;
pub mod network;
pub mod patience;
pub mod processes;
pub mod reach;
pub mod receivers;
pub mod region_setup;
pub mod test_folder;
pub mod tls;
