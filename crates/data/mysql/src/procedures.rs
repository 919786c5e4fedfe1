//! The procedures that RDS has in the schema `mysql`, by which its users do what takes an administrator.
//!
//! Their settings are stored in a table and applied by the node, so they survive restarts and failovers.

use std::collections::BTreeMap;

use quorate_engines::EngineError;

use crate::admin::identifier;
use crate::flavour::Flavour;
use crate::read_only::UNLOGGED;
use crate::replication::{set_delay, stop_point, text};
use crate::running_server::RunningMysql;
use crate::{ADMIN_USER, external_source};

/// The configurable settings: AWS's name, description and maximum value.
const CONFIGURATION: [(&str, &str, u32); 3] = [
    (
        RETENTION,
        "binlog retention hours specifies the duration in hours before binary logs are automatically deleted.",
        168,
    ),
    (
        TARGET_DELAY,
        "target delay specifies replication delay in seconds between current instance and its future read-replica.",
        86_400,
    ),
    (
        SOURCE_DELAY,
        "source delay specifies replication delay in seconds between current instance and its source.",
        86_400,
    ),
];
pub(crate) const RETENTION: &str = "binlog retention hours";
const TARGET_DELAY: &str = "target delay";
/// Each replica has its own value, so changes of this row are never logged.
const SOURCE_DELAY: &str = "source delay";
const TABLE: &str = "mysql.rds_configuration";
/// In a procedure's body, this stands for the condition of [`follows`].
pub(crate) const FOLLOWS: &str = "{follows}";

/// The procedures with their parameters and bodies.
///
/// Even if interrupted, no procedure leaves the binlog disabled in a writer's session, whose later writes would not replicate.
/// `module/procedure_needs.h` lists the statements that need an administrator.
const PROCEDURES: [(&str, &str); 10] = [
    ("rds_kill(IN thread BIGINT)", "KILL CONNECTION thread"),
    ("rds_kill_query(IN thread BIGINT)", "KILL QUERY thread"),
    (
        "rds_show_configuration()",
        "SELECT name, value, description FROM mysql.rds_configuration",
    ),
    (
        "rds_rotate_slow_log()",
        "BEGIN IF {follows} THEN \
           SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'Call this on the source: a read replica gets the change from there'; END IF; \
         DROP TABLE IF EXISTS mysql.slow_log_backup; \
         CREATE TABLE IF NOT EXISTS mysql.slow_log_next LIKE mysql.slow_log; \
         RENAME TABLE mysql.slow_log TO mysql.slow_log_backup, mysql.slow_log_next TO mysql.slow_log; END",
    ),
    (
        "rds_rotate_general_log()",
        "BEGIN IF {follows} THEN \
           SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'Call this on the source: a read replica gets the change from there'; END IF; \
         DROP TABLE IF EXISTS mysql.general_log_backup; \
         CREATE TABLE IF NOT EXISTS mysql.general_log_next LIKE mysql.general_log; \
         RENAME TABLE mysql.general_log TO mysql.general_log_backup, mysql.general_log_next TO mysql.general_log; END",
    ),
    (
        "rds_innodb_buffer_pool_dump_now()",
        "SET GLOBAL innodb_buffer_pool_dump_now = ON",
    ),
    (
        "rds_innodb_buffer_pool_load_now()",
        "SET GLOBAL innodb_buffer_pool_load_now = ON",
    ),
    (
        "rds_innodb_buffer_pool_load_abort()",
        "SET GLOBAL innodb_buffer_pool_load_abort = ON",
    ),
    // On a replica, `rds_set_configuration` writes without binlog. That is safe, because promoting the replica disconnects its
    // clients. The rows of `mysql.rds_configuration` exist on both source and replica, so each server can update them.
    (
        "rds_set_configuration(IN named VARCHAR(100), IN wanted BIGINT)",
        "BEGIN \
         IF NOT EXISTS (SELECT 1 FROM mysql.rds_configuration WHERE name = named) THEN \
           SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'Unknown parameter: CALL mysql.rds_show_configuration lists them'; \
         END IF; \
         IF wanted < 0 OR wanted > (SELECT most FROM mysql.rds_configuration WHERE name = named) THEN \
           SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'The value is not valid for this parameter'; \
         END IF; \
         IF named = 'source delay' AND NOT {follows} THEN \
           SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'Call this on a read replica'; \
         END IF; \
         COMMIT; \
         IF {follows} THEN SET SESSION sql_log_bin = 0; END IF; \
         UPDATE mysql.rds_configuration SET value = wanted \
           WHERE name = named OR (name = 'source delay' AND named = 'target delay' AND NOT @@SESSION.sql_log_bin); \
         COMMIT; \
         IF NOT @@SESSION.sql_log_bin THEN SET SESSION sql_log_bin = 1; END IF; \
         END",
    ),
    (
        "rds_set_source_delay(IN delay_seconds INT)",
        "CALL mysql.rds_set_configuration('source delay', delay_seconds)",
    ),
];

