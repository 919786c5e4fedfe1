//! The binary: command line and wiring.
//!
//! Owns how the parts are put together. Must not decide anything about a region or a database.

mod address_firewall_wiring;
mod agents;
mod api_certificate_renewal;
mod archive_startup_check;
mod aurora_resume;
mod authorization_wiring;
mod catalog_health_check;
mod cli;
mod commands;
mod confinement;
mod console;
mod controllers;
mod cpu_priority;
mod cross_region_handlers;
mod data_api_lookup;
mod dependent_services;
mod descriptor_limits;
mod disk_rollback;
mod engine_log_fetcher;
mod engines;
mod example_resources;
mod failover_event_logging;
mod fis;
mod gateway;
mod gateway_registry;
mod log_export_wiring;
mod log_locations;
mod logging;
mod monitoring_wiring;
mod node;
mod node_keys_and_stores;
mod notification_wiring;
mod operator_copy_tools;
mod output;
mod plaintext_migration;
mod proxy_wiring;
mod query_cancels;
mod resource_authorization_lookup;
mod restorability_status;
mod retired_copy_cleaner;
mod shutdown;
mod sns_topics;
mod store_quarantine;
mod store_scrub;
mod test_mode_wiring;
mod thread_pools;
mod up;
mod volume_mount;
mod welcome_message;

use std::process::ExitCode;

use nix::sys::stat::{Mode, umask};

/// A faster allocator. Items are decoded and encoded at each hop: the C library's allocator takes a tenth of a read's time.
#[global_allocator]
static MEMORY: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    // Only the owner may read the files that this process and its engines make. Folders that others must traverse get an explicit
    // mode.
    umask(Mode::from_bits_truncate(0o077));
    if let Err(error) = descriptor_limits::raise_limit() {
        eprintln!("quorate: the limit on open files stays as it is: {error}");
    }
    // This binary also runs as an engine's supervisor (guard), which must start before any thread exists.
    let mut args = std::env::args_os().skip(1);
    let first = args.next().unwrap_or_default();
    name_process(&first);
    if first == "guard" {
        return quorate_engines::guard::main(args);
    }
    if first == quorate_aurora::mount_protocol::MOUNT_COMMAND {
        return volume_mount::main();
    }
    cli::run()
}

/// Sets the process's name. Children are started as `/proc/self/exe`, which survives an upgrade. `top` would show them as `exe`.
fn name_process(command: &std::ffi::OsStr) {
    let name = match command.to_str() {
        Some("node") => c"quorate-node",
        Some("guard") => c"quorate-guard",
        Some(quorate_aurora::mount_protocol::MOUNT_COMMAND) => c"quorate-mount",
        _ => c"quorate",
    };
    if let Err(error) = nix::sys::prctl::set_name(name) {
        eprintln!("quorate: the process keeps its name: {error}");
    }
}
