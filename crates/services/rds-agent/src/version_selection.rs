//! Chooses which of this host's engine versions runs a member's data.
//!
//! The host's package upgrades add versions, and replace binaries under a running node. So the version is checked again at each
//! start, and the catalog record is updated to match.

use quorate_engines::EngineError;
use quorate_rds::model::EventCategory;
use quorate_rds::offerings::{
    EngineProgram, program_version, series_of, version_for, version_key, with_program_version,
};

use crate::reconcile_loop::ReconcileError;

/// The engine version that actually runs, paired with the one in the catalog record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordedVersionCorrection {
    /// The engine version in the database's catalog record, as in `15.18`.
    recorded: String,
    /// The engine version of the server that actually runs.
    runs: String,
}

impl RecordedVersionCorrection {
    /// Pairs the engine version in the record (`recorded`) with the version of the running program (`runs`).
    pub fn new(recorded: &str, runs: &str) -> RecordedVersionCorrection {
        RecordedVersionCorrection {
            recorded: recorded.to_owned(),
            runs: with_program_version(recorded, runs),
        }
    }

    /// The running version, if the record should be corrected to it. None if the record is right, or has since requested another
    /// version.
    pub fn correction(&self, record: &str) -> Option<&str> {
        let differs = self.runs != self.recorded && record == self.recorded;
        differs.then_some(self.runs.as_str())
    }

    /// Whether the catalog record has requested another engine version since the engine started.
    pub fn is_outdated(&self, record: &str) -> bool {
        record != self.recorded && record != self.runs
    }

    /// Whether the engine version in the catalog record is of the running version's release series, and so can run the same data.
    pub fn is_of_series(&self, record: &str) -> bool {
        let series =
            |version| series_of(EngineProgram::of_version(version), program_version(version));
        series(&self.runs) == series(record)
    }

    /// The event's message and category when an engine runs another version than recorded. A newer one gets AWS's text for a minor
    /// upgrade. `subject` is as in `Database instance`.
    pub fn event(&self, subject: &str) -> (String, EventCategory) {
        let RecordedVersionCorrection { recorded, runs } = self;
        if version_key(runs) > version_key(recorded) {
            let message =
                format!("{subject} has been patched: source version {recorded} => {runs}");
            (message, EventCategory::Maintenance)
        } else {
            let message = format!(
                "{subject} runs version {runs}, which is older than {recorded}: its host has no newer one of the same series"
            );
            (message, EventCategory::Notification)
        }
    }
}

pub(crate) async fn polled_at<T: Send + 'static>(
    assignment: impl FnOnce() -> Result<T, EngineError> + Send + 'static,
) -> Result<T, EngineError> {
    tokio::task::spawn_blocking(assignment)
        .await
        .expect("looking at a program does not panic")
}

pub(crate) fn choose<'i, I>(
    program: EngineProgram,
    engine_version: &str,
    installs: &'i [I],
    version: impl Fn(&I) -> String,
) -> Result<&'i I, ReconcileError> {
    let recorded = program_version(engine_version);
    let present: Vec<String> = installs.iter().map(version).collect();
    let chosen = version_for(program, recorded, present.iter().map(String::as_str));
    let at = present
        .iter()
        .position(|version| Some(version.as_str()) == chosen);
    at.map(|at| &installs[at])
        .ok_or_else(|| ReconcileError::Version(missing(program, recorded, &present)))
}

/// The advice for a host on which no version can run the data.
fn missing(program: EngineProgram, recorded: &str, present: &[String]) -> String {
    let title = program.title();
    let series = series_of(program, recorded);
    let remedy = match program.package() {
        package if program.traits().has_package_per_series => {
            format!("install the package `{package}-{series}`")
        }
        package if present.is_empty() => {
            format!("install `{package}` {series}")
        }
        // Packages of MySQL and MariaDB replace one another, so a second version must be unpacked by hand.
        _ => format!(
            "unpack {title} {series} into a folder of its own and name that in `{}_bin_dirs`",
            program.name()
        ),
    };
    let add = format!("`quorate engine add {}:{series}`", program.name());
    if present.is_empty() {
        return format!(
            "{title} {series} is not on this host: {remedy}, then restart the node; or run {add}"
        );
    }
    format!(
        "the data belongs to {title} {series}, and this host has {title} {}, which cannot run it: {remedy}, then \
         restart the node; or run {add} (docs/reference/engine-versions.md)",
        present.join(", ")
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_follows_what_runs_unless_it_asks_for_something_else_since() {
        let newer = RecordedVersionCorrection::new("15.18", "15.19");
        assert_eq!(newer.correction("15.18"), Some("15.19"));
        assert_eq!(newer.correction("15.19"), None);
        assert_eq!(newer.correction("15.20"), None);
        assert_eq!(
            RecordedVersionCorrection::new("15.18", "15.18").correction("15.18"),
            None
        );
        let maria = "8.0.mysql_aurora.3.mariadb.10.11.19";
        let newer = RecordedVersionCorrection::new(maria, "10.11.20");
        let runs = "8.0.mysql_aurora.3.mariadb.10.11.20";
        assert_eq!(newer.correction(maria), Some(runs));
        let (message, category) = newer.event("Database cluster");
        assert_eq!(category, EventCategory::Maintenance);
        assert_eq!(
            message,
            format!("Database cluster has been patched: source version {maria} => {runs}")
        );
        let (message, category) =
            RecordedVersionCorrection::new("15.18", "15.9").event("Database instance");
        assert_eq!(category, EventCategory::Notification);
        assert!(message.contains("older than 15.18"), "{message}");
    }

    #[test]
    fn another_major_version_is_refused_with_the_package_that_helps() {
        let present = [String::from("17.5")];
        let refused =
            choose(EngineProgram::Postgres, "15.18", &present, String::clone).unwrap_err();
        let refused = refused.to_string();
        assert!(
            refused.contains("`postgresql-15`") && refused.contains("17.5"),
            "{refused}"
        );
        let present = [String::from("11.8.3")];
        let recorded = "8.0.mysql_aurora.3.mariadb.10.11.19";
        let refused =
            choose(EngineProgram::Mariadb, recorded, &present, String::clone).unwrap_err();
        assert!(
            refused.to_string().contains("MariaDB 10.11 into"),
            "{refused}"
        );
        let none: [String; 0] = [];
        let refused = choose(EngineProgram::Postgres, "15.18", &none, String::clone).unwrap_err();
        assert!(
            refused.to_string().contains("not on this host"),
            "{refused}"
        );
    }
}
