//! Which crate may import which: layers point down, and a few edges within them are forbidden.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result};
use toml::{Table, Value};

use super::report::TidyReport;
use super::source_tree::{SourceFile, SourceTree};

/// Folders from the bottom to the top. A crate imports from its own layer and from those below.
const LAYERS: [&str; 6] = [
    "crates/foundation/",
    "crates/data/",
    "crates/services/",
    "crates/edge/",
    "crates/proof/",
    "crates/quorate/",
];

/// Crates that must not know each other, although their layers would allow it.
const FORBIDDEN: &[(&str, &[&str])] = &[
    // The catalog and the gateway serve every service alike.
    ("quorate-control", DATABASES),
    ("quorate-network", DATABASES),
    ("quorate-gateway", DATABASES),
    ("quorate-console", DATABASES),
    // Stacks and triggers use the public API, with their caller's permissions.
    ("quorate-cloudformation", DATABASES),
    ("quorate-delivery", DATABASES),
    ("quorate-rds", DATABASES),
    // The API writes intent to the catalog, and the agent reads it there.
    ("quorate-rds-api", &["quorate-rds-agent", "quorate-aurora"]),
    ("quorate-rds-agent", &["quorate-rds-api", "quorate-aurora"]),
    ("quorate-aurora", &["quorate-rds-api"]),
    ("quorate-dynamodb", DATABASES),
    ("quorate-elasticache", DATABASES),
    ("quorate-engines", &["quorate-postgres", "quorate-mysql"]),
    ("quorate-volume", &["quorate-consensus", "quorate-engines"]),
    // A judge that shared code with the product would share its faults.
    ("quorate-oracle", DATABASES),
];
const DATABASES: &[&str] = &[
    "quorate-rds",
    "quorate-rds-agent",
    "quorate-rds-api",
    "quorate-aurora",
    "quorate-dynamodb",
    "quorate-elasticache",
];

/// One crate of the workspace, as its manifest tells.
struct WorkspaceCrate {
    manifest: String,
    imports: BTreeSet<String>,
}

/// Checks the dependencies in every crate's `Cargo.toml`.
pub(crate) fn check(tree: &SourceTree, report: &mut TidyReport) -> Result<()> {
    check_against(FORBIDDEN, tree, report)
}

fn check_against(
    forbidden: &[(&str, &[&str])],
    tree: &SourceTree,
    report: &mut TidyReport,
) -> Result<()> {
    let members = members(tree)?;
    for (name, member) in &members {
        for import in member.imports.iter().filter(|i| members.contains_key(*i)) {
            if layer(member) < layer(&members[import]) {
                report.error(
                    &member.manifest,
                    format!("`{name}` imports `{import}`, which is a layer above it"),
                );
            }
        }
    }
    for &(name, imports) in forbidden {
        for &import in imports {
            match (members.get(name), members.get(import)) {
                (Some(member), Some(_)) if member.imports.contains(import) => report.error(
                    &member.manifest,
                    format!("`{name}` must not import `{import}`"),
                ),
                (Some(_), Some(_)) => {}
                _ => report.error(
                    "xtask",
                    format!("`{name}` or `{import}` is not in the workspace"),
                ),
            }
        }
    }
    Ok(())
}

/// The index of a crate's architectural layer in [`LAYERS`]. A crate outside all layers, such as xtask, is above all.
fn layer(member: &WorkspaceCrate) -> usize {
    LAYERS
        .iter()
        .position(|folder| member.manifest.starts_with(folder))
        .unwrap_or(LAYERS.len())
}

fn members(tree: &SourceTree) -> Result<BTreeMap<String, WorkspaceCrate>> {
    let mut members = BTreeMap::new();
    for file in tree
        .files()
        .iter()
        .filter(|file| file.name() == "Cargo.toml")
    {
        if let Some((name, member)) = member(file)? {
            members.insert(name, member);
        }
    }
    Ok(members)
}

fn member(file: &SourceFile) -> Result<Option<(String, WorkspaceCrate)>> {
    let table: Table = file
        .text
        .parse()
        .with_context(|| format!("{} is not TOML", file.path))?;
    let Some(name) = table
        .get("package")
        .and_then(|package| package.get("name"))
        .and_then(Value::as_str)
    else {
        return Ok(None);
    };
    if table.contains_key("workspace") {
        // Skip a package that declares its own workspace: it is built separately.
        return Ok(None);
    }
    let mut imports = BTreeSet::new();
    add_imports(&table, &mut imports);
    let targets = table.get("target").and_then(Value::as_table);
    for target in targets.into_iter().flat_map(Table::values) {
        target
            .as_table()
            .into_iter()
            .for_each(|table| add_imports(table, &mut imports));
    }
    let manifest = file.path.clone();
    Ok(Some((
        name.to_owned(),
        WorkspaceCrate { manifest, imports },
    )))
}

fn add_imports(table: &Table, imports: &mut BTreeSet<String>) {
    for section in ["dependencies", "dev-dependencies", "build-dependencies"] {
        let names = table.get(section).and_then(Value::as_table);
        imports.extend(names.into_iter().flat_map(Table::keys).cloned());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BASE: (&str, &str) = (
        "crates/foundation/base/Cargo.toml",
        "[package]\nname = \"base\"\n",
    );

    fn errors(edges: &[(&str, &[&str])], files: &[(&str, &str)]) -> Vec<String> {
        let mut report = TidyReport::default();
        check_against(edges, &SourceTree::of(files), &mut report).unwrap();
        report.errors().iter().map(|e| e.message.clone()).collect()
    }

    #[test]
    fn an_edge_that_points_down_passes() {
        let engines = (
            "crates/data/engines/Cargo.toml",
            "[package]\nname = \"engines\"\n[dev-dependencies]\nbase.workspace = true\nserde = \"1\"\n",
        );
        assert!(errors(&[], &[BASE, engines]).is_empty());
    }

    #[test]
    fn a_forbidden_edge_fails() {
        let engines = (
            "crates/data/engines/Cargo.toml",
            "[package]\nname = \"engines\"\n[target.'cfg(unix)'.dependencies]\nbase.workspace = true\n",
        );
        assert_eq!(
            errors(&[("engines", &["base"])], &[BASE, engines]),
            ["`engines` must not import `base`"]
        );
    }

    #[test]
    fn an_edge_that_points_up_fails() {
        let region = (
            "crates/foundation/region/Cargo.toml",
            "[package]\nname = \"region\"\n[dependencies]\nrds.workspace = true\n",
        );
        let rds = (
            "crates/services/rds/Cargo.toml",
            "[package]\nname = \"rds\"\n",
        );
        assert_eq!(
            errors(&[], &[region, rds]),
            ["`region` imports `rds`, which is a layer above it"]
        );
    }

    #[test]
    fn a_package_with_a_workspace_of_its_own_is_no_member() {
        let apart = "[workspace]\n[package]\nname = \"apart\"\n[dependencies]\nbase = \"1\"\n";
        assert!(errors(&[], &[("tests/apart/Cargo.toml", apart)]).is_empty());
    }

    #[test]
    fn a_rule_about_a_crate_that_is_gone_fails() {
        assert_eq!(
            errors(&[("base", &["gone"])], &[BASE]),
            ["`base` or `gone` is not in the workspace"]
        );
    }
}
