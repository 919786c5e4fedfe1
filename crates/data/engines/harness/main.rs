//! The binary that this crate's tests run as the guard, an engine's supervisor process.

use std::env;
use std::process::ExitCode;

fn main() -> ExitCode {
    let mut args = env::args_os().skip(1);
    match args.next() {
        Some(mode) if mode == "guard" => quorate_engines::guard::main(args),
        _ => ExitCode::FAILURE,
    }
}
