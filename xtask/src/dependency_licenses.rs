//! The licences and sources of all crates that are built for Linux, as `cargo deny check licenses sources` would check them.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use spdx::{Expression, ParseMode};

use crate::tidy::TidyReport;

/// Permissive licences, which add no duty to a program under Apache-2.0 but to keep their notices.
const LICENCES: &[&str] = &[
    "0BSD",
    "Apache-2.0",
    "Apache-2.0 WITH LLVM-exception",
    "BSD-2-Clause",
    "BSD-3-Clause",
    "BSL-1.0",
    "CDLA-Permissive-2.0",
    "ISC",
    "MIT",
    "Unicode-3.0",
    "Zlib",
];
/// Cargo's name for its default registry, also where a mirror stands in for it.
const REGISTRY: &str = "registry+https://github.com/rust-lang/crates.io-index";
const TARGETS: [&str; 2] = ["x86_64-unknown-linux-gnu", "aarch64-unknown-linux-gnu"];

/// Checks the crates of `Cargo.lock`.
pub(crate) fn check(root: &Path, report: &mut TidyReport) -> Result<()> {
    let output = Command::new(std::env::var_os("CARGO").context("run it as `cargo xtask`")?)
        .args([
            "metadata",
            "--format-version=1",
            "--locked",
            "--all-features",
        ])
        .args(TARGETS.map(|target| format!("--filter-platform={target}")))
        .current_dir(root)
        .output()?;
    ensure!(
        output.status.success(),
        "cargo metadata failed: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    let metadata: Value = serde_json::from_slice(&output.stdout)?;
    let list = |name: &str| {
        metadata[name]
            .as_array()
            .with_context(|| format!("cargo metadata has no {name}"))
    };
    let own = list("workspace_members")?;
    for package in list("packages")?
        .iter()
        .filter(|package| !own.contains(&package["id"]))
    {
        if let Err(why) = check_crate(package["source"].as_str(), package["license"].as_str()) {
            report.error(
                "Cargo.lock",
                format!("{} {}: {why}", package["name"], package["version"]),
            );
        }
    }
    Ok(())
}

fn check_crate(source: Option<&str>, licence: Option<&str>) -> Result<(), String> {
    if source != Some(REGISTRY) {
        return Err(format!(
            "it comes from {}, not from the default registry",
            source.unwrap_or("a folder")
        ));
    }
    let licence = licence.ok_or("it declares no licence")?;
    // Old crates write `MIT/Apache-2.0`.
    let expression = Expression::parse_mode(licence, ParseMode::LAX)
        .map_err(|_| format!("`{licence}` is no SPDX expression"))?;
    let is_allowed = expression.evaluate(|term| LICENCES.contains(&term.to_string().as_str()));
    is_allowed
        .then_some(())
        .ok_or_else(|| format!("the licence `{licence}` is not allowed"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dependency_needs_the_registry_and_a_permissive_licence() {
        for licence in ["MIT/Apache-2.0", "GPL-3.0-only OR MIT", "ISC AND Zlib"] {
            assert_eq!(check_crate(Some(REGISTRY), Some(licence)), Ok(()));
        }
        for licence in [
            Some("AGPL-3.0-only"),
            Some("MIT AND GPL-2.0-only"),
            Some("see the file"),
            None,
        ] {
            assert!(check_crate(Some(REGISTRY), licence).is_err(), "{licence:?}");
        }
        for source in [None, Some("git+https://git.example/crate")] {
            assert!(check_crate(source, Some("MIT")).is_err(), "{source:?}");
        }
    }
}
