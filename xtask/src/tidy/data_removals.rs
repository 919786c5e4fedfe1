//! Checks that no new code removes folders or archived objects past the gate for users' data (`docs/design/damage.md`).

use super::report::TidyReport;
use super::source_tree::SourceTree;

/// The calls that remove a folder, or objects of the archive.
const CALLS: [&str; 4] = [
    "remove_dir_all(",
    "remove_tree(",
    "remove_below(",
    "archive.remove(",
];

const GATE: &str = "crates/foundation/disposal/";

/// The files below `crates` that make such calls themselves, and how many.
const ALLOWED: &[(&str, usize)] = &[
    // These implement the calls.
    ("data/archive/src/delete_object.rs", 1),
    ("data/engines/src/durable_files.rs", 2),
    // These remove backups that the user has deleted, or whose retention is over.
    ("edge/recovery/src/archiver.rs", 1),
    ("services/aurora/src/controller/snapshot_cleanup.rs", 1),
    ("services/dynamodb/src/backups/archiver.rs", 2),
    (
        "services/elasticache/src/controller/snapshot_maintenance.rs",
        1,
    ),
    ("services/insights/src/store.rs", 1),
    ("services/rds/src/controller/snapshot_cleanup.rs", 3),
    // These empty a data folder because the user has asked for it.
    ("edge/installation/src/test_mode_folder.rs", 1),
    ("quorate/src/up/run.rs", 1),
    // These remove the rest of a member's folder, after its data has passed the gate or was set aside.
    ("data/engines/src/member_folder/paths.rs", 3),
    ("data/engines/src/redis/paths.rs", 2),
    ("services/dynamodb/src/host/data_folder.rs", 1),
    // These remove unfinished copies, scratch files, engines' programs, and other things that hold no user's only data.
    ("data/engines/src/engine_folder_layout.rs", 1),
    ("data/engines/src/member_folder/replacement_copy.rs", 3),
    ("data/engines/src/member_folder/upgraded_copy.rs", 1),
    ("data/engines/src/memcached.rs", 1),
    ("data/engines/src/redis/reconfigure.rs", 1),
    ("data/engines/src/rootfs/repair.rs", 1),
    ("data/engines/src/rootfs/version_store.rs", 3),
    ("data/engines/src/smoke_test/environment.rs", 1),
    ("data/images/src/unpack_folder.rs", 1),
    ("data/mysql/src/mysql8_collation_backport.rs", 2),
    ("data/mysql/src/paths.rs", 2),
    ("data/mysql/src/server_plugins.rs", 2),
    ("data/mysql/src/data_folder_tools.rs", 1),
    ("data/postgres/src/bundled_locales.rs", 1),
    ("data/postgres/src/logical_slots/required_files.rs", 1),
    ("data/postgres/src/tools.rs", 3),
    ("edge/recovery/src/restore.rs", 1),
    ("foundation/consensus/src/host/receive_snapshot.rs", 1),
    ("proof/live/src/drill/background_machine_load.rs", 1),
    ("proof/live/src/drill/temporary_region.rs", 1),
    ("proof/replica-simulator/src/crashable_item_store.rs", 2),
    ("services/aurora/src/agent/engine/postgres.rs", 1),
    ("services/aurora/src/agent/snapshot_import.rs", 1),
    ("services/aurora/src/agent/volume_copy/task_loop.rs", 1),
    ("services/aurora/src/agent/upgraded_data_folder.rs", 1),
    ("services/aurora/src/agent/writer_engine.rs", 1),
    ("services/dynamodb/src/backups/scheduler.rs", 1),
    ("services/rds-agent/src/mysql/binlog_mirror.rs", 1),
    ("services/rds-agent/src/trial_restore.rs", 1),
    ("services/rds/src/cross_region/poller.rs", 1),
];

/// Reports each file whose number of such calls is not the listed one.
pub(crate) fn check(tree: &SourceTree, report: &mut TidyReport) {
    for file in tree
        .ending(".rs")
        .filter(|file| !file.path.starts_with(GATE))
    {
        let Some(path) = file.path.strip_prefix("crates/") else {
            continue;
        };
        let removes = |line: &&str| CALLS.iter().any(|call| line.contains(call));
        let found = file.product_lines().filter(removes).count();
        let allowed = ALLOWED.iter().find(|it| it.0 == path).map_or(0, |it| it.1);
        if found != allowed {
            report.error(
                &file.path,
                format!(
                    "it has {found} calls that remove folders or archived objects, and {allowed} are listed. A copy of users' data goes \
                     through `quorate_disposal::Disposal`; list anything else in xtask/src/tidy/data_removals.rs"
                ),
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_gate_and_the_listed_calls_remove_folders() {
        let call = "fs::remove_dir_all(data)?;\n";
        let (listed, count) = (format!("crates/{}", ALLOWED[0].0), ALLOWED[0].1);
        for (path, calls, errors) in [
            ("crates/foundation/disposal/src/a.rs", 1, 0),
            ("crates/services/rds/src/a.rs", 1, 1),
            (&listed, count, 0),
            (&listed, count + 1, 1),
        ] {
            let mut report = TidyReport::default();
            check(&SourceTree::of(&[(path, &call.repeat(calls))]), &mut report);
            assert_eq!(report.errors().len(), errors, "{report}");
        }
    }
}
