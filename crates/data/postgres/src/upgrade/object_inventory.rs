//! Lists a PostgreSQL's objects in words that do not depend on its version.

use std::collections::BTreeSet;

use quorate_engines::{EngineError, ObjectInventory};

use crate::admin_connection::CommitWaitMode;
use crate::error_conversion::sql_error;
use crate::running_server::RunningPostgres;
use crate::table_checksums::SESSION;

const DOING: &str = "list the objects";
/// Templates are made anew by the later version.
const DATABASES: &str = "SELECT datname::text FROM pg_database WHERE datallowconn AND datname <> 'template1' AND datconnlimit <> -2";
const OBJECTS: &str = include_str!("objects.sql");

async fn objects(server: &RunningPostgres) -> Result<BTreeSet<String>, EngineError> {
    let failed = || sql_error(DOING);
    let admin = server.admin.connect_somewhere(CommitWaitMode::Local).await;
    let databases = admin.map_err(failed())?.query(DATABASES, &[]).await;
    let mut objects = BTreeSet::new();
    for row in databases.map_err(failed())? {
        let client = server
            .admin
            .connect(row.get(0), CommitWaitMode::Local)
            .await;
        let client = client.map_err(failed())?;
        let session = format!("{SESSION}; SET statement_timeout = 0; SET search_path = pg_catalog");
        client.batch_execute(&session).await.map_err(failed())?;
        let rows = client.query(OBJECTS, &[]).await.map_err(failed())?;
        objects.extend(rows.iter().map(|row| row.get(0)));
    }
    Ok(objects)
}

pub(super) async fn take_census(server: &RunningPostgres) -> Result<ObjectInventory, EngineError> {
    ObjectInventory::take(server, objects(server).await?).await
}

/// Fails unless the server has all that the census has.
pub(super) async fn confirm_census(
    server: &RunningPostgres,
    census: &ObjectInventory,
) -> Result<(), EngineError> {
    let objects = objects(server).await?;
    let mut different = BTreeSet::new();
    for sums in census.passes() {
        different.extend(server.compare(sums).await?.different);
    }
    census.confirm(&objects, &different)
}
