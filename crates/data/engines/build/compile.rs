//! Runs the C compiler for the build scripts of `quorate-postgres` and `quorate-mysql`.

use std::env;
use std::path::Path;
use std::process::Command;

/// Compiles one source file into a shared library. Returns whether that succeeded.
pub(crate) fn compile(definitions: &[String], source: &Path, module: &Path) -> bool {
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
