//! Generates `docs/reference/operations.md`, the list of each API's supported operations, from the code that dispatches them.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use anyhow::{Context, Result};

use crate::tidy::{SourceTree, TidyReport};

const PAGE: &str = "docs/reference/operations.md";
const WIDTH: usize = 120;
const HEAD: &str = "# API operations

What each API offers. All else is refused. `cargo xtask operations` writes this page.
`CreateGlobalTable` only answers that [its version of global tables](global-tables.md) is not offered.
`StartActivityStream` and `StopActivityStream` [only record the setting](compatibility.md#settings-without-effect).
";

/// Each service, with the source files whose `match` patterns name its operations.
const SERVICES: &[(&str, &[&str])] = &[
    (
        "Application Auto Scaling",
        &["crates/services/autoscaling/src/api/model.rs"],
    ),
    (
        "CloudFormation",
        &["crates/services/cloudformation/src/api/model.rs"],
    ),
    ("CloudTrail", &["crates/services/cloudtrail/src/model.rs"]),
    (
        "CloudWatch",
        &["crates/services/cloudwatch/src/api/model.rs"],
    ),
    (
        "DynamoDB",
        &[
            "crates/services/autoscaling/src/api/replica_auto_scaling.rs",
            "crates/services/dynamodb/src/api/items/mod.rs",
            "crates/services/dynamodb/src/api/partiql/mod.rs",
            "crates/services/dynamodb/src/api/tables/dispatch.rs",
        ],
    ),
    (
        "DynamoDB Streams",
        &["crates/services/dynamodb/src/api/streams/mod.rs"],
    ),
    (
        "ElastiCache",
        &["crates/services/elasticache/src/api/dispatch.rs"],
    ),
    ("FIS", &["crates/services/fis/src/api/model.rs"]),
    ("IAM", &["crates/services/iam/src/api/model.rs"]),
    ("KMS", &["crates/services/kms/src/api/model.rs"]),
    ("Lambda", &["crates/services/delivery/src/api/model.rs"]),
    (
        "Performance Insights",
        &["crates/services/insights/src/api/model.rs"],
    ),
    ("RDS", &["crates/services/rds-api/src/dispatch.rs"]),
    ("RDS Data API", &["crates/services/data-api/src/service.rs"]),
    (
        "Resource Groups Tagging API",
        &["crates/services/tagging/src/model.rs"],
    ),
    (
        "Secrets Manager",
        &["crates/services/secrets/src/api/model.rs"],
    ),
    ("STS", &["crates/services/iam/src/api/sts_model.rs"]),
];

/// Writes `docs/reference/operations.md`.
pub(crate) fn write(root: &Path) -> Result<()> {
    let page = page(&SourceTree::read(root)?);
    fs::write(root.join(PAGE), page).with_context(|| format!("cannot write {PAGE}"))
}

/// Checks that `docs/reference/operations.md` matches the code.
pub(crate) fn check(tree: &SourceTree, report: &mut TidyReport) {
    let there = tree.ending(PAGE).next().map(|file| file.text.as_str());
    if there != Some(page(tree).as_str()) {
        report.error(
            PAGE,
            "it is not what the code offers: run `cargo xtask operations`",
        );
    }
}

fn page(tree: &SourceTree) -> String {
    let mut page = String::from(HEAD);
    for (service, paths) in SERVICES {
        let files = paths.iter().flat_map(|path| tree.ending(path));
        let names: BTreeSet<&str> = files
            .flat_map(|file| file.text.lines())
            .flat_map(|line| patterns(line).chain(generated(line)))
            .collect();
        page += &format!("\n## {service}\n\n");
        let mut line = String::new();
        for (number, name) in names.iter().enumerate() {
            let end = if number + 1 == names.len() { "" } else { "," };
            if line.len() + name.len() + 2 > WIDTH {
                page += line.trim_end();
                page.push('\n');
                line.clear();
            }
            line += &format!("{name}{end} ");
        }
        page += line.trim_end();
        page.push('\n');
    }
    page
}

/// The operations that a line of a `match` names.
fn patterns(line: &str) -> impl Iterator<Item = &str> {
    let line = line.trim_start();
    let line = line.strip_prefix("| ").unwrap_or(line);
    let (pattern, is_pattern) = match line.split_once("=>") {
        Some((pattern, _)) => (pattern, true),
        None => (line, line.contains("\" | \"")),
    };
    let is_pattern = is_pattern && line.starts_with('"');
    let pattern = pattern.split(" if ").next().unwrap_or(pattern);
    let quoted = pattern.split('"').skip(1).step_by(2);
    quoted.filter(move |name| is_pattern && is_operation(name))
}

/// The operation that a line of a generated `model.rs` declares.
fn generated(line: &str) -> Option<&str> {
    line.trim_start()
        .split_once(": ")
        .map(|(name, _)| name)
        .filter(|name| is_operation(name))
}

fn is_operation(name: &str) -> bool {
    name.starts_with(|c: char| c.is_ascii_uppercase())
        && name.chars().all(|c| c.is_ascii_alphanumeric())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operations_are_read_from_patterns_alone() {
        let names = |line| patterns(line).collect::<Vec<_>>();
        assert_eq!(names("        \"PutItem\" => write(\"Not\"),"), ["PutItem"]);
        assert_eq!(
            names("\"ModifyA\" | \"RebootA\" | \"StartA\""),
            ["ModifyA", "RebootA", "StartA"]
        );
        assert_eq!(
            names("| \"PromoteA\" | \"DeleteA\" => {"),
            ["PromoteA", "DeleteA"]
        );
        assert_eq!(names("\"CreateA\" if has(\"Member\") => x,"), ["CreateA"]);
        assert!(names("\"ARN\": self.arn(id),").is_empty());
        assert!(names("let a = \"PutItem\" | \"B\";").is_empty());
    }

    #[test]
    fn a_page_that_is_not_up_to_date_is_an_error() {
        let code = (
            "crates/services/rds-api/src/dispatch.rs",
            "\"CreateA\" => a,\n",
        );
        let right = page(&SourceTree::of(&[code]));
        assert!(right.contains("## RDS\n\nCreateA\n"));
        for (text, errors) in [(right.as_str(), 0), ("# API operations\n", 1)] {
            let mut report = TidyReport::default();
            check(&SourceTree::of(&[code, (PAGE, text)]), &mut report);
            assert_eq!(report.errors().len(), errors);
        }
    }
}
