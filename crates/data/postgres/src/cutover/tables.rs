//! Tables and sequences, read on the blue side and checked or set on the green one.

use futures_util::future::try_join_all;
use quorate_engines::{
    BlueSideTable, CutoverSequenceValue, EngineError, SwitchoverChecksumFuture,
    TableComparisonReadMode,
};
use tokio_postgres::error::SqlState;

use super::session::{CutoverSession, DOING, RELATIONS, databases, query_each_database};
use crate::RunningPostgres;
use crate::bootstrap_roles::literal;
use crate::error_conversion::sql_error;
use crate::table_checksums::SESSION;

fn view_kind(is_populated: bool) -> TableComparisonReadMode {
    if is_populated {
        TableComparisonReadMode::MaterializedView
    } else {
        TableComparisonReadMode::UnpopulatedView
    }
}

/// Lists the users' tables. Materialized views come last, in the order of their creation: one may read another. So
/// those without data come after the others.
pub(super) async fn list(server: &RunningPostgres) -> Result<Vec<BlueSideTable>, EngineError> {
    let sql = format!(
        "SELECT c.oid::regclass::text, ARRAY(SELECT quote_ident(attname) FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped ORDER BY attnum),
            coalesce(pg_table_size(c.oid), 0), relkind = 'm', relispopulated
        FROM {RELATIONS} AND relkind IN ('r', 'm') ORDER BY relkind DESC, relispopulated DESC, c.oid"
    );
    let mut tables = Vec::new();
    for database in databases(server).await? {
        let rows = CutoverSession::open(server, &database)
            .await?
            .rows(&sql, &[])
            .await?;
        tables.extend(rows.iter().map(|row| BlueSideTable {
            database: database.clone(),
            name: row.get(0),
            columns: row.get(1),
            bytes: row.get::<_, i64>(2).unsigned_abs(),
            kind: if row.get(3) {
                view_kind(row.get(4))
            } else {
                TableComparisonReadMode::Transactional
            },
        }));
    }
    Ok(tables)
}

/// Blocks writes to a table with a SHARE lock; none if the table is busy. The lock wait ends before an application's deadlock
/// check, and our short `deadlock_timeout` cancels a blocking autovacuum.
pub(super) async fn hold_writes(
    server: &RunningPostgres,
    table: &BlueSideTable,
) -> Result<Option<Box<dyn Send>>, EngineError> {
    let session = CutoverSession::open(server, &table.database).await?;
    let lock = format!(
        "SET lock_timeout = 400; SET deadlock_timeout = 50; SET idle_in_transaction_session_timeout = 2000; BEGIN; LOCK ONLY {} IN SHARE MODE",
        table.name
    );
    match session.0.batch_execute(&lock).await {
        Ok(()) => Ok(Some(Box::new(session))),
        Err(error)
            if [
                Some(&SqlState::LOCK_NOT_AVAILABLE),
                Some(&SqlState::T_R_DEADLOCK_DETECTED),
            ]
            .contains(&error.code()) =>
        {
            Ok(None)
        }
        Err(error) => Err(sql_error(DOING)(error)),
    }
}

pub(super) async fn snapshot(
    server: &RunningPostgres,
    table: &BlueSideTable,
) -> Result<SwitchoverChecksumFuture, EngineError> {
    let session = CutoverSession::open(server, &table.database).await?;
    let name = &table.name;
    let unpopulated = "SELECT FROM pg_class WHERE oid = $1::text::regclass AND NOT relispopulated";
    if table.kind.is_view() && !session.rows(unpopulated, &[name]).await?.is_empty() {
        return Ok(Box::pin(async { Ok(String::from("unpopulated")) }));
    }
    session
        .run(&format!(
            "{SESSION}; SET statement_timeout = 0; SET lock_timeout = 4000"
        ))
        .await?;
    session
        .run(&format!(
            "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SELECT FROM ONLY {name} LIMIT 0"
        ))
        .await?;
    let query = format!(
        "SELECT concat(count(*), ' ', sum(hashtextextended(textin(record_out(ROW({}))) COLLATE \"C\", 0))) FROM ONLY {name}",
        table.columns.join(", ")
    );
    Ok(Box::pin(async move {
        Ok(session.texts(&query).await?.concat())
    }))
}

/// Refreshes a materialized view under the default search path, which its functions may need. That is safe, since the query runs
/// as the view's owner.
pub(super) async fn refresh(
    server: &RunningPostgres,
    view: &BlueSideTable,
) -> Result<(), EngineError> {
    let session = CutoverSession::open(server, &view.database).await?;
    let data = if view.kind == TableComparisonReadMode::UnpopulatedView {
        "NO DATA"
    } else {
        "DATA"
    };
    session.run(&format!("SET statement_timeout = 0; SET search_path = \"$user\", public; REFRESH MATERIALIZED VIEW {} WITH {data}", view.name)).await
}

/// The materialized views that were refreshed since the last call. A refresh makes a new file, or else counts as changed rows. A
/// session's counts arrive when it ends, at the latest.
pub(super) async fn refreshed_views(
    server: &RunningPostgres,
) -> Result<Vec<BlueSideTable>, EngineError> {
    let sql = format!(
        "SELECT c.oid::regclass::text, concat((relfilenode, pg_stat_get_tuples_inserted(c.oid), pg_stat_get_tuples_deleted(c.oid),
            CASE WHEN NOT current_setting('track_counts')::bool THEN random() END)), relispopulated
        FROM {RELATIONS} AND relkind = 'm' ORDER BY relispopulated DESC, c.oid"
    );
    let mut known = server.view_versions.lock().await;
    let mut views = Vec::new();
    for (database, rows) in query_each_database(server, &sql).await? {
        for row in rows {
            let (name, version): (String, String) = (row.get(0), row.get(1));
            if known.insert((database.clone(), name.clone()), version.clone()) != Some(version) {
                views.push(BlueSideTable {
                    database: database.clone(),
                    name,
                    columns: Vec::new(),
                    bytes: 0,
                    kind: view_kind(row.get(2)),
                });
            }
        }
    }
    Ok(views)
}

pub(super) async fn sequences(
    server: &RunningPostgres,
) -> Result<Vec<CutoverSequenceValue>, EngineError> {
    let mut values = Vec::new();
    for database in &databases(server).await? {
        let session = &CutoverSession::open(server, database).await?;
        let read = |name: String| async move {
            let row = session
                .0
                .query_one(&format!("SELECT last_value, is_called FROM {name}"), &[])
                .await
                .map_err(sql_error(DOING))?;
            Ok::<_, EngineError>(CutoverSequenceValue {
                database: database.clone(),
                name,
                value: row.get(0),
                is_called: row.get(1),
            })
        };
        let names = session
            .texts(&format!(
                "SELECT c.oid::regclass::text FROM {RELATIONS} AND relkind = 'S'"
            ))
            .await?;
        values.extend(try_join_all(names.into_iter().map(read)).await?);
    }
    Ok(values)
}

pub(super) async fn set_sequences(
    server: &RunningPostgres,
    sequences: &[CutoverSequenceValue],
) -> Result<(), EngineError> {
    for of_database in sequences.chunk_by(|a, b| a.database == b.database) {
        let session = CutoverSession::open(server, &of_database[0].database).await?;
        // Set the sequences in batches, because each `setval` takes a lock.
        for some in of_database.chunks(500) {
            session
                .run(&String::from_iter(some.iter().map(|it| {
                    format!(
                        "SELECT setval({}, '{}', {});",
                        literal(&it.name),
                        it.value,
                        it.is_called
                    )
                })))
                .await?;
        }
    }
    Ok(())
}
