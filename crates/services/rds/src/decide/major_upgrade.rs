//! Decides the steps of a major version upgrade before the data is converted, and those of the instance's read replicas.
//!
//! PostgreSQL replicas cannot read another major version's log. They are upgraded with their source, by recopying its upgraded
//! data. MySQL and MariaDB replicas can follow a source of the same or an earlier version, so they are upgraded first.

use quorate_control::StoredRecord;

use crate::model::SnapshotStatus;
use crate::model::{Instance, MajorUpgrade, MajorUpgradeStage};
use crate::offerings::{
    EngineProgram, family_of, major_of, program_version, series_of, version_key,
};

/// The next step of a DB instance's major version upgrade.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MajorUpgradeStep {
    /// Take a snapshot of the old version.
    Save,
    /// Convert the data to the new major version.
    Change,
    /// Abandon the upgrade, because there is no pre-upgrade snapshot to restore if it fails.
    GiveUp,
}

/// Decides a major upgrade's next step. `days` is the backup retention. `saved` is the pre-upgrade snapshot's status, or none if
/// that is gone.
#[must_use]
pub fn decide_upgrade(
    upgrade: &MajorUpgrade,
    days: u32,
    saved: Option<SnapshotStatus>,
) -> Option<MajorUpgradeStep> {
    match (&upgrade.stage, saved) {
        (MajorUpgradeStage::Checking | MajorUpgradeStage::Changing, _) => None,
        // As at AWS, take a pre-upgrade snapshot only if backups are enabled.
        (MajorUpgradeStage::Checked, _) if days > 0 => Some(MajorUpgradeStep::Save),
        (MajorUpgradeStage::Checked, _) => Some(MajorUpgradeStep::Change),
        (MajorUpgradeStage::Saving(_), Some(SnapshotStatus::Creating)) => None,
        (MajorUpgradeStage::Saving(_), Some(SnapshotStatus::Available)) => {
            Some(MajorUpgradeStep::Change)
        }
        (MajorUpgradeStage::Saving(_), _) => Some(MajorUpgradeStep::GiveUp),
    }
}

/// The next step of a PostgreSQL replica whose source is upgraded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ReplicaUpgradeStep {
    /// The read replica joins its source's major version upgrade: it gets the new version as soon as the source has it.
    Join(MajorUpgrade),
    /// The read replica drops its own pending upgrade, because its source keeps its version.
    Stay,
}

/// Whether a replica can keep applying the log of `source` without being rebuilt.
#[must_use]
pub fn can_follow(replica: &Instance, source: &Instance) -> bool {
    !replica.program().traits().replicates_pages
        || major_of(&replica.settings.engine_version) == major_of(&source.settings.engine_version)
}

/// Decides whether a PostgreSQL replica joins its source's major upgrade, or drops its own upgrade because it can still follow the
/// source.
#[must_use]
pub fn decide_replica(replica: &Instance, source: &Instance) -> Option<ReplicaUpgradeStep> {
    if !replica.program().traits().replicates_pages {
        return None;
    }
    let settings = &source.settings;
    let changing = source.upgrade.as_ref();
    let changing = changing.filter(|upgrade| upgrade.stage == MajorUpgradeStage::Changing);
    let next = match changing {
        Some(upgrade) => upgrade.clone(),
        None if can_follow(replica, source) => {
            return replica
                .upgrade
                .is_some()
                .then_some(ReplicaUpgradeStep::Stay);
        }
        None => MajorUpgrade::new(
            settings.engine_version.clone(),
            settings.version_asked.clone(),
            settings.parameter_group.clone(),
        ),
    };
    let present = replica.upgrade.as_ref();
    if present.is_some_and(|present| major_of(&present.to) == major_of(&next.to)) {
        return None;
    }
    let has_default = replica.settings.parameter_group.starts_with("default.");
    let parameter_group = if has_default {
        default_group(&replica.settings.engine, &next.to)
    } else {
        next.parameter_group
    };
    Some(ReplicaUpgradeStep::Join(MajorUpgrade {
        stage: MajorUpgradeStage::Changing,
        parameter_group,
        ..next
    }))
}

/// The name of an engine version's default parameter group.
#[must_use]
pub fn default_group(engine: &str, version: &str) -> String {
    format!("default.{}", family_of(engine, version))
}

