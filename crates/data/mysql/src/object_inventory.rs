//! Lists a MySQL's or MariaDB's objects in words that do not depend on its version.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_engines::{EngineError, ObjectInventory};

use crate::admin::identifier;
use crate::read_only::UNLOGGED;
use crate::running_server::RunningMysql;
use crate::table_checksums::{SESSION, column, first};

const DOING: &str = "list the objects";
const LIST_MAX: Duration = Duration::from_secs(600);
const SYSTEM: &str = "('mysql', 'sys', 'information_schema', 'performance_schema')";
/// For each view of `information_schema`, its column with the database, and the words of an object.
const OBJECTS: [(&str, &str, &str); 10] = [
    ("schemata", "schema_name", "'database', schema_name"),
    (
        "tables",
        "table_schema",
        "'table', table_schema, table_name",
    ),
    (
        "columns",
        "table_schema",
        "'column', table_schema, table_name, column_name",
    ),
    (
        "statistics",
        "table_schema",
        "'index', table_schema, table_name, index_name, column_name",
    ),
    (
        "table_constraints",
        "table_schema",
        "constraint_type, table_schema, table_name, constraint_name",
    ),
    (
        "routines",
        "routine_schema",
        "routine_type, routine_schema, routine_name, definer",
    ),
    (
        "triggers",
        "trigger_schema",
        "'trigger', trigger_schema, trigger_name, definer",
    ),
    (
        "events",
        "event_schema",
        "'event', event_schema, event_name, definer, IF(status = 'ENABLED', 'enabled', 'disabled')",
    ),
    (
        "schema_privileges",
        "table_schema",
        "'grant', privilege_type, 'on', table_schema, 'to', grantee",
    ),
    (
        "table_privileges",
        "table_schema",
        "'grant', privilege_type, 'on', table_schema, table_name, 'to', grantee",
    ),
];
const ACCOUNTS: &str = "SELECT CONCAT('account ', user, '@', host) FROM mysql.user";
const SEQUENCES: &str =
    "SELECT table_schema, table_name FROM information_schema.tables WHERE table_type = 'SEQUENCE'";

async fn objects(server: &RunningMysql) -> Result<BTreeSet<String>, EngineError> {
    let session = server.session();
    // The first use of a MEMORY table would log a transaction, which a replica must not have.
    for setting in [UNLOGGED, SESSION] {
        session.ask(DOING, setting).await?;
    }
    let of_databases = OBJECTS.map(|(view, database, words)| {
        format!("SELECT CONCAT_WS(' ', {words}) FROM information_schema.{view} WHERE {database} NOT IN {SYSTEM}")
    });
    let mut objects = BTreeSet::new();
    for query in of_databases.iter().map(String::as_str).chain([ACCOUNTS]) {
        let rows = session.ask_within(LIST_MAX, DOING, query).await?;
        objects.extend(rows.iter().map(|row| column(row, 0)));
    }
    for row in session.ask_within(LIST_MAX, DOING, SEQUENCES).await? {
        let name = [0, 1].map(|at| identifier(&column(&row, at))).join(".");
        let query = format!("SELECT CAST(next_not_cached_value AS CHAR) FROM {name}");
        let next = first(&session.ask(DOING, &query).await?);
        objects.insert(format!("sequence {name} at {next}"));
    }
    Ok(objects)
}

pub(crate) async fn take_census(server: &RunningMysql) -> Result<ObjectInventory, EngineError> {
    ObjectInventory::take(server, objects(server).await?).await
}

/// Fails unless the server has all that the census has.
pub(crate) async fn confirm_census(
    server: &RunningMysql,
    census: &ObjectInventory,
) -> Result<(), EngineError> {
    let objects = objects(server).await?;
    let mut different = BTreeSet::new();
    for sums in census.passes() {
        different.extend(server.compare(sums).await?.different);
    }
    census.confirm(&objects, &different)
}
