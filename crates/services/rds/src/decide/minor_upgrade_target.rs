//! Which minor version an instance should be brought to.

use quorate_base::{UnixMillis, is_within_window};

use crate::model::{DesiredInstanceState, HostEngineList, Instance, InstanceStatus};
use crate::offerings::{
    EngineProgram, program_version, series_of, version_key, with_program_version,
};

/// The newest minor version that the hosts of all of the instance's members have. None if the instance already runs that version or
/// a later one.
#[must_use]
pub fn newer_version(instance: &Instance, hosts: &[&HostEngineList]) -> Option<String> {
    let recorded = &instance.settings.engine_version;
    let program = EngineProgram::of_version(recorded);
    let present = program_version(recorded);
    let (first, others) = hosts.split_first()?;
    let fits = |version: &&str| {
        series_of(program, version) == series_of(program, present)
            && version_key(version) > version_key(present)
            && others.iter().all(|host| host.has(program.name(), version))
    };
    let newest = first.versions(program.name()).filter(fits);
    let newest = newest.max_by_key(|version| version_key(version))?;
    Some(with_program_version(recorded, newest))
}

/// Whether an instance's automatic minor version upgrade is due now.
#[must_use]
pub fn is_patched_now(instance: &Instance, now: UnixMillis) -> bool {
    let settings = &instance.settings;
    settings.auto_minor_version_upgrade
        && instance.status == InstanceStatus::Available
        && instance.desired == DesiredInstanceState::Running
        && instance.pending.is_empty()
        && is_within_window(&settings.maintenance_window, now)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::host;
    use crate::test_region::available_instance;

    #[test]
    fn the_newest_minor_version_that_all_members_have_is_taken_in_the_window() {
        let mut instance = available_instance();
        instance.settings.engine_version = String::from("15.9");
        let newer = |hosts: &[&[&str]]| {
            let hosts: Vec<HostEngineList> = hosts.iter().map(|versions| host(versions)).collect();
            newer_version(&instance, &hosts.iter().collect::<Vec<_>>())
        };
        assert_eq!(
            newer(&[&["17.4", "15.10", "15.9", "15.8"]]).as_deref(),
            Some("15.10")
        );
        assert_eq!(
            newer(&[&["15.18", "15.10"], &["15.10"]]).as_deref(),
            Some("15.10")
        );
        assert_eq!(newer(&[&["15.18"], &["15.9"]]), None);
        assert_eq!(newer(&[&["17.4", "15.9"]]), None);
        assert_eq!(newer(&[]), None);

        // 2026-12-20 is a Sunday, the day of the maintenance window.
        let at = |text| UnixMillis::from_iso8601(text).unwrap();
        instance.settings.maintenance_window = String::from("sun:05:00-sun:05:30");
        assert!(is_patched_now(&instance, at("2026-12-20T05:10:00Z")));
        assert!(!is_patched_now(&instance, at("2026-12-20T06:10:00Z")));
        instance.settings.auto_minor_version_upgrade = false;
        assert!(!is_patched_now(&instance, at("2026-12-20T05:10:00Z")));
    }
}
