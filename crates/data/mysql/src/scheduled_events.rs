//! Scheduled events on servers that change roles.
//!
//! A replica marks every scheduled event as disabled on replicas, which hides whether a user had disabled it. So the primary
//! lists the disabled events in a replicated table, and a promoted replica enables all others.

use quorate_engines::EngineError;

use crate::admin::{identifier, literal};
use crate::event_scheduler_tracking::ScheduledEventStatuses;
use crate::flavour::Flavour;
use crate::running_server::RunningMysql;

const LIST: &str = "mysql.rds_disabled_events";

/// The SQL source that lists all scheduled events, with MariaDB's column names.
fn events(flavour: Flavour) -> &'static str {
    match flavour {
        Flavour::Mariadb => "mysql.event",
        Flavour::Mysql => {
            "(SELECT event_schema AS db, event_name AS name, definer, sql_mode, character_set_client, collation_connection, \
             IF(status LIKE '%SIDE_DISABLED', 'SLAVESIDE_DISABLED', status) AS status \
             FROM information_schema.events) AS event"
        }
    }
}

/// Reconciles the list of disabled events with their actual status. Writes nothing if they match.
///
/// # Errors
/// [`EngineError::Mysql`], [`EngineError::Timeout`].
pub async fn note_disabled_events(server: &RunningMysql) -> Result<(), EngineError> {
    const DOING: &str = "record which events are disabled";
    let events = events(server.flavour());
    let disabled = format!("SELECT db, name FROM {events} WHERE status <> 'ENABLED'");
    let any = format!("SELECT 1 FROM ({disabled} LIMIT 1) AS any_event");
    let is_there = has_list(server).await?;
    if !is_there && server.ask(DOING, &any).await?.is_empty() {
        return Ok(());
    }
    if !is_there {
        let make = format!(
            "CREATE TABLE IF NOT EXISTS {LIST} (db CHAR(64) NOT NULL, name CHAR(64) NOT NULL, PRIMARY KEY (db, name)) \
             ENGINE = InnoDB DEFAULT CHARSET = utf8mb3 COLLATE = utf8mb3_bin"
        );
        server.run(DOING, &make).await?;
    }
    let gone = format!("FROM {LIST} WHERE (db, name) NOT IN ({disabled})");
    if !server
        .ask(DOING, &format!("SELECT 1 {gone} LIMIT 1"))
        .await?
        .is_empty()
    {
        server.run(DOING, &format!("DELETE {gone}")).await?;
    }
    let new = format!("{disabled} AND (db, name) NOT IN (SELECT db, name FROM {LIST})");
    if !server.ask(DOING, &new).await?.is_empty() {
        let add = format!("INSERT INTO {LIST} {new}");
        server.run(DOING, &add).await?;
    }
    Ok(())
}

/// Gives a former replica's scheduled events the status that they had on its source. The statuses from the binlog (`orders`) take
/// precedence over the table of disabled events.
///
/// # Errors
/// [`EngineError::Mysql`], [`EngineError::Timeout`], [`EngineError::Parameter`].
pub(crate) async fn restore_event_status(
    server: &RunningMysql,
    orders: &ScheduledEventStatuses,
) -> Result<(), EngineError> {
    const DOING: &str = "re-enable the events";
    let status = if has_list(server).await? {
        format!("IF((db, name) IN (SELECT db, name FROM {LIST}), 'DISABLE', 'ENABLE')")
    } else {
        String::from("'ENABLE'")
    };
    let asleep = format!(
        "SELECT CAST(db AS CHAR), CAST(name AS CHAR), CAST(definer AS CHAR), CAST(sql_mode AS CHAR), \
         CAST(character_set_client AS CHAR), CAST(collation_connection AS CHAR), {status} FROM {} \
         WHERE status = 'SLAVESIDE_DISABLED'",
        events(server.flavour())
    );
    for row in server.ask(DOING, &asleep).await? {
        let (db, name, definer, mode, client, collation, status): (
            String,
            String,
            String,
            String,
            String,
            String,
            String,
        ) = mysql_async::from_row(row);
        let ordered = orders.is_enabled(&db, &name);
        let status = ordered.map_or(
            &*status,
            |is_enabled| if is_enabled { "ENABLE" } else { "DISABLE" },
        );
        let (user, host) = definer.rsplit_once('@').unwrap_or((&definer, "%"));
        let user = literal(user)?;
        let host = literal(host)?;
        let db = identifier(&db);
        let name = identifier(&name);
        // Without this, ALTER would make the current user the event's definer, and give it this session's settings.
        let wake = format!("ALTER DEFINER = {user}@{host} EVENT {db}.{name} {status}");
        let mode = literal(&mode)?;
        let collation = literal(&collation)?;
        let mut settings = format!("SET sql_mode = {mode}, collation_connection = {collation}");
        // Restore the event's client character set only for an ASCII statement. Any other must be parsed as UTF-8.
        if wake.is_ascii() {
            settings += &format!(", character_set_client = {}", literal(&client)?);
        }
        server.ask_apart(DOING, &[&settings, &wake]).await?;
    }
    Ok(())
}

async fn has_list(server: &RunningMysql) -> Result<bool, EngineError> {
    let there = "SELECT 1 FROM information_schema.tables WHERE table_schema = 'mysql' \
                 AND table_name = 'rds_disabled_events'";
    let found = server.ask("look for the disabled events", there).await?;
    Ok(!found.is_empty())
}
