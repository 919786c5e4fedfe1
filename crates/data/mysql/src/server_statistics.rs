//! A server's statistics, and the size of its buffer pool.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use nix::fcntl::OFlag;
use quorate_engines::{DiskIoCounters, EngineError, ServerActivityStats};

use crate::running_server::RunningMysql;
use crate::semi_sync::USER_PREFIX;
use crate::{ADMIN_USER, REPLICATION_USER};

const DOING: &str = "read the statistics";
const STATUS: &str = "SHOW GLOBAL STATUS WHERE variable_name IN ('Connections', 'Bytes_received', 'Bytes_sent') OR variable_name LIKE 'Innodb%'";
/// Queries the deadlock count and the undo history length. MySQL has them in `innodb_metrics`, and MariaDB in its status
/// variables.
const INNODB: &str = "SELECT name, CAST(count AS CHAR) FROM information_schema.innodb_metrics WHERE name IN ('lock_deadlocks', 'trx_rseg_history_len')";

pub(crate) async fn read(server: &RunningMysql) -> Result<ServerActivityStats, EngineError> {
    let users = format!(
        "SELECT COUNT(*), COUNT(info), COUNT(IF(state LIKE 'Waiting for%lock', 1, NULL)) FROM information_schema.processlist
         WHERE user NOT IN ('{ADMIN_USER}', '{REPLICATION_USER}', 'system user', 'unauthenticated user', 'event_scheduler') AND user NOT LIKE '{USER_PREFIX}%'"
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
    let file = server.paths().io_totals();
    let [read_time, write_time] = quorate_engines::blocking(move || io_totals(&file))
        .await
        .map_err(EngineError::io(DOING))?;
    Ok(ServerActivityStats {
        read_time,
        write_time,
        received_bytes: figure("Bytes_received"),
        sent_bytes: figure("Bytes_sent"),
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
        ..ServerActivityStats::default()
    })
}

/// Reads the server's disk read and write totals from the file that our plugin maintains. A server without that plugin has none.
fn io_totals(file: &Path) -> io::Result<[Option<DiskIoCounters>; 2]> {
    // The engine's account owns the folder, so do not follow a symlink or block on a FIFO.
    let flags = OFlag::O_NOFOLLOW | OFlag::O_NONBLOCK;
    let mut bytes = [[[0; 8]; 2]; 2];
    match File::options()
        .read(true)
        .custom_flags(flags.bits())
        .open(file)
        .and_then(|mut file| file.read_exact(bytes.as_flattened_mut().as_flattened_mut()))
    {
        Err(error)
            if matches!(
                error.kind(),
                io::ErrorKind::NotFound | io::ErrorKind::UnexpectedEof
            ) =>
        {
            Ok([None; 2])
        }
        read => read.map(|()| {
            bytes.map(|[count, ns]| {
                Some(DiskIoCounters {
                    operations: u64::from_ne_bytes(count) as f64,
                    seconds: u64::from_ne_bytes(ns) as f64 / 1e9,
                })
            })
        }),
    }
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
