//! Finds the tables whose files the server cannot open: missing ones, and those with a damaged definition or header.

use std::path::PathBuf;
use std::time::Duration;

use quorate_engines::EngineError;
use quorate_integrity::{BAD_PAGES_MAX, BadPage, PageFault};

use crate::admin::identifier;
use crate::checksums::{SESSION, column};
use crate::running::RunningMysql;

const DOING: &str = "open the tables";
const SLOW_MAX: Duration = Duration::from_secs(600);
/// With only these columns, the server opens no table for the list.
const TABLES: &str = "SELECT table_schema, table_name FROM information_schema.tables \
    WHERE table_schema NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema')";
const VIEWS: &str = "SELECT table_schema, table_name FROM information_schema.views";
/// The server's errors for a file that is not found, a bad definition, a missing tablespace, a corrupt table, and a table that is
/// missing in its storage engine. A tablespace that a user has discarded has another.
const DAMAGE: [u16; 5] = [1017, 1033, 1812, 1877, 1932];

impl RunningMysql {
    /// Opens each table of the users, or those of them that are named as `DATABASE.TABLE`. A locked one is passed over.
    ///
    /// # Errors
    /// [`EngineError::Mysql`], [`EngineError::Timeout`].
    pub async fn unopenable_tables(
        &self,
        only: Option<&[PathBuf]>,
    ) -> Result<Vec<BadPage>, EngineError> {
        let session = self.session();
        session.ask(DOING, SESSION).await?;
        let mut bad = Vec::new();
        // A view may call anything.
        let query = format!("{TABLES} AND (table_schema, table_name) NOT IN ({VIEWS})");
        for row in session.ask_within(SLOW_MAX, DOING, &query).await? {
            let (database, table) = (column(&row, 0), column(&row, 1));
            let file = PathBuf::from(format!("{database}.{table}"));
            if only.is_some_and(|only| !only.contains(&file)) || bad.len() == BAD_PAGES_MAX {
                continue;
            }
            let read = format!(
                "SELECT 1 FROM {}.{} LIMIT 1",
                identifier(&database),
                identifier(&table)
            );
            match session.ask_within(SLOW_MAX, DOING, &read).await {
                Err(error) if error.mysql_code().is_none() => return Err(error),
                Err(error) if is_damage(&error) => bad.push(BadPage {
                    file,
                    page: 0,
                    fault: PageFault::Unopenable,
                }),
                _ => {}
            }
        }
        Ok(bad)
    }
}

fn is_damage(error: &EngineError) -> bool {
    // MariaDB passes on InnoDB's own number for a missing tablespace.
    const OF_STORAGE_ENGINE: u16 = 1030;
    error.mysql_code().is_some_and(|code| {
        DAMAGE.contains(&code) || (code == OF_STORAGE_ENGINE && error.to_string().contains(" 194 "))
    })
}
