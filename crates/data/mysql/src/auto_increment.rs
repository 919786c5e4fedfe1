//! Carries tables' `AUTO_INCREMENT` counters through a switchover.
//!
//! Replicated rows advance them, but inserts that failed or were rolled back do so only where they ran.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_engines::{CutoverSequenceValue, EngineError};

use crate::admin::identifier;
use crate::cutover::OF_USERS;
use crate::table_checksums::{SESSION, column};
use crate::{Flavour, RunningMysql};

const DOING: &str = "carry over the tables' counters";
const WAIT_MAX: Duration = Duration::from_secs(2);

/// Gives up after a short time, as clients wait. A counter that stays behind repeats only numbers that no committed row has had.
pub(crate) async fn in_time<T: Default>(
    work: impl Future<Output = Result<T, EngineError>>,
) -> Result<T, EngineError> {
    let ended = tokio::time::timeout(WAIT_MAX, work).await;
    ended.unwrap_or_else(|_| {
        tracing::warn!("there is no time to carry over all tables' counters");
        Ok(T::default())
    })
}

/// Each value has the bits of an unsigned number.
pub(crate) async fn list(server: &RunningMysql) -> Result<Vec<CutoverSequenceValue>, EngineError> {
    let session = server.session();
    if server.flavour() == Flavour::Mysql {
        let uncached = "SET SESSION information_schema_stats_expiry = 0";
        session.ask(DOING, uncached).await?;
    }
    let query = format!(
        "SELECT table_schema, table_name, auto_increment FROM information_schema.tables WHERE auto_increment > 1 AND {OF_USERS}"
    );
    let rows = session.ask(DOING, &query).await?;
    let counter = |row| {
        Some(CutoverSequenceValue {
            database: column(row, 0),
            name: column(row, 1),
            value: column(row, 2).parse::<u64>().ok()?.cast_signed(),
            is_called: false,
        })
    };
    Ok(rows.iter().filter_map(counter).collect())
}

/// Raises the server's counters that are behind these.
pub(crate) async fn raise(
    server: &RunningMysql,
    wanted: &[CutoverSequenceValue],
) -> Result<(), EngineError> {
    if wanted.is_empty() {
        return Ok(());
    }
    let own = list(server).await?;
    let own = BTreeMap::from_iter(own.iter().map(|it| ((&it.database, &it.name), it.value)));
    let session = server.session();
    session.ask(DOING, SESSION).await?;
    for counter in wanted {
        let next = counter.value.cast_unsigned();
        let present = own.get(&(&counter.database, &counter.name));
        if present.is_some_and(|it| it.cast_unsigned() >= next) {
            continue;
        }
        let [database, table] = [&counter.database, &counter.name].map(|it| identifier(it));
        let alter =
            format!("ALTER TABLE {database}.{table} AUTO_INCREMENT = {next}, ALGORITHM = INPLACE");
        match session.ask(DOING, &alter).await {
            // Outside InnoDB the table would have to be copied.
            Err(error) if error.mysql_code().is_some() => {
                tracing::warn!(%error, "a table keeps its counter");
            }
            other => _ = other?,
        }
    }
    Ok(())
}
