//! Orders engine versions, and decides which versions can run each other's data.

use crate::offerings::{ApiEngine, EngineProgram, major_of, program_version};

/// The order of versions: the numbers in them, so that 15.10 comes after 15.9.
#[must_use]
pub fn version_key(version: &str) -> Vec<u64> {
    version
        .split(|c: char| !c.is_ascii_digit())
        .filter_map(|number| number.parse().ok())
        .collect()
}

/// The version components that determine the data format: the first for PostgreSQL, and the first two for MySQL and MariaDB.
fn series(program: EngineProgram, version: &str) -> Vec<u64> {
    let numbers = program.traits().series_numbers;
    version_key(version).into_iter().take(numbers).collect()
}

/// A version's series as text, as in `15` or `10.11`.
#[must_use]
pub fn series_of(program: EngineProgram, version: &str) -> String {
    let numbers = series(program, version).into_iter();
    numbers
        .map(|number| number.to_string())
        .collect::<Vec<_>>()
        .join(".")
}

/// Chooses the installed version that runs data last run by `recorded`. That is the same version if it is installed, else the
/// newest with the same data format, even if older. None if there is none.
#[must_use]
pub fn version_for<'v>(
    program: EngineProgram,
    recorded: &str,
    present: impl IntoIterator<Item = &'v str>,
) -> Option<&'v str> {
    let wanted = series(program, recorded);
    let fitting = present
        .into_iter()
        .filter(|version| series(program, version) == wanted);
    fitting.max_by_key(|version| (*version == recorded, version_key(version)))
}

/// Whether `to` is a later version that runs the data of `from` without conversion.
#[must_use]
pub fn is_minor_upgrade(from: &str, to: &str) -> bool {
    let program = EngineProgram::of_version(from);
    let series = |version| series(program, program_version(version));
    program == EngineProgram::of_version(to)
        && series(from) == series(to)
        && major_of(from) == major_of(to)
        && version_key(to) > version_key(from)
}

/// Whether a database of this engine can be upgraded directly from one version to another with a different data format. MySQL
/// upgrades only from the previous LTS release.
#[must_use]
pub fn is_major_upgrade(engine: &str, from: &str, to: &str) -> bool {
    let program = EngineProgram::of_version(from);
    let mut steps = program.traits().upgrade_steps.iter();
    let [older, newer] = [from, to].map(|version| major_of(program_version(version)));
    let skips = steps.any(|(major, next)| older == *major && newer != *next);
    program == EngineProgram::of_version(to)
        && !skips
        && is_of_other_format(engine, from, to)
        && version_key(program_version(to)) >= version_key(program_version(from))
        && version_key(to) > version_key(from)
}

/// Whether two versions of an engine have different data formats. One major version of `aurora-mysql` may run on several release
/// series of MySQL and MariaDB.
#[must_use]
pub fn is_of_other_format(engine: &str, one: &str, other: &str) -> bool {
    if engine != ApiEngine::AuroraMysql.name() {
        return major_of(one) != major_of(other);
    }
    if one.split('.').take(2).ne(other.split('.').take(2)) {
        return true;
    }
    let [one, other] = [one, other].map(|version| (EngineProgram::of_version(version), version));
    let series = |(program, version)| series(program, program_version(version));
    let is_full = |(_, version): (_, &str)| program_version(version) != version;
    is_full(one) && is_full(other) && series(one) != series(other)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Columns: program, recorded version, installed versions, chosen version.
    #[test]
    fn data_is_run_by_the_recorded_version_or_the_newest_that_can() {
        use EngineProgram::{Mariadb, Postgres};
        let table: [(EngineProgram, &str, &[&str], Option<&str>); 10] = [
            (Postgres, "15.18", &["15.18"], Some("15.18")),
            (Postgres, "15.18", &["17.5", "15.19"], Some("15.19")),
            (Postgres, "15.18", &["15.20", "15.19"], Some("15.20")),
            // A version that was asked for is kept as long as it is there.
            (Postgres, "15.18", &["15.20", "15.18"], Some("15.18")),
            // The host has only an older minor version, which runs the data too.
            (Postgres, "15.18", &["15.9"], Some("15.9")),
            (Postgres, "15.18", &["17.5", "14.22"], None),
            (Postgres, "15.18", &[], None),
            (Mariadb, "10.11.19", &["10.11.20"], Some("10.11.20")),
            (Mariadb, "10.11.19", &["10.11.9"], Some("10.11.9")),
            (Mariadb, "10.11.19", &["11.8.3", "10.6.20"], None),
        ];
        for (program, recorded, present, taken) in table {
            let chosen = version_for(program, recorded, present.iter().copied());
            assert_eq!(chosen, taken, "{recorded} on {present:?}");
        }
        assert_eq!(series_of(Mariadb, "10.11.19"), "10.11");
    }

    #[test]
    fn minor_versions_share_the_format_of_their_data() {
        assert!(is_minor_upgrade("15.17", "15.18"));
        assert!(is_minor_upgrade(
            "8.0.mariadb.10.11.19",
            "8.0.mariadb.10.11.20"
        ));
        for (from, to) in [
            ("15.18", "15.17"),
            ("15.18", "17.5"),
            ("8.0.mariadb.10.11.19", "8.0.mariadb.11.8.9"),
            ("8.0.mariadb.10.11.19", "8.0.46"),
        ] {
            assert!(!is_minor_upgrade(from, to), "{from} {to}");
        }
    }

    #[test]
    fn data_is_brought_to_later_major_versions_of_its_own_program() {
        for (engine, from, to) in [
            ("postgres", "15.18", "17.5"),
            ("mariadb", "10.11.19", "11.8.3"),
            ("mysql", "8.0.46", "8.4.2"),
            ("mysql", "8.4.2", "9.7.4"),
            ("aurora-postgresql", "15.18", "17.5"),
            (
                "aurora-mysql",
                "8.0.mysql_aurora.3.mariadb.10.11.19",
                "8.0.mysql_aurora.3.mariadb.11.8.6",
            ),
        ] {
            assert!(is_major_upgrade(engine, from, to), "{engine} {from} {to}");
        }
        for (engine, from, to) in [
            ("postgres", "15.17", "15.18"),
            ("postgres", "17.5", "15.18"),
            ("mysql", "8.0.46", "9.7.4"),
            ("mysql", "8.0.mariadb.10.11.19", "8.4.2"),
            (
                "aurora-mysql",
                "8.0.mysql_aurora.3.mariadb.10.11.19",
                "8.0.mysql_aurora.3.04.0",
            ),
            (
                "aurora-mysql",
                "8.0.mysql_aurora.3.mariadb.10.11.19",
                "8.0.mysql_aurora.3.mariadb.10.11.20",
            ),
        ] {
            assert!(!is_major_upgrade(engine, from, to), "{engine} {from} {to}");
        }
    }

    #[test]
    fn versions_order_by_their_numbers() {
        assert!(version_key("15.10") > version_key("15.9"));
        assert!(version_key("16.1") > version_key("15.18"));
        assert!(version_key("15") < version_key("15.0"));
    }
}
