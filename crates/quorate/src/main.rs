//! The binary: command line and wiring.
//!
//! Owns how the parts are put together. Must not decide anything about a region or a database.

mod access;
mod agents;
mod archive_check;
mod backups;
mod cancels;
mod certificates;
mod cli;
mod commands;
mod confinement;
mod console;
mod controllers;
mod copies;
mod damage;
mod data_api;
mod engine_logs;
mod engines;
mod example;
mod fis;
mod gateway;
mod gateways;
mod greeting;
mod journal;
mod log_exports;
mod log_files;
mod logging;
mod monitoring;
mod neighbours;
mod network;
mod node;
mod node_context;
mod notifications;
mod old_data;
mod older_disk;
mod open_files;
mod outbound;
mod owners;
mod priority;
mod proxies;
mod reach;
mod resume;
mod retired;
mod shutdown;
mod store_scrub;
mod table;
mod test_mode;
mod threads;
mod topics;
mod up;
mod volume_mount;

use std::process::ExitCode;

use nix::sys::stat::{Mode, umask};

/// A faster allocator. Items are decoded and encoded at each hop: the C library's allocator takes a tenth of a read's time.
#[global_allocator]
static MEMORY: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    // Only the owner may read the files that this process and its engines make. Folders that others must traverse get an explicit
    // mode.
    umask(Mode::from_bits_truncate(0o077));
    if let Err(error) = open_files::raise_limit() {
        eprintln!("quorate: the limit on open files stays as it is: {error}");
    }
    // This binary also runs as an engine's supervisor (guard), which must start before any thread exists.
    let mut args = std::env::args_os().skip(1);
    let first = args.next().unwrap_or_default();
    name_process(&first);
    if first == "guard" {
        return quorate_engines::guard::main(args);
    }
    if first == quorate_aurora::mount::MOUNT_COMMAND {
        return volume_mount::main();
    }
    cli::run()
}

/// Sets the process's name. Children are started as `/proc/self/exe`, which survives an upgrade. `top` would show them as `exe`.
fn name_process(command: &std::ffi::OsStr) {
    let name = match command.to_str() {
        Some("node") => c"quorate-node",
        Some("guard") => c"quorate-guard",
        Some(quorate_aurora::mount::MOUNT_COMMAND) => c"quorate-mount",
        _ => c"quorate",
    };
    if let Err(error) = nix::sys::prctl::set_name(name) {
        eprintln!("quorate: the process keeps its name: {error}");
    }
}
