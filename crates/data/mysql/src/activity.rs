//! A server's statistics, and the size of its buffer pool.

use std::collections::BTreeMap;

use quorate_engines::{Activity, EngineError};

use crate::running::RunningMysql;
use crate::{ADMIN_USER, REPLICATION_USER};

const DOING: &str = "read the statistics";
const STATUS: &str =
    "SHOW GLOBAL STATUS WHERE variable_name = 'Connections' OR variable_name LIKE 'Innodb%'";
/// MySQL has these here, and MariaDB in its status.
const INNODB: &str = "SELECT name, CAST(count AS CHAR) FROM information_schema.innodb_metrics WHERE name IN ('lock_deadlocks', 'trx_rseg_history_len')";

pub(crate) async fn read(server: &RunningMysql) -> Result<Activity, EngineError> {
    let users = format!(
        "SELECT COUNT(*), COUNT(info), COUNT(IF(state LIKE 'Waiting for%lock', 1, NULL)) FROM information_schema.processlist
         WHERE user NOT IN ('{ADMIN_USER}', '{REPLICATION_USER}', 'system user', 'event_scheduler')"
    );
    let (connections, active, locked): (f64, f64, f64) =
        mysql_async::from_row(server.ask(DOING, &users).await?.remove(0));
    let rows = [
        server.ask(DOING, STATUS).await?,
        server.ask(DOING, INNODB).await?,
    ]
    .concat();
    let figures: BTreeMap<String, Option<String>> =
        rows.into_iter().map(mysql_async::from_row).collect();
    let figure = |name: &str| figures.get(name)?.as_ref()?.parse::<f64>().ok();
    let sum = |names: &[&str]| names.iter().filter_map(|name| figure(name)).sum::<f64>();
    let reads = sum(&["Innodb_buffer_pool_reads"]);
    Ok(Activity {
        connections,
        active,
        blocked: locked + sum(&["Innodb_row_lock_current_waits"]),
        disk_queue: sum(&[
            "Innodb_data_pending_reads",
            "Innodb_data_pending_writes",
            "Innodb_data_pending_fsyncs",
        ]),
        sessions: sum(&["Connections"]) - server.session().begun() as f64,
        deadlocks: figure("Innodb_deadlocks").or(figure("lock_deadlocks")),
        hits: sum(&["Innodb_buffer_pool_read_requests"]) - reads,
        reads,
        page_bytes: sum(&["Innodb_page_size"]),
        writes: figure("Innodb_pages_written"),
        history_length: figure("Innodb_history_list_length").or(figure("trx_rseg_history_len")),
        ..Activity::default()
    })
}

impl RunningMysql {
    /// Resizes the buffer pool while clients go on. It takes a session of its own, because shrinking can be slow.
    ///
    /// # Errors
    /// [`EngineError::Mysql`], as while the last resize is still under way.
    pub async fn resize_buffer_pool(&self, bytes: u64) -> Result<(), EngineError> {
        self.ask_apart(
            "resize the buffer pool",
            &[&format!("SET GLOBAL innodb_buffer_pool_size = {bytes}")],
        )
        .await
    }
}
