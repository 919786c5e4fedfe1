//! The binary: command line, configuration, wiring.
//!
//! Owns how the parts are put together. Must not decide anything about a region or a database.

mod access_keys;
mod address_range;
mod agents;
mod archive_check;
mod cancels;
mod cli;
mod client;
mod commands;
mod config;
mod console;
mod doctor;
mod drill;
mod engine_logs;
mod engines;
mod example;
mod fis;
mod gateway;
mod gateways;
mod greeting;
mod layout;
mod links;
mod log_files;
mod metrics;
mod node;
mod open_files;
mod patience;
mod priority;
mod processes;
mod prove;
mod region_setup;
mod shutdown;
mod status;
mod table;
mod up;
mod volume_mount;

use std::process::ExitCode;

use nix::sys::stat::{Mode, umask};

/// Items are decoded and encoded at each hop: the C library's allocator takes a tenth of a read.
#[global_allocator]
static MEMORY: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    // What is made here, by engines too, is for its owner alone. Folders that others pass through say so.
    umask(Mode::from_bits_truncate(0o077));
    if let Err(error) = open_files::raise_limit() {
        eprintln!("quorate: the limit on open files stays as it is: {error}");
    }
    // The guard of an engine is this program too: it must start before any thread exists.
    let mut args = std::env::args_os().skip(1);
    let first = args.next().unwrap_or_default();
    if first == "guard" {
        return quorate_engines::guard::main(args);
    }
    if first == quorate_aurora::mount::MOUNT_COMMAND {
        return volume_mount::main();
    }
    cli::run()
}
