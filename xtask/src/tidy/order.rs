//! Checks the layering inside the service crates: a module may import only the modules that are listed before it.

use super::report::Report;
use super::tree::{Source, Tree};

/// Each service crate with its modules, from the lowest layer to the highest. A module may import only earlier ones.
#[rustfmt::skip]
const ORDER: &[(&str, &str)] = &[
    ("aurora", "format decide mount controller agent recovery"),
    ("autoscaling", "dimension schedule model decide region resources signals scaler api"),
    ("cloudformation", "model error region references reading drift sam definition run api"),
    ("cloudtrail", "model parameters event trail lookup service"),
    ("cloudwatch", "refusal history query region alarms api"),
    ("data-api", "refusal directory request placeholders records session mysql postgres sessions service"),
    ("delivery", "filter model backlog feed batch function kinesis logs notifications region api"),
    ("dynamodb", "model messages routing throttle ledger survey backups global controller host recovery api"),
    ("elasticache", "model offerings events decide simulated controller agent exposure recovery api"),
    ("fis", "world region offerings verdict alarms template experiment targets run api"),
    ("iam", "error model managed account session directory short_way gate api"),
    ("kms", "access key names lock needs ciphertext controller api"),
    ("proxies", "site accounts routes host health metrics running region"),
    ("insights", "statement load query store region contributors copy sessions sampler findings api"),
    ("rds", "offerings model events logs packs effective withheld parameters decide clusters monitored proxies blue_green global secrets regions controller exposure recovery older_copies request_fields fixture test_region"),
    ("secrets", "schedule managed databases api controller"),
];

/// Checks the order of imports in the service crates' files, except tests.
pub(crate) fn check(tree: &Tree, report: &mut Report) {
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

fn check_file(file: &Source, module: &str, order: &[&str], report: &mut Report) {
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
        let tree = Tree::of(&[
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
        let mut report = Report::default();
        check(&tree, &mut report);
        assert_eq!(report.errors().len(), 2, "{report}");
        assert!(report.to_string().contains("`model` imports `clusters`"));
    }
}
