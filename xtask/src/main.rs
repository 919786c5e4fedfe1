//! Repository chores: `cargo xtask tidy` checks the rules that compilers do not, `cargo xtask operations` writes a page of the docs.
//! `cargo xtask models` writes the request types, and `cargo xtask names` extends the list of serialized names.
#![allow(
    clippy::print_stdout,
    reason = "a command line tool that answers on its standard output"
)]

mod dependency_licenses;
mod model_codegen;
mod operations_doc;
mod serialized_names;
mod tidy;

use std::env;
use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context, Result};

const USAGE: &str = "usage: cargo xtask tidy | names | operations | models BOTOCORE_DATA [--check]";

fn main() -> Result<ExitCode> {
    let requested: Vec<String> = env::args().skip(1).collect();
    // Read Cargo's variable at run time: the program may have been built for another checkout.
    let own = env::var_os("CARGO_MANIFEST_DIR").context("run it as `cargo xtask`")?;
    let root = Path::new(&own)
        .parent()
        .context("xtask is a folder of the workspace")?;
    let requested: Vec<&str> = requested.iter().map(String::as_str).collect();
    match requested[..] {
        ["tidy"] => tidy::run(root),
        ["models", data] | ["models", data, "--check"] => {
            model_codegen::write(root, Path::new(data), requested.len() == 3)
                .map(|()| ExitCode::SUCCESS)
        }
        ["names"] => serialized_names::write(root).map(|()| ExitCode::SUCCESS),
        ["operations"] => operations_doc::write(root).map(|()| ExitCode::SUCCESS),
        _ => {
            println!("{USAGE}");
            Ok(ExitCode::from(2))
        }
    }
}
