//! Runs the C compiler for the build scripts of `quorate-postgres` and `quorate-mysql`.

use std::env;
use std::path::Path;
use std::process::Command;

/// Compiles one source file into a shared library. Returns whether that succeeded.
///
/// A release sets `QUORATE_REQUIRE_MODULES`, which makes a failure end the build.
pub(crate) fn compile(definitions: &[String], source: &Path, module: &Path) -> bool {
    let is_required = variable("QUORATE_REQUIRE_MODULES").is_some();
    let is_built = run_compiler(definitions, source, module);
    assert!(
        is_built || !is_required,
        "{} was not compiled",
        source.display()
    );
    is_built
}

fn run_compiler(definitions: &[String], source: &Path, module: &Path) -> bool {
    let Some(compiler) = compiler() else {
        return false;
    };
    let mut words = compiler.split_whitespace();
    let built = Command::new(words.next().unwrap_or_default())
        .args(words)
        // Newer compilers default to C23, for which glibc has different symbols for `sscanf` and `strtoul`. Older engine root
        // file systems lack them.
        .args(["-std=gnu17", "-shared", "-fPIC", "-O2", "-s"])
        .args(definitions)
        .arg("-o")
        .arg(module)
        .arg(source)
        .status();
    built.is_ok_and(|status| status.success())
}

/// The C compiler for Cargo's target, from the variables that the crate `cc` reads. A cross build has no default.
fn compiler() -> Option<String> {
    let target = env::var("TARGET").expect("cargo sets it for build scripts");
    let is_native = env::var("HOST").is_ok_and(|host| host == target);
    variable(&format!("CC_{}", target.replace('-', "_")))
        .or_else(|| is_native.then(|| variable("CC").unwrap_or_else(|| String::from("cc"))))
}

fn variable(name: &str) -> Option<String> {
    println!("cargo:rerun-if-env-changed={name}");
    env::var(name).ok().filter(|value| !value.trim().is_empty())
}
