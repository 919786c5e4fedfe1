//! Kills the sessions on an Aurora MySQL reader whose locks block replicated DDL, as Aurora does.
//!
//! Sessions whose locks block only replicated row changes are spared: `mysqldump` takes such locks, and works on Aurora's readers.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use quorate_engines::EngineError;

use crate::parameter_names::is_on;
use crate::running::{RunningMysql, of_clients};

const DOING: &str = "end the sessions that block DDL";
/// How long a session may block the replication applier before it is killed, so that short statements can finish.
const GRACE: Duration = Duration::from_millis(400);

/// Performance Schema buffers that we do not use, and that take most of its memory. It is enabled only to find the holders of
/// metadata locks.
const UNUSED_SIZES: [&str; 14] = [
    "accounts_size",
    "digests_size",
    "error_size",
    "events_stages_history_long_size",
    "events_statements_history_long_size",
    "events_statements_history_size",
    "events_transactions_history_long_size",
    "events_waits_history_long_size",
    "hosts_size",
    "max_digest_length",
    "max_sql_text_length",
    "max_table_handles",
    "max_table_instances",
    "users_size",
];

const BLOCKERS: &str = "SELECT holder.processlist_id FROM performance_schema.metadata_locks wanted
    JOIN performance_schema.threads applier ON applier.thread_id = wanted.owner_thread_id
    JOIN performance_schema.metadata_locks held ON held.object_type = wanted.object_type
        AND held.object_schema = wanted.object_schema AND held.object_name <=> wanted.object_name
    JOIN performance_schema.threads holder ON holder.thread_id = held.owner_thread_id
    WHERE wanted.lock_status = 'PENDING' AND wanted.lock_type = 'EXCLUSIVE' AND held.lock_status = 'GRANTED'
        AND applier.name <> holder.name";

/// The settings that a reader with these parameters needs to find the sessions that block its applier.
pub(crate) fn settings(
    parameters: &BTreeMap<String, String>,
) -> impl Iterator<Item = (String, String)> {
    let is_requested = parameters
        .get("performance_schema")
        .is_some_and(|value| is_on(value));
    let unused = UNUSED_SIZES
        .iter()
        .filter(move |_| !is_requested)
        .map(|name| {
            (
                format!("loose_performance_schema_{name}"),
                String::from("0"),
            )
        });
    let needed = [
        ("performance_schema", "ON"),
        (
            "performance_schema_instrument",
            "wait/lock/metadata/sql/mdl=ON",
        ),
    ];
    unused.chain(needed.map(|(name, value)| (name.to_owned(), value.to_owned())))
}

/// The sessions that blocked the replication applier at the last poll, and since when.
#[derive(Debug, Default)]
pub struct Blockers(BTreeMap<u64, Instant>);

impl Blockers {
    /// On a lagging reader, kills the sessions that have blocked the applier beyond the grace period.
    ///
    /// # Errors
    /// [`EngineError::Mysql`], [`EngineError::Timeout`].
    pub async fn end_overdue(&mut self, server: &RunningMysql) -> Result<(), EngineError> {
        let rows = server.ask(DOING, BLOCKERS).await?;
        let ids = rows
            .iter()
            .filter_map(|row| row.get::<Option<u64>, _>(0).flatten());
        let now: BTreeMap<_, _> = ids
            .map(|id| (id, self.0.get(&id).copied().unwrap_or_else(Instant::now)))
            .collect();
        for (id, since) in &now {
            if since.elapsed() >= GRACE {
                tracing::info!(id, "a session on a reader blocks DDL, and is ended");
                server
                    .end_connections(DOING, &format!("id = {id} AND {}", of_clients()))
                    .await?;
            }
        }
        self.0 = now;
        Ok(())
    }
}
