//! What the owner of a new database is told about the program that runs it, where that is not what the request suggests.

use crate::catalogue::engine::{Program, is_stand_in, program_version};
use crate::catalogue::versions::version_key;

/// The message of an event for a new instance or cluster; none where the program is what users expect. `told` is the version that
/// the API reports.
#[must_use]
pub fn version_notice(engine_version: &str, told: &str) -> Option<String> {
    let runs = program_version(engine_version);
    if is_stand_in(engine_version) {
        return Some(format!(
            "MariaDB {runs} stands in for MySQL. Its SQL differs in places, and its data cannot be upgraded to MySQL. For MySQL \
             itself, run `quorate engine add mysql:8.0` on the hosts of all zones, then create a new database."
        ));
    }
    let is_mysql = Program::of_version(told) == Program::Mysql;
    (is_mysql && version_key(told) > version_key(engine_version)).then(|| {
        format!(
            "MySQL {runs} runs in place of {told}, which no host has. To get that version, run `quorate engine add mysql:{told}` \
             on the hosts."
        )
    })
}
