//! Notices to the owner of a new database, when it runs on another database server than the request suggests.

use quorate_postgres::MODULE_MAJORS;

use crate::offerings::engine::{
    EngineProgram, is_stand_in, major_of, matches_version, program_version,
};

/// Whether this is a PostgreSQL version for which Quorate has no server extensions. It runs, but is the default only if there is no
/// other.
#[must_use]
pub fn lacks_modules(engine_version: &str) -> bool {
    let major = major_of(engine_version).parse::<u32>();
    let majors = EngineProgram::of_version(engine_version)
        .traits()
        .module_majors
        .as_ref();
    majors.is_some_and(|majors| major.is_ok_and(|major| !majors.contains(&major)))
}

/// The message of an event for a new instance or cluster; none where the engine program is what users expect. `reported` is the
/// version that the API reports.
#[must_use]
pub fn version_notice(engine_version: &str, reported: &str) -> Option<String> {
    let of_program = program_notice(engine_version);
    if matches_version(engine_version, reported) {
        return of_program;
    }
    let program = EngineProgram::of_version(engine_version);
    let runs = program_version(engine_version);
    let rest = of_program.unwrap_or_else(|| {
        format!(
            "To get that version, run `quorate engine add {}:{reported}` on the hosts.",
            program.name()
        )
    });
    Some(format!(
        "{} {runs} runs in place of {reported}, which no host has. {rest}",
        program.title()
    ))
}

fn program_notice(engine_version: &str) -> Option<String> {
    let runs = program_version(engine_version);
    if is_stand_in(engine_version) {
        return Some(format!(
            "MariaDB {runs} stands in for MySQL. Its SQL differs in places, and its data cannot be upgraded to MySQL. For MySQL \
             itself, run `quorate engine add mysql:8.0` on the hosts of all zones, then create a new database."
        ));
    }
    if lacks_modules(engine_version) {
        return Some(format!(
            "PostgreSQL {runs} runs without Quorate's modules, which support versions {} to {}. The master user cannot create \
             event triggers or untrusted extensions, or use logical replication. pg_cancel_backend is refused, and a cancel \
             over TLS can acknowledge a commit that the standby does not have.",
            MODULE_MAJORS.start(),
            MODULE_MAJORS.end()
        ));
    }
    None
}
