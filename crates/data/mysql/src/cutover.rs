//! MySQL's and MariaDB's part in blue/green deployments. The green side follows the blue one as an external source (`external`).

use std::time::Duration;

use async_trait::async_trait;
use quorate_engines::{
    BlueGreenReplicationSettings, BlueSideTable, CutoverLogPosition, CutoverOperations,
    CutoverSequenceValue, EngineError, SwitchoverChecksumFuture, TableComparisonReadMode,
};

use crate::admin::{identifier, literal};
use crate::auto_increment;
use crate::binlog_archiving::logged_by;
use crate::external_source::{APPLIER_USER, PROGRESS, SOURCE};
use crate::gtid_domains::{of_primaries, transactions_until};
use crate::gtid_set::GtidSet;
use crate::read_only::{LOCK_WAIT_TIMEOUT, WAIT};
use crate::running_server::of_clients;
use crate::table_checksums::{KEEP_ROWS, SESSION, column, first};
use crate::{Flavour, REPLICATION_USER, RunningMysql, keep_external_source};

const DOING: &str = "replicate between blue and green";
/// Timeout for queries that scan or list tables. It equals the longest allowed switchover.
const SCAN_MAX: Duration = Duration::from_secs(3_600);
pub(crate) const OF_USERS: &str =
    "table_schema NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema')";

const SLOW_STATEMENT: &str = "SELECT 1 FROM information_schema.processlist \
    WHERE command IN ('Query', 'Execute') AND time > 1 AND state <> 'User lock' LIMIT 1";

impl RunningMysql {
    async fn value(&self, sql: &str) -> Result<String, EngineError> {
        Ok(first(&self.ask(DOING, sql).await?))
    }

    async fn follows_blue(&self) -> Result<bool, EngineError> {
        Ok(self.value(&format!("SELECT user FROM {SOURCE}")).await? == REPLICATION_USER)
    }
}

#[async_trait]
impl CutoverOperations for RunningMysql {
    async fn position(&self) -> Result<CutoverLogPosition, EngineError> {
        let logged = CutoverLogPosition(
            first(&self.ask_log(DOING, logged_by(self.flavour())).await?).replace('\n', ""),
        );
        if self.flavour() == Flavour::Mysql {
            return Ok(logged);
        }
        // A new MariaDB copy starts with an empty binlog, so use its applied position if that is further.
        let applied = CutoverLogPosition(self.applied_gtids().await?);
        Ok(if self.excess(&applied, &logged)?.is_some() {
            applied
        } else {
            logged
        })
    }

    async fn prepare_demotion(&self) -> Result<(), EngineError> {
        // Nothing to prepare: MySQL and MariaDB are demoted without a restart.
        Ok(())
    }

    fn excess(
        &self,
        position: &CutoverLogPosition,
        other: &CutoverLogPosition,
    ) -> Result<Option<String>, EngineError> {
        let [own, other] = [position, other].map(|it| match self.flavour() {
            Flavour::Mariadb => transactions_until(&of_primaries(&it.0)),
            Flavour::Mysql => GtidSet::parse(&it.0),
        });
        Ok((!other.covers(&own)).then(|| format!("{} transactions", own.count_beyond(&other))))
    }

    async fn obstacles(&self, _master_user: &str) -> Result<Vec<String>, EngineError> {
        let sql = format!(
            "SELECT CONCAT('The table ', table_schema, '.', table_name, ' is a MEMORY table, whose rows are not copied.') FROM information_schema.tables WHERE engine = 'MEMORY' AND {OF_USERS}
            UNION ALL SELECT 'It follows an external source: CALL mysql.rds_reset_external_source.' FROM {SOURCE}"
        );
        Ok(self
            .session()
            .ask_within(SCAN_MAX, DOING, &sql)
            .await?
            .iter()
            .map(|row| column(row, 0))
            .collect())
    }

    async fn publish(&self, _master_user: &str) -> Result<(), EngineError> {
        // A blue/green deployment on MySQL or MariaDB needs no publication: the binlog already has all changes.
        Ok(())
    }

