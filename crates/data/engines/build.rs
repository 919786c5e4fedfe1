//! Compiles the modules that servers preload for each major version of PostgreSQL, and what MySQL's and MariaDB's servers get, so that no
//! host needs a compiler.
//!
//! Where there is none here either, or the program is for another kind of machine, the files are empty: nodes then build
//! PostgreSQL's modules themselves, from the source that is put beside them.

use std::env;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Each module, and the files that make up its source, in this order.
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
            "own_queries.c",
            "sequences.c",
            "closed_tables.c",
            "statements.c",
            "roles.c",
            "function_privileges.sql",
            "master_user.c",
        ],
    ),
];
/// What MySQL's and MariaDB's servers get, and what is missing without.
const MYSQL: [(&str, &str); 7] = [
    (
        "mariadb/quorate_limits",
        "the master user can obtain SUPER and FILE",
    ),
    (
        "mariadb/quorate_aurora",
        "drivers cannot discover the members of clusters",
    ),
    ("mariadb/quorate_iam", "users cannot log in with IAM tokens"),
    (
        "mariadb/in_step",
        "a KILL can end a commit's wait for the standby",
    ),
    (
        "mysql/quorate_aurora",
        "drivers cannot discover the members of clusters",
    ),
    ("mysql/quorate_iam", "users cannot log in with IAM tokens"),
    ("mysql/relay_sync", "standbys acknowledge more slowly"),
];
/// As in `modules.rs`.
const MAJORS: std::ops::RangeInclusive<u32> = 15..=18;

fn main() {
    println!("cargo:rerun-if-changed=module");
    println!("cargo:rerun-if-env-changed=CC");
    let variable = |name: &str| env::var(name).expect("cargo sets it for build scripts");
    let folder = PathBuf::from(variable("OUT_DIR"));
    let is_for_here = variable("HOST") == variable("TARGET");
    for (name, without) in MYSQL {
        let source = Path::new("module").join(name).with_extension("c");
        let built = folder.join(name).with_extension("so");
        let own = built.parent().expect("it lies in the folder");
        fs::create_dir_all(own).expect("cargo's folder can be written");
        if !is_for_here || !compile(&[], &source, &built) {
            println!("cargo:warning=no module {name}: {without}");
            fs::write(&built, b"").expect("cargo's folder can be written");
        }
    }
    for (name, parts) in MODULES {
        let source = folder.join(format!("{name}.c"));
        let text: String = parts.iter().copied().map(read_part).collect();
        fs::write(&source, text).expect("cargo's folder can be written");
        for major in MAJORS {
            let module = folder.join(format!("{name}-{major}.so"));
            if !is_for_here || !compile(&[format!("-DPG_MAJOR={major}")], &source, &module) {
                println!(
                    "cargo:warning=no module {name} for PostgreSQL {major}: nodes will need a C compiler"
                );
                fs::write(&module, b"").expect("cargo's folder can be written");
            }
        }
    }
}

/// A part of a module as C. A file of SQL becomes a string that has its name in capitals.
fn read_part(part: &str) -> String {
    let text = fs::read_to_string(Path::new("module").join(part));
    let text = text.expect("the module's sources are there");
    match part.strip_suffix(".sql") {
        // Rust escapes ASCII text as C does.
        Some(name) => format!("static const char {}[] = {text:?};\n", name.to_uppercase()),
        None => text,
    }
}

fn compile(definitions: &[String], source: &Path, module: &Path) -> bool {
    let compiler = env::var("CC").ok().filter(|name| !name.trim().is_empty());
    let compiler = compiler.as_deref().unwrap_or("cc");
    let mut words = compiler.split_whitespace();
    let built = Command::new(words.next().unwrap_or_default())
        .args(words)
        // For C23, which newer compilers assume, glibc has other symbols of sscanf and strtoul, which older roots lack.
        .args(["-std=gnu17", "-shared", "-fPIC", "-O2", "-s"])
        .args(definitions)
        .arg("-o")
        .arg(module)
        .arg(source)
        .status();
    built.is_ok_and(|status| status.success())
}
