//! Compiles the modules of MySQL's and MariaDB's servers, so that no host needs a compiler.
//!
//! Without a C compiler for the target, the files are empty.

#[path = "../engines/build/compile.rs"]
mod compile;

use std::env;
use std::fs;
use std::path::{Path, PathBuf};

use compile::compile;

/// Quorate's C plugins and preloaded libraries for MySQL and MariaDB, each with what users lose without it.
const MODULES: [(&str, &str); 8] = [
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
    (
        "mysql/quorate_limits",
        "the master user can obtain SUPER and FILE",
    ),
    ("mysql/relay_sync", "standbys acknowledge more slowly"),
];

fn main() {
    println!("cargo:rerun-if-changed=module");
    let folder = PathBuf::from(env::var("OUT_DIR").expect("cargo sets it for build scripts"));
    for (name, without) in MODULES {
        let source = Path::new("module").join(name).with_extension("c");
        let built = folder.join(name).with_extension("so");
        let own = built.parent().expect("it lies in the folder");
        fs::create_dir_all(own).expect("cargo's folder can be written");
        if !compile(&[], &source, &built) {
            println!("cargo:warning=no module {name}: {without}");
            fs::write(&built, b"").expect("cargo's folder can be written");
        }
    }
}