    async fn barrier(&self) -> Result<CutoverLogPosition, EngineError> {
        self.position().await
    }

    async fn fork(&self) -> Result<CutoverLogPosition, EngineError> {
        // On MySQL this GTID set also has the server's own transactions, under a UUID that the source ignores.
        self.applied_gtids().await.map(CutoverLogPosition)
    }

    async fn subscribe(
        &self,
        wanted: &BlueGreenReplicationSettings<'_>,
    ) -> Result<Option<String>, EngineError> {
        let host = wanted.source.ip();
        let port = wanted.source.port();
        if self
            .value(&format!(
                "SELECT 1 FROM {SOURCE} WHERE host = '{host}' AND port = {port}"
            ))
            .await?
            .is_empty()
        {
            let start = if self.follows_blue().await? {
                String::new()
            } else {
                format!(
                    ", file = NULL, position = NULL, by_gtid = 1, skip_one = 0, in_doubt = NULL, gtids = {}",
                    literal(&wanted.fork.0)?
                )
            };
            self.ask_apart(DOING, &[
                "START TRANSACTION",
                &format!("REPLACE INTO {SOURCE} VALUES (1, '{host}', {port}, '{REPLICATION_USER}', '', 1, 0)"),
                &format!("UPDATE {PROGRESS} SET turn = turn + 1, state = 'starting', owner = NULL, errno = 0, error = NULL{start}"),
                "COMMIT",
            ]).await?;
            // Abort the current replication task, which may be waiting for a source that is gone.
            self.applying().lock().await.take();
        }
        keep_external_source(self, wanted.owner).await?;
        let trouble = self.value(&format!("SELECT CONCAT_WS(' ', CONCAT('Replication is ', state, IF(state = 'stopped', ': create the deployment again.', '.')), error) FROM {PROGRESS} WHERE state <> 'running'")).await?;
        Ok(Some(trouble).filter(|it| !it.is_empty()))
    }

    async fn has_applied(&self, barrier: &CutoverLogPosition) -> Result<bool, EngineError> {
        Ok(self
            .excess(
                barrier,
                &CutoverLogPosition(self.value(&format!("SELECT gtids FROM {PROGRESS}")).await?),
            )?
            .is_none())
    }

    async fn unlink(&self) -> Result<(), EngineError> {
        if !self.follows_blue().await? {
            return Ok(());
        }
        // An applier that started meanwhile would create its account again.
        let mut applying = self.applying().lock().await;
        applying.take();
        self.ask_apart(DOING, &[
            // Logged, as the standby, the replicas and the snapshots that were made meanwhile have the account too.
            &format!("DROP USER IF EXISTS {APPLIER_USER}@localhost"),
            "START TRANSACTION",
            &format!("DELETE FROM {SOURCE}"),
            &format!("UPDATE {PROGRESS} SET turn = turn + 1, state = 'stopped', file = NULL, position = NULL, gtids = NULL, behind = NULL, in_doubt = NULL, errno = 0, error = NULL"),
            "COMMIT",
        ]).await
    }

    async fn exclude_clients(&self) -> Result<bool, EngineError> {
        // Disconnect clients, whose locks would block `read_only`. That variable turns on only once all commits have ended.
        self.end_connections(DOING, &format!("{} AND user NOT IN ('{APPLIER_USER}', '{REPLICATION_USER}', 'unauthenticated user')", of_clients())).await?;
        Ok(!matches!(
            self.value("SELECT @@GLOBAL.read_only").await?.as_str(),
            "0" | "OFF"
        ))
    }

