//! Kills the sessions on an Aurora MySQL reader whose locks block replicated DDL, as Aurora does, or replicated rows.
//!
//! Locks on whole tables are spared: `mysqldump` takes those, and works on Aurora's readers.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use quorate_engines::EngineError;

use crate::flavour::Flavour;
use crate::parameter_translation::is_on;
use crate::running_server::{RunningMysql, of_clients};

const DOING: &str = "end the sessions that block replication";
/// How long a session may block the replication applier before it is killed, so that short statements can finish.
const GRACE: Duration = Duration::from_millis(400);
/// The same for locks on rows. Aurora's readers have none, so a report that takes some gets longer.
const ROW_GRACE: Duration = Duration::from_secs(10);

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

const BLOCKERS: &str = "SELECT holder.processlist_id, 0 FROM performance_schema.metadata_locks wanted
    JOIN performance_schema.threads applier ON applier.thread_id = wanted.owner_thread_id
    JOIN performance_schema.metadata_locks held ON held.object_type = wanted.object_type
        AND held.object_schema = wanted.object_schema AND held.object_name <=> wanted.object_name
    JOIN performance_schema.threads holder ON holder.thread_id = held.owner_thread_id
    WHERE wanted.lock_status = 'PENDING' AND wanted.lock_type = 'EXCLUSIVE' AND held.lock_status = 'GRANTED'
        AND applier.name <> holder.name";

/// The sessions, with their transactions, whose locks on rows another waits for.
const ROW_BLOCKERS_OF_MARIADB: &str = "SELECT trx_mysql_thread_id, UNIX_TIMESTAMP(trx_started)
    FROM information_schema.innodb_lock_waits JOIN information_schema.innodb_trx ON trx_id = blocking_trx_id";
const ROW_BLOCKERS_OF_MYSQL: &str = "SELECT processlist_id, blocking_engine_transaction_id
    FROM performance_schema.data_lock_waits JOIN performance_schema.threads ON thread_id = blocking_thread_id";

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

/// The sessions that blocked the replication applier at the last poll, with their transactions and grace periods, and since when.
#[derive(Debug, Default)]
pub struct ApplierBlockers(BTreeMap<(u64, u64, Duration), Instant>);

impl ApplierBlockers {
    /// Kills the sessions that have blocked the applier beyond their grace period. Call it at each poll: a session that blocks
    /// again later begins a new one.
    ///
    /// # Errors
    /// [`EngineError::Mysql`], [`EngineError::Timeout`].
    pub async fn end_overdue(
        &mut self,
        server: &RunningMysql,
        lags: bool,
    ) -> Result<(), EngineError> {
        let before = std::mem::take(&mut self.0);
        if !lags {
            return Ok(());
        }
        let of_rows = match server.flavour() {
            Flavour::Mariadb => ROW_BLOCKERS_OF_MARIADB,
            Flavour::Mysql => ROW_BLOCKERS_OF_MYSQL,
        };
        for (query, grace) in [(BLOCKERS, GRACE), (of_rows, ROW_GRACE)] {
            for row in server.ask(DOING, query).await? {
                let number = |at| row.get::<Option<u64>, _>(at).flatten();
                let Some(key) = number(0).map(|id| (id, number(1).unwrap_or(0), grace)) else {
                    continue;
                };
                self.0
                    .insert(key, before.get(&key).copied().unwrap_or_else(Instant::now));
            }
        }
        for ((id, _, grace), since) in &self.0 {
            if since.elapsed() >= *grace {
                tracing::info!(id, "a session on a reader blocks replication, and is ended");
                server
                    .end_connections(DOING, &format!("id = {id} AND {}", of_clients()))
                    .await?;
            }
        }
        Ok(())
    }
}
