//! Finds the tables whose files the server cannot open: missing ones, and those with a damaged definition or header.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use quorate_engines::EngineError;
use quorate_integrity::{BAD_PAGES_MAX, FirstBadPage, PageDamageKind};

use crate::admin::identifier;
use crate::flavour::Flavour;
use crate::running_server::RunningMysql;
use crate::table_checksums::{SESSION, column};

const DOING: &str = "open the tables";
const SLOW_MAX: Duration = Duration::from_secs(600);
/// With only these columns, the server opens no table for the list.
const TABLES: &str = "SELECT table_schema, table_name FROM information_schema.tables \
    WHERE table_schema NOT IN ('sys', 'information_schema', 'performance_schema')";
const INNODB_TABLES: &str = "SELECT name FROM information_schema.innodb_sys_tables";
/// A statement changes InnoDB's table and its definition one after the other.
const RENAME_WAIT: Duration = Duration::from_secs(3);
const VIEWS: &str = "SELECT table_schema, table_name FROM information_schema.views";
/// The server's errors for a file that is not found, a bad definition, a missing tablespace, a corrupt table, and a table that is
/// missing in its storage engine. A tablespace that a user has discarded has another.
const DAMAGE: [u16; 5] = [1017, 1033, 1812, 1877, 1932];

impl RunningMysql {
    /// Opens each table, also those of the server itself, or those of them that are named as `DATABASE.TABLE`. A locked one is passed over.
    ///
    /// # Errors
    /// [`EngineError::Mysql`], [`EngineError::Timeout`].
    pub async fn unopenable_tables(
        &self,
        only: Option<&[PathBuf]>,
    ) -> Result<Vec<FirstBadPage>, EngineError> {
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
                Err(error) if is_damage(&error) => bad.push(FirstBadPage {
                    file,
                    page: 0,
                    fault: PageDamageKind::Unopenable,
                }),
                _ => {}
            }
        }
        if self.flavour() == Flavour::Mariadb {
            bad.extend(self.lost_definitions(only).await?);
        }
        Ok(bad)
    }

    /// The missing definitions of tables that InnoDB has, and of the server's own. MariaDB lists its tables by these files, and so
    /// forgets such a table.
    async fn lost_definitions(
        &self,
        only: Option<&[PathBuf]>,
    ) -> Result<Vec<FirstBadPage>, EngineError> {
        let missing = async || {
            let rows = self
                .session()
                .ask_within(SLOW_MAX, DOING, INNODB_TABLES)
                .await?;
            let files = rows.iter().filter_map(|row| definition_of(&column(row, 0)));
            let files = files.chain(system_definitions(&self.paths().data())?);
            let files = files.filter(|file| only.is_none_or(|only| only.contains(file)));
            Ok::<_, EngineError>(BTreeSet::from_iter(
                files.filter(|file| !self.paths().data().join(file).exists()),
            ))
        };
        let mut lost = missing().await?;
        if !lost.is_empty() {
            tokio::time::sleep(RENAME_WAIT).await;
            lost = &lost & &missing().await?;
        }
        let bad = |file| FirstBadPage {
            file,
            page: 0,
            fault: PageDamageKind::Lost,
        };
        Ok(lost.into_iter().take(BAD_PAGES_MAX).map(bad).collect())
    }
}

/// The files that define MariaDB's own Aria tables.
fn system_definitions(data: &Path) -> Result<Vec<PathBuf>, EngineError> {
    let list = || -> io::Result<Vec<PathBuf>> {
        let entries = fs::read_dir(data.join("mysql"))?;
        entries
            .map(|it| Ok(Path::new("mysql").join(it?.file_name())))
            .collect()
    };
    let files = list().map_err(EngineError::io(DOING))?;
    let indexes = files
        .iter()
        .filter(|it| it.extension().is_some_and(|it| it == "MAI"));
    Ok(indexes.map(|it| it.with_extension("frm")).collect())
}

/// The file that defines one of InnoDB's tables; none for its own tables, and for those of a statement that is under way.
fn definition_of(name: &str) -> Option<PathBuf> {
    let (database, table) = name.split_once('/')?;
    // The name of a partition goes on after a `#`, which users' names have encoded.
    let table = table
        .split('#')
        .next()
        .filter(|it| !it.is_empty() && !it.starts_with("FTS_"))?;
    Some(PathBuf::from(format!("{database}/{table}.frm")))
}

pub(crate) fn is_damage(error: &EngineError) -> bool {
    // MariaDB passes on InnoDB's own number for a missing tablespace.
    const OF_STORAGE_ENGINE: u16 = 1030;
    error.mysql_code().is_some_and(|code| {
        DAMAGE.contains(&code) || (code == OF_STORAGE_ENGINE && error.to_string().contains(" 194 "))
    })
}
