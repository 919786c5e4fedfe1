//! One host's installation: its configuration, its data folder, its processes, and the clients for its regions.
//!
//! Owns the locations of files and processes, and how they are reached. Must not know the command line, or the requests made to a
//! region.

pub mod access_key_generation;
pub mod api_tls_settings;
pub mod aws_api_client;
pub mod ca_bundle;
pub mod config;
pub mod control_socket_client;
pub mod data_key;
pub mod delivery_targets;
pub mod forwarding_settings;
pub mod host_invitation;
pub mod layout;
pub mod network_settings;
pub mod process_tree;
pub mod region_link_setup;
pub mod region_rpc_clients;
pub mod region_setup;
pub mod test_mode_folder;
pub mod unsigned_client;
pub mod wait_for_quorum;
