//! Events, the statements that a server runs by its own clock, on servers that change places.
//!
//! A follower holds every event as one that it must not run, those that are disabled too. So whoever takes writes keeps a list of
//! the disabled ones, which followers get as any table, and a follower that comes to lead wakes all others.

use super::admin::{identifier, literal};
use super::flavour::Flavour;
use super::running::RunningMysql;
use crate::error::EngineError;

const LIST: &str = "mysql.rds_disabled_events";

/// The table of all events, in MariaDB's words.
fn events(flavour: Flavour) -> &'static str {
    match flavour {
        Flavour::Mariadb => "mysql.event",
        Flavour::Mysql => {
            "(SELECT event_schema AS db, event_name AS name, definer, sql_mode, \
             IF(status LIKE '%SIDE_DISABLED', 'SLAVESIDE_DISABLED', status) AS status \
             FROM information_schema.events) AS event"
        }
    }
}

/// Has the list of disabled events say what is so. Writes nothing as long as it does.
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

/// Gives the events of a server that followed another one the status that they had there.
///
/// # Errors
/// [`EngineError::Mysql`], [`EngineError::Timeout`], [`EngineError::Parameter`].
pub(super) async fn wake_events(server: &RunningMysql) -> Result<(), EngineError> {
    const DOING: &str = "re-enable the events";
    let status = if has_list(server).await? {
        format!("IF((db, name) IN (SELECT db, name FROM {LIST}), 'DISABLE', 'ENABLE')")
    } else {
        String::from("'ENABLE'")
    };
    let asleep = format!(
        "SELECT CAST(db AS CHAR), CAST(name AS CHAR), CAST(definer AS CHAR), CAST(sql_mode AS CHAR), {status} FROM {} \
         WHERE status = 'SLAVESIDE_DISABLED'",
        events(server.flavour())
    );
    for row in server.ask(DOING, &asleep).await? {
        let (db, name, definer, mode, status): (String, String, String, String, String) =
            mysql_async::from_row(row);
        let (user, host) = definer.rsplit_once('@').unwrap_or((&definer, "%"));
        // Whoever alters an event becomes its definer otherwise, and gives it the present mode.
        let (mode, user, host) = (literal(&mode)?, literal(user)?, literal(host)?);
        let (db, name) = (identifier(&db), identifier(&name));
        let wake = format!("ALTER DEFINER = {user}@{host} EVENT {db}.{name} {status}");
        match server.flavour() {
            Flavour::Mariadb => {
                let wake = format!("SET STATEMENT sql_mode = {mode} FOR {wake}");
                server.run(DOING, &wake).await?;
            }
            Flavour::Mysql => {
                server
                    .run(DOING, &format!("SET SESSION sql_mode = {mode}"))
                    .await?;
                let woken = server.run(DOING, &wake).await;
                server.run(DOING, "SET SESSION sql_mode = DEFAULT").await?;
                woken?;
            }
        }
    }
    Ok(())
}

async fn has_list(server: &RunningMysql) -> Result<bool, EngineError> {
    let there = "SELECT 1 FROM information_schema.tables WHERE table_schema = 'mysql' \
                 AND table_name = 'rds_disabled_events'";
    let found = server.ask("look for the disabled events", there).await?;
    Ok(!found.is_empty())
}