/// The instance's direct read replicas that could no longer replicate from it after an upgrade to `to`.
pub fn replicas_behind<'i>(
    replicas: impl Iterator<Item = &'i StoredRecord<Instance>>,
    to: &str,
) -> Vec<&'i str> {
    let program = EngineProgram::of_version(to);
    let series = |version: &str| version_key(&series_of(program, program_version(version)));
    let behind = replicas.filter(|replica| {
        !program.traits().replicates_pages
            && series(&replica.record.settings.engine_version) < series(to)
    });
    behind.map(|replica| replica.id.as_str()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_region::available_instance;

    #[test]
    fn data_is_saved_before_it_is_brought_over() {
        let decide = |stage, days, saved| {
            let upgrade = MajorUpgrade {
                stage,
                ..MajorUpgrade::new(
                    String::from("17.5"),
                    None,
                    String::from("default.postgres17"),
                )
            };
            decide_upgrade(&upgrade, days, saved)
        };
        let saving = || MajorUpgradeStage::Saving(String::from("rds:preupgrade"));
        for (stage, days, saved, step) in [
            (MajorUpgradeStage::Checking, 1, None, None),
            (
                MajorUpgradeStage::Checked,
                1,
                None,
                Some(MajorUpgradeStep::Save),
            ),
            (
                MajorUpgradeStage::Checked,
                0,
                None,
                Some(MajorUpgradeStep::Change),
            ),
            (saving(), 1, Some(SnapshotStatus::Creating), None),
            (
                saving(),
                1,
                Some(SnapshotStatus::Available),
                Some(MajorUpgradeStep::Change),
            ),
            (
                saving(),
                1,
                Some(SnapshotStatus::Failed),
                Some(MajorUpgradeStep::GiveUp),
            ),
            (saving(), 1, None, Some(MajorUpgradeStep::GiveUp)),
            (
                MajorUpgradeStage::Changing,
                1,
                Some(SnapshotStatus::Available),
                None,
            ),
        ] {
            assert_eq!(
                decide(stage.clone(), days, saved),
                step,
                "{stage:?} {saved:?}"
            );
        }
    }

    fn line() -> (Instance, Instance) {
        let replica = Instance {
            source: Some(String::from("one")),
            ..available_instance()
        };
        (available_instance(), replica)
    }

    #[test]
    fn a_replica_is_upgraded_when_its_source_is_and_stays_when_that_does() {
        let (mut source, mut replica) = line();
        assert_eq!(decide_replica(&replica, &source), None);
        let to = |group: &str| {
            MajorUpgrade::new(
                String::from("16.9"),
                Some(String::from("16.4")),
                group.to_owned(),
            )
        };
        source.upgrade = Some(to("own16"));
        assert_eq!(
            decide_replica(&replica, &source),
            None,
            "it is checked first"
        );
        source.upgrade.as_mut().unwrap().stage = MajorUpgradeStage::Changing;
        let Some(ReplicaUpgradeStep::Join(joined)) = decide_replica(&replica, &source) else {
            panic!("it joins");
        };
        let stage = MajorUpgradeStage::Changing;
        assert_eq!(
            joined,
            MajorUpgrade {
                stage,
                ..to("default.postgres16")
            }
        );
        replica.upgrade = Some(joined);
        assert_eq!(decide_replica(&replica, &source), None);

        let failed = Instance {
            upgrade: None,
            ..source.clone()
        };
        assert_eq!(
            decide_replica(&replica, &failed),
            Some(ReplicaUpgradeStep::Stay)
        );
        source.upgrade = None;
        source.settings.engine_version = String::from("16.9");
        assert!(!can_follow(&replica, &source));
        assert_eq!(decide_replica(&replica, &source), None);

        // A read replica that was created just before its source's upgrade, with a parameter group of its own, must join that
        // upgrade with the source's new group.
        source.settings.parameter_group = String::from("own16");
        replica.upgrade = None;
        replica.settings.parameter_group = String::from("own15");
        let joined = decide_replica(&replica, &source);
        let group = match &joined {
            Some(ReplicaUpgradeStep::Join(upgrade)) => upgrade.parameter_group.as_str(),
            _ => "none",
        };
        assert_eq!(group, "own16");
        replica.settings.engine_version = String::from("16.9");
        assert_eq!(decide_replica(&replica, &source), None);
    }

    #[test]
    fn a_source_waits_for_replicas_that_could_not_follow_it() {
        let (_, replica) = line();
        let of_version = |id: &str, version: &str| {
            let mut record = replica.clone();
            record.settings.engine_version = version.to_owned();
            let id = id.to_owned();
            let revision = quorate_base::Revision::default();
            StoredRecord {
                id,
                revision,
                record,
            }
        };
        let behind = |versions: [&str; 2], to| {
            let replicas = [of_version("a", versions[0]), of_version("b", versions[1])];
            let behind = replicas_behind(replicas.iter(), to);
            behind.join(" ")
        };
        assert_eq!(behind(["10.11.19", "11.8.3"], "11.8.6"), "a");
        assert_eq!(behind(["11.8.3", "11.8.9"], "11.8.6"), "");
        assert_eq!(behind(["8.4.9", "9.7.0"], "9.7.1"), "a");
        assert_eq!(
            behind(["15.18", "16.9"], "17.5"),
            "",
            "they are upgraded with it"
        );
    }
}
