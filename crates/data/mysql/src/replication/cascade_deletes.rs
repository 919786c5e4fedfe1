//! Works around a replication error: a multi-table `DELETE` whose rows a foreign key cascade also deletes.
//!
//! MySQL logs the rows of both tables. An applier then cascades by itself, and stops at the logged rows, which are gone (MySQL's
//! bug 80821). Its data is right if it passes over them. It can only do that for all tables alike, and applications repeat
//! their statements. So it passes over missing rows until its server restarts.

use quorate_engines::EngineError;

use super::replica_control::text;
use crate::flavour::Flavour;
use crate::running_server::RunningMysql;

const DOING: &str = "pass over rows that a cascade has deleted";
/// Queries the applier workers' error messages. The replica's status only says which worker failed.
const ERRORS: &str = "SELECT last_error_message AS error \
    FROM performance_schema.replication_applier_status_by_worker WHERE last_error_number <> 0";

/// Restarts, with the statement `start`, an applier that stopped at a row that a cascade had already deleted. False if it stopped
/// for another reason.
pub(crate) async fn pass_cascade(server: &RunningMysql, start: &str) -> Result<bool, EngineError> {
    if server.flavour() != Flavour::Mysql {
        return Ok(false);
    }
    let error = text(&server.ask(DOING, ERRORS).await?, "error").unwrap_or_default();
    let Some(table) = table_of_missing_row(&error) else {
        return Ok(false);
    };
    let cascades = format!(
        "SELECT 1 FROM information_schema.referential_constraints WHERE delete_rule = 'CASCADE' \
         AND CAST(CONCAT(constraint_schema, '.', table_name) AS BINARY) = X'{}'",
        hex::encode(table)
    );
    if server.ask(DOING, &cascades).await?.is_empty() {
        return Ok(false);
    }
    tracing::info!(
        table,
        "an applier passes over rows that a cascade has deleted"
    );
    server
        .run(DOING, "SET GLOBAL replica_exec_mode = IDEMPOTENT")
        .await?;
    server.run(DOING, start).await?;
    Ok(true)
}

/// Extracts the table, as `database.name`, from an applier's error about a missing row that it was to delete. None for other
/// errors.
fn table_of_missing_row(error: &str) -> Option<&str> {
    let (_, named) = error.split_once("Could not execute Delete_rows event on table ")?;
    named
        .split_once("; Can't find record")
        .map(|(table, _)| table)
}
