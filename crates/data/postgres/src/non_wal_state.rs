//! State that a server keeps outside its WAL, and that a standby therefore lacks or has stale.

use std::fs;
use std::io;
use std::path::Path;

use quorate_engines::EngineError;

use crate::running_server::RunningPostgres;
use crate::status_queries::ask;

const DOING: &str = "look for what the standby lacks";

/// Describes the state that a promotion of the standby could lose; none if there is none.
///
/// # Errors
/// [`EngineError::Sql`], [`EngineError::Io`].
pub async fn unreplicated(server: &RunningPostgres) -> Result<Option<&'static str>, EngineError> {
    const SLOTS: &str =
        "SELECT 1 FROM pg_replication_slots WHERE slot_type = 'logical' AND NOT temporary";
    if !ask(&*server.admin().await?, DOING, SLOTS, &[])
        .await?
        .is_empty()
    {
        return Ok(Some("logical replication slots"));
    }
    let has_unlogged = has_unlogged(&server.paths().data()).map_err(EngineError::io(DOING))?;
    Ok(has_unlogged.then_some("unlogged tables"))
}

/// Whether any relation is unlogged. It looks for init fork files, and so needs no connection to each database.
fn has_unlogged(data: &Path) -> io::Result<bool> {
    for database in fs::read_dir(data.join("base"))? {
        let files = match fs::read_dir(database?.path()) {
            // The database's folder has vanished, because the database is being dropped.
            Err(e) if e.kind() == io::ErrorKind::NotFound => continue,
            files => files?,
        };
        for file in files {
            if file?.file_name().as_encoded_bytes().ends_with(b"_init") {
                return Ok(true);
            }
        }
    }
    Ok(false)
}