    async fn tables(&self) -> Result<Vec<BlueSideTable>, EngineError> {
        let session = self.session();
        let mut tables = Vec::new();
        let listed = format!(
            "SELECT table_schema, table_name, data_length, engine FROM information_schema.tables WHERE table_type <> 'SEQUENCE' AND engine IN ('{}') AND {OF_USERS}",
            KEEP_ROWS.join("', '")
        );
        for row in session.ask_within(SCAN_MAX, DOING, &listed).await? {
            let database = column(&row, 0);
            let name = identifier(&column(&row, 1));
            let stored = format!(
                "SHOW COLUMNS FROM {}.{name} WHERE COALESCE(Extra, '') NOT LIKE '% GENERATED%'",
                identifier(&database)
            );
            let columns = session
                .ask(DOING, &stored)
                .await?
                .iter()
                .map(|row| identifier(&column(row, 0)))
                .collect();
            tables.push(BlueSideTable {
                database,
                name,
                columns,
                bytes: column(&row, 2).parse().unwrap_or(0),
                kind: if column(&row, 3) == "InnoDB" {
                    TableComparisonReadMode::Transactional
                } else {
                    TableComparisonReadMode::Nontransactional
                },
            });
        }
        Ok(tables)
    }

    async fn hold_writes(
        &self,
        _table: &BlueSideTable,
    ) -> Result<Option<Box<dyn Send>>, EngineError> {
        // Block writes server-wide: locking a single table could make an application's transaction a deadlock victim.
        let lock = match self.flavour() {
            Flavour::Mariadb => "BACKUP STAGE START; BACKUP STAGE BLOCK_COMMIT",
            // Give up if a slow statement is running. Even after its timeout, `FLUSH TABLES` blocks a table until the statements
            // that have it open end.
            Flavour::Mysql if !self.value(SLOW_STATEMENT).await?.is_empty() => return Ok(None),
            Flavour::Mysql => "FLUSH TABLES WITH READ LOCK",
        };
        let session = self.session();
        session
            .ask(DOING, &format!("{WAIT}, wait_timeout = 2"))
            .await?;
        for sql in lock.split(';') {
            match session.ask(DOING, sql).await {
                Err(error) if error.mysql_code() == Some(LOCK_WAIT_TIMEOUT) => return Ok(None),
                other => other?,
            };
        }
        Ok(Some(Box::new(session)))
    }

    async fn snapshot(
        &self,
        table: &BlueSideTable,
    ) -> Result<SwitchoverChecksumFuture, EngineError> {
        let session = self.session();
        let name = format!("{}.{}", identifier(&table.database), table.name);
        let begin = match table.kind {
            TableComparisonReadMode::Nontransactional => &format!("LOCK TABLES {name} READ"),
            _ => "START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY",
        };
        for sql in [
            SESSION,
            "SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ",
            begin,
        ] {
            session.ask(DOING, sql).await?;
        }
        let values = String::from_iter(
            table
                .columns
                .iter()
                .map(|name| format!(", IFNULL(CRC32(CAST({name} AS BINARY)), '')")),
        );
        let query = format!(
            "SELECT CONCAT_WS(' ', COUNT(*), SUM(CRC32(CONCAT_WS(',', ''{values})))) FROM {name}"
        );
        Ok(Box::pin(async move {
            Ok(first(&session.ask_within(SCAN_MAX, DOING, &query).await?))
        }))
    }

    async fn refresh(&self, view: &BlueSideTable) -> Result<(), EngineError> {
        Err(EngineError::Unexpected {
            doing: DOING.to_owned(),
            answer: format!("{} is not a materialized view", view.name),
        })
    }

    async fn refreshed_views(&self) -> Result<Vec<BlueSideTable>, EngineError> {
        Ok(Vec::new())
    }

    async fn unreplicated_password(&self, _user: &str) -> Result<Option<String>, EngineError> {
        Ok(None)
    }

    async fn take_password(&self, _user: &str, _verifier: &str) -> Result<(), EngineError> {
        Ok(())
    }

    async fn sequences(&self) -> Result<Vec<CutoverSequenceValue>, EngineError> {
        // MariaDB replicates its sequences.
        auto_increment::in_time(auto_increment::list(self)).await
    }

    async fn complete(&self, sequences: &[CutoverSequenceValue]) -> Result<(), EngineError> {
        // There is nothing to wait for: the applier's commits are already as durable as a client's.
        auto_increment::in_time(auto_increment::raise(self, sequences)).await
    }
}
