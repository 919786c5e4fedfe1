//! Checks which source files may branch on the database engine. All others must call a trait, or look up a property in
//! `offerings/engine_properties.rs`.

use super::report::TidyReport;
use super::source_tree::SourceTree;

const NAMES: [&str; 5] = [
    "Program::Postgres",
    "Program::Mariadb",
    "Program::Mysql",
    "Flavour::Mariadb",
    "Flavour::Mysql",
];

/// The source paths of the engines' own implementations, which may branch on the database engine.
const IMPLEMENTATIONS: [&str; 4] = [
    "crates/data/mysql/",
    "crates/services/aurora/src/agent/engine/mysql.rs",
    "crates/services/rds-agent/src/mysql/",
    "crates/services/rds-agent/src/postgres/",
];

/// Further source files that may branch on the database engine: they find installations, choose an implementation, or map engines
/// to AWS's names.
const CHOOSERS: [&str; 8] = [
    "crates/edge/views/src/doctor/engines.rs",
    "crates/quorate/src/engines.rs",
    "crates/services/aurora/src/agent/engine/engine_traits.rs",
    "crates/services/rds-agent/src/engine_traits.rs",
    "crates/services/rds-agent/src/installed_engines.rs",
    "crates/services/rds/src/offerings/engine.rs",
    "crates/services/rds/src/offerings/substitution_notices.rs",
    "crates/services/rds/src/offerings/engine_properties.rs",
];

/// The code patterns that branch on the SQL engine indirectly: by its protocol, dialect, log or name in the API.
const INDIRECT: [&str; 14] = [
    "Protocol::Postgres",
    "Protocol::Mysql",
    "Dialect::Postgres",
    "Dialect::Mysql",
    "Family::Postgres",
    "Family::Mysql",
    "Engine::Postgres",
    "Engine::Mysql",
    "Engine::Aurora",
    "EngineLog::Postgres",
    "EngineLog::Mariadb",
    ".greets_first",
    "mysql\" =>",
    "postgresql\" =>",
];

/// Further paths below `crates` that may branch on an engine's protocol, dialect, log or API name.
const ADAPTERS: &[&str] = &[
    // These paths speak a wire protocol, or parse a dialect of SQL.
    "data/proxy/",
    "data/sql-lexer/",
    "edge/gateway/",
    "services/data-api/",
    "services/insights/",
    "services/rds/src/cross_region/relay.rs",
    // These paths choose an engine's wire protocol, SQL dialect or client.
    "proof/",
    "quorate/src/commands/connect/client.rs",
    "quorate/src/console/sql.rs",
    "quorate/src/data_api_lookup.rs",
    "services/proxies/src/running_proxy.rs",
    "services/rds/src/clusters/record_changes/derived_endpoints.rs",
    "services/rds/src/proxies/proxy.rs",
    // These paths name the engines' log files.
    "data/engines/",
    "data/postgres/",
    "services/rds/src/log_file_rpc/local_log_files.rs",
    "services/rds/src/monitored_instances.rs",
    // These paths may branch on the engine because AWS's API has other names or rules for each.
    "services/rds-api/src/clusters/restore/from_instance.rs",
    "services/rds-api/src/engines/",
    "services/rds-api/src/proxy/proxies.rs",
    "services/rds-api/src/stored_option_checks.rs",
    "services/rds/src/offerings/version_compatibility.rs",
];

/// Reports the crates' source files, except tests, that branch on the database engine without being allowed to.
pub(crate) fn check(tree: &SourceTree, report: &mut TidyReport) {
    for file in tree
        .ending(".rs")
        .filter(|file| file.path.starts_with("crates/"))
    {
        let mut allowed = IMPLEMENTATIONS.iter().chain(&CHOOSERS);
        if allowed.any(|path| file.path.starts_with(path)) {
            continue;
        }
        let is_adapter = ADAPTERS
            .iter()
            .any(|path| file.path["crates/".len()..].starts_with(path));
        if let Some(name) = NAMES
            .iter()
            .chain(INDIRECT.iter().filter(|_| !is_adapter))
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
        let tree = SourceTree::of(&[
            ("crates/services/rds-agent/src/reconcile_steps.rs", asks),
            (CHOOSERS[3], asks),
            ("crates/data/mysql/src/a.rs", asks),
        ]);
        let mut report = TidyReport::default();
        check(&tree, &mut report);
        assert_eq!(report.errors().len(), 1, "{report}");
    }

    #[test]
    fn an_adapter_may_name_a_dialect_but_no_program() {
        let adapter = "crates/services/data-api/src/a.rs";
        for (path, text, errors) in [
            (adapter, "Dialect::Mysql", 0),
            (adapter, "Program::Mysql", 1),
            (
                "crates/services/rds-agent/src/reconcile_steps.rs",
                "Dialect::Mysql",
                1,
            ),
        ] {
            let mut report = TidyReport::default();
            check(&SourceTree::of(&[(path, text)]), &mut report);
            assert_eq!(report.errors().len(), errors, "{report}");
        }
    }
}
