//! Which files may ask what engine they have. All others call a trait, or ask for a fact in `offerings/programs.rs`.

use super::report::Report;
use super::tree::Tree;

const NAMES: [&str; 5] = [
    "Program::Postgres",
    "Program::Mariadb",
    "Program::Mysql",
    "Flavour::Mariadb",
    "Flavour::Mysql",
];

/// The engines' own implementations.
const IMPLEMENTATIONS: [&str; 4] = [
    "crates/data/mysql/",
    "crates/services/aurora/src/agent/engine/mysql.rs",
    "crates/services/rds/src/agent/mysql/",
    "crates/services/rds/src/agent/postgres/",
];

/// The files that find installations, choose an implementation, or give engines AWS's names.
const CHOOSERS: [&str; 8] = [
    "crates/edge/views/src/doctor/engines.rs",
    "crates/quorate/src/engines.rs",
    "crates/services/aurora/src/agent/engine/server.rs",
    "crates/services/rds/src/agent/engine.rs",
    "crates/services/rds/src/agent/installs.rs",
    "crates/services/rds/src/offerings/engine.rs",
    "crates/services/rds/src/offerings/notices.rs",
    "crates/services/rds/src/offerings/programs.rs",
];

/// Checks every file of the crates but their tests.
pub(crate) fn check(tree: &Tree, report: &mut Report) {
    for file in tree
        .ending(".rs")
        .filter(|file| file.path.starts_with("crates/"))
    {
        let mut allowed = IMPLEMENTATIONS.iter().chain(&CHOOSERS);
        if allowed.any(|path| file.path.starts_with(path)) {
            continue;
        }
        if let Some(name) = NAMES
            .iter()
            .find(|name| file.product_lines().any(|line| line.contains(**name)))
        {
            report.error(
                &file.path,
                format!(
                    "it names `{name}`: add a method to the engines' traits, or a fact to `Traits`"
                ),
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_implementation_or_a_chooser_names_an_engine() {
        let asks = "if program == Program::Mysql {}";
        let tree = Tree::of(&[
            ("crates/services/rds/src/agent/steps.rs", asks),
            (CHOOSERS[3], asks),
            ("crates/data/mysql/src/a.rs", asks),
        ]);
        let mut report = Report::default();
        check(&tree, &mut report);
        assert_eq!(report.errors().len(), 1, "{report}");
    }
}