/// Creates the missing procedures, and replaces outdated ones. The server must be writable.
///
/// # Errors
/// [`EngineError::Mysql`], [`EngineError::Timeout`].
pub(crate) async fn make_procedures(server: &RunningMysql) -> Result<(), EngineError> {
    const DOING: &str = "create the procedures";
    // An earlier release took only a read-only server for a replica, and had no delays.
    let known = "SELECT CAST(routine_name AS CHAR), COALESCE(routine_definition LIKE '%rds_limits_follows%', 0) \
        FROM information_schema.routines WHERE routine_schema = 'mysql'";
    let known = server.ask(DOING, known).await?.into_iter();
    let knows_followers: BTreeMap<String, bool> = known.map(mysql_async::from_row).collect();
    let mut missing = external_source::procedures(server.flavour());
    missing.extend(stop_point::procedures(server.flavour()));
    missing.extend(PROCEDURES.map(|(signature, body)| (signature.to_owned(), body.to_owned())));
    if server.flavour() == Flavour::Mariadb {
        let signature = String::from("rds_kill_query_id(IN query_id BIGINT)");
        missing.push((signature, String::from("KILL QUERY ID query_id")));
    }
    missing.retain(|(signature, body)| {
        let known = knows_followers.get(name_of(signature));
        known.is_none_or(|knows_followers| !knows_followers && body.contains(FOLLOWS))
    });
    if missing.is_empty() {
        return Ok(());
    }
    let table = format!(
        "CREATE TABLE IF NOT EXISTS {TABLE} (name VARCHAR(100) NOT NULL PRIMARY KEY, value BIGINT, \
         description VARCHAR(300) NOT NULL, most BIGINT NOT NULL) ENGINE = InnoDB"
    );
    server.run(DOING, &table).await?;
    for (name, description, most) in CONFIGURATION {
        let row =
            format!("INSERT IGNORE INTO {TABLE} VALUES ('{name}', NULL, '{description}', {most})");
        server.run(DOING, &row).await?;
    }
    for sql in external_source::TABLES
        .into_iter()
        .chain(stop_point::TABLES)
    {
        server.run(DOING, sql).await?;
    }
    for (signature, body) in missing {
        let name = name_of(&signature);
        let mut grants = Vec::new();
        if knows_followers.contains_key(name) {
            grants = grants_on(server, name).await?;
            let remove = format!("DROP PROCEDURE IF EXISTS mysql.{name}");
            server.run(DOING, &remove).await?;
        }
        let body = body.replace(FOLLOWS, &follows(server.flavour()));
        let make = format!(
            "CREATE DEFINER = {ADMIN_USER}@localhost PROCEDURE mysql.{signature} SQL SECURITY DEFINER {body}"
        );
        for sql in [make].iter().chain(&grants) {
            server.run(DOING, sql).await?;
        }
    }
    Ok(())
}

/// The statement of a procedure that fails with `why` if a condition holds.
pub(crate) fn refuse(condition: &str, why: &str) -> String {
    format!("IF {condition} THEN SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = '{why}'; END IF;")
}

fn name_of(signature: &str) -> &str {
    signature.split('(').next().unwrap_or_default()
}

