//! Compiles the modules that servers preload for each major version of PostgreSQL, so that no host needs a compiler.
//!
//! Without a C compiler for the target, the files are empty: nodes then build
//! PostgreSQL's modules themselves, from the source that is put beside them.

#[path = "../engines/build/compile.rs"]
mod compile;

use std::env;
use std::fs;
use std::path::{Path, PathBuf};

use compile::compile;

/// Each of Quorate's PostgreSQL extension libraries, with its source files in the order of concatenation.
const MODULES: [(&str, &[&str]); 2] = [
    (
        "commit_guard",
        &[
            "server.h",
            "backend.h",
            "decoding_gate.c",
            "slot_changes.c",
            "slot_commands.c",
            "commit_guard.c",
        ],
    ),
    (
        "master_user",
        &[
            "server.h",
            "backend.h",
            "extensions.c",
            "connection.c",
            "user_code.c",
            "followers.c",
            "recovery_target.c",
            "pacing.c",
            "own_queries.c",
            "sequences.c",
            "closed_tables.c",
            "session_reports.c",
            "statements.c",
            "roles.c",
            "unlogged.c",
            "owners.c",
            "upgrade.c",
            "function_privileges.sql",
            "master_user.c",
        ],
    ),
];
/// The major versions of PostgreSQL for which modules are built. They must match those in `bundled_preload_libraries.rs`.
const MAJORS: std::ops::RangeInclusive<u32> = 15..=18;

fn main() {
    println!("cargo:rerun-if-changed=module");
    let folder = PathBuf::from(env::var("OUT_DIR").expect("cargo sets it for build scripts"));
    for (name, parts) in MODULES {
        let source = folder.join(format!("{name}.c"));
        let text: String = parts.iter().copied().map(read_part).collect();
        fs::write(&source, text).expect("cargo's folder can be written");
        for major in MAJORS {
            let module = folder.join(format!("{name}-{major}.so"));
            if !compile(&[format!("-DPG_MAJOR={major}")], &source, &module) {
                println!(
                    "cargo:warning=no module {name} for PostgreSQL {major}: nodes will need a C compiler"
                );
                fs::write(&module, b"").expect("cargo's folder can be written");
            }
        }
    }
}

/// Reads one source file of a module as C code. An SQL file becomes a string constant, named after the file in capitals.
fn read_part(part: &str) -> String {
    let text = fs::read_to_string(Path::new("module").join(part));
    let text = text.expect("the module's sources are there");
    match part.strip_suffix(".sql") {
        // Rust's `Debug` format escapes ASCII text as C does, so it gives a valid C string literal.
        Some(name) => format!("static const char {}[] = {text:?};\n", name.to_uppercase()),
        None => text,
    }
}
