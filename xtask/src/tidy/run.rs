//! Reads the tree, runs every check, prints what was found.

use std::path::Path;
use std::process::ExitCode;

use anyhow::Result;

use super::report::TidyReport;
use super::source_tree::SourceTree;
use super::{
    crate_layers, data_removals, engine_branches, forbidden_words, length, module_doc,
    module_layers,
};
use crate::{operations_doc, serialized_names};

/// Checks the workspace at `root`. Fails the process when a rule is broken; warnings only show.
pub(crate) fn run(root: &Path) -> Result<ExitCode> {
    let tree = SourceTree::read(root)?;
    let mut report = TidyReport::default();
    crate_layers::check(&tree, &mut report)?;
    module_layers::check(&tree, &mut report);
    engine_branches::check(&tree, &mut report);
    data_removals::check(&tree, &mut report);
    module_doc::check(&tree, &mut report);
    length::check(&tree, &mut report);
    forbidden_words::check(&tree, &mut report);
    operations_doc::check(&tree, &mut report);
    serialized_names::check(&tree, &mut report)?;
    crate::dependency_licenses::check(root, &mut report)?;
    print!("{report}");
    println!(
        "tidy: {} files, {} broken rules, {} warnings",
        tree.files().len(),
        report.errors().len(),
        report.warnings().len()
    );
    Ok(if report.errors().is_empty() {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}