/// The SQL condition for a server that follows another, or is frozen. A read replica may be writable, and a server may lack the plugin.
fn follows(flavour: Flavour) -> String {
    let schema = match flavour {
        Flavour::Mariadb => "information_schema",
        Flavour::Mysql => "performance_schema",
    };
    format!(
        "(@@GLOBAL.read_only OR EXISTS (SELECT 1 FROM {schema}.global_variables \
         WHERE variable_name = 'rds_limits_follows' AND variable_value = 'ON'))"
    )
}

/// The statements that let the same accounts call a procedure again, whose grants go when it is dropped.
async fn grants_on(server: &RunningMysql, name: &str) -> Result<Vec<String>, EngineError> {
    let granted = format!(
        "SELECT CAST(User AS CHAR), CAST(Host AS CHAR), FIND_IN_SET('Grant', Proc_priv) > 0 FROM mysql.procs_priv \
         WHERE Db = 'mysql' AND Routine_name = '{name}' AND FIND_IN_SET('Execute', Proc_priv) \
         AND (User, Host) IN (SELECT User, Host FROM mysql.user)"
    );
    let rows = server.ask("read a procedure's grants", &granted).await?;
    let grants = rows.into_iter().map(|row| {
        let (user, host, is_grantable): (String, String, bool) = mysql_async::from_row(row);
        // MariaDB's roles have no host.
        let host = (!host.is_empty()).then(|| format!("@{}", identifier(&host)));
        let option = if is_grantable {
            " WITH GRANT OPTION"
        } else {
            ""
        };
        let account = identifier(&user) + &host.unwrap_or_default();
        format!("GRANT EXECUTE ON PROCEDURE mysql.{name} TO {account}{option}")
    });
    Ok(grants.collect())
}

/// Gives a replica cluster's writer the delay that users have set on it.
///
/// # Errors
/// [`EngineError::Mysql`], [`EngineError::Timeout`].
pub async fn keep_configuration(server: &RunningMysql) -> Result<(), EngineError> {
    set_delay(server, configured(server, SOURCE_DELAY).await?).await
}

/// The seconds that a read replica is to stay behind. A new one, which has none `recorded`, takes its source's `target delay`.
/// A fresh copy of its data gets the recorded delay.
///
/// # Errors
/// [`EngineError::Mysql`], [`EngineError::Timeout`].
pub async fn replica_delay(
    server: &RunningMysql,
    recorded: Option<u64>,
) -> Result<u64, EngineError> {
    let own = value_of(server, SOURCE_DELAY).await?;
    let wanted = match recorded {
        Some(recorded) => own.unwrap_or(recorded),
        None => configured(server, TARGET_DELAY).await?,
    };
    if wanted != own.unwrap_or(0) {
        set_source_delay(server, &wanted.to_string()).await?;
    }
    Ok(wanted)
}

/// Removes the delay of a read replica that is being promoted, which its own replicas would inherit.
///
/// # Errors
/// [`EngineError::Mysql`], [`EngineError::Timeout`].
pub async fn forget_delay(server: &RunningMysql) -> Result<(), EngineError> {
    match value_of(server, SOURCE_DELAY).await? {
        Some(_) => set_source_delay(server, "NULL").await,
        None => Ok(()),
    }
}

async fn set_source_delay(server: &RunningMysql, value: &str) -> Result<(), EngineError> {
    let set = format!("UPDATE {TABLE} SET value = {value} WHERE name = '{SOURCE_DELAY}'");
    server
        .ask_apart("set the delay of a replica", &[UNLOGGED, &set])
        .await
}

/// The value that users have set by `rds_set_configuration`; 0 where they have set nothing.
pub(crate) async fn configured(server: &RunningMysql, name: &str) -> Result<u64, EngineError> {
    Ok(value_of(server, name).await?.unwrap_or(0))
}

async fn value_of(server: &RunningMysql, name: &str) -> Result<Option<u64>, EngineError> {
    let query = format!("SELECT CAST(value AS CHAR) AS value FROM {TABLE} WHERE name = '{name}'");
    let rows = match server.ask("read the users' configuration", &query).await {
        // The settings table is missing on a replica that an earlier release created, or if a user dropped it.
        Err(error) if error.mysql_code() == Some(super::semi_sync::NO_SUCH_TABLE) => {
            return Ok(None);
        }
        rows => rows?,
    };
    Ok(text(&rows, "value").and_then(|value| value.parse().ok()))
}
