//! Checks the layering inside the service crates: a module may import only the modules that are listed before it.

use super::report::TidyReport;
use super::source_tree::{SourceFile, SourceTree};

/// Each service crate with its modules, from the lowest layer to the highest. A module may import only earlier ones.
#[rustfmt::skip]
const ORDER: &[(&str, &str)] = &[
    ("aurora", "volume_format decide mount_protocol controller agent recovery"),
    ("autoscaling", "dimension schedule model decide region resource_capacity desired_capacity scaler api"),
    ("cloudformation", "model stack_stop_reason region_stacks dynamic_references read_resources drift sam_translator_process definition run api"),
    ("cloudtrail", "model parameters event catalog_event_writer lookup service"),
    ("cloudwatch", "errors history query region alarms api"),
    ("data-api", "error service_lookups request placeholders statement_result session mysql postgres session_pool service"),
    ("delivery", "filter model record_backlog stream_feed batch_retry lambda kinesis log_export notifications stream_delivery_jobs api"),
    ("dynamodb", "model messages decoded_responses routing throttle transaction_ledger operator_table_status backups global_tables controller host recovery api"),
    ("elasticache", "model offerings events decide simulated controller agent endpoint_source recovery api"),
    ("fis", "fault_injector region offerings verdict alarms template experiment targets run api"),
    ("iam", "error model managed_policies account_snapshot session_token directory user_key_shortcut authorization api"),
    ("kms", "policy_and_grants key key_identifiers unusable_keys required_permissions ciphertext controller api"),
    ("proxies", "dependencies accounts proxy_config session_services health metrics running_proxy region_proxies"),
    ("insights", "statement_redaction session_counts load_grouping store history_quorum_client contributor_count_store history_replica current_sessions sampler overview api"),
    ("rds", "offerings model events log_file_rpc snapshot_pack_storage effective_parameters withheld_parameters desired_parameters decide clusters monitored_instances proxies blue_green global master_secret_owners cross_region controller endpoint_inventory recovery disk_rollback request_field_mapping fixture test_region"),
    ("secrets", "rotation_schedule master_user_secret owning_databases api controller"),
];

/// Checks the order of imports in the service crates' files, except tests.
pub(crate) fn check(tree: &SourceTree, report: &mut TidyReport) {
    for (service, order) in ORDER {
        let order: Vec<&str> = order.split(' ').collect();
        let root = format!("crates/services/{service}/src/");
        for file in tree.ending(".rs") {
            if let Some(path) = file
                .path
                .strip_prefix(&root)
                .filter(|path| *path != "lib.rs")
            {
                check_file(file, first_name(path), &order, report);
            }
        }
    }
}

fn check_file(file: &SourceFile, module: &str, order: &[&str], report: &mut TidyReport) {
    let Some(own) = order.iter().position(|known| *known == module) else {
        return report.error(
            &file.path,
            format!("`{module}` is not in the order of its crate's modules"),
        );
    };
    for imported in file
        .product_lines()
        .flat_map(|line| line.split("crate::").skip(1))
        .map(first_name)
    {
        if order[own + 1..].contains(&imported) {
            report.error(
                &file.path,
                format!("`{module}` imports `{imported}`, which stands above it"),
            );
        }
    }
}

fn first_name(path: &str) -> &str {
    let end = path.find(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    &path[..end.unwrap_or(path.len())]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_import_from_above_and_an_unknown_module_are_errors() {
        let tree = SourceTree::of(&[
            (
                "crates/services/rds/src/model/a.rs",
                "use crate::clusters::model::Cluster;",
            ),
            (
                "crates/services/rds/src/controller/b.rs",
                "use crate::model::Instance;",
            ),
            (
                "crates/services/rds/src/decide/tests.rs",
                "use crate::controller::World;",
            ),
            ("crates/services/rds/src/novel.rs", ""),
        ]);
        let mut report = TidyReport::default();
        check(&tree, &mut report);
        assert_eq!(report.errors().len(), 2, "{report}");
        assert!(report.to_string().contains("`model` imports `clusters`"));
    }
}
