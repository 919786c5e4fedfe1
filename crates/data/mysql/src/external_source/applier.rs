//! The task that applies an external source's binlog, in a session with the master user's privileges.

use std::time::{Duration, Instant};

use mysql_async::SslOpts;
use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Error, OptsBuilder, Row};
use quorate_base::UnixMillis;
use quorate_engines::EngineError;
use tokio::task::JoinHandle;

use super::binlog_stream::ExternalSourceBinlogStream;
use super::commit_batching::read_ahead;
use super::row_end_timestamps::RowEndTimestampConverter;
use super::settings_tables::{ExternalSourceSettings, commit_if, halted, note, quoted, reached};
use super::stop_reason::ExternalReplicationStopReason;
use super::translate::{BinlogToSqlTranslator, ExternalBinlogApplyStep};
use crate::admin::unlimited_session;
use crate::bootstrap_accounts::master_privileges;
use crate::error_conversion::mysql_error;
use crate::flavour::Flavour;
use crate::read_only::UNLOGGED;
use crate::replication::client_tls;
use crate::replication::text;
use crate::running_server::RunningMysql;
use crate::semi_sync::{NO_SUCH_TABLE, briefly};
use crate::{MysqlVersion, REPLICATION_USER};

const DOING: &str = "follow an external source";
/// The account that applies an external source's binlog. A source may send any statement, so it must not run as the
/// administrator.
pub(crate) const APPLIER_USER: &str = "rdsapplier";
/// Minimum interval between attempts to replicate with the same configuration.
const RETRY_AFTER: Duration = Duration::from_secs(3);
/// How often a delayed transaction polls for a changed replication configuration.
const POLL_EVERY: Duration = Duration::from_millis(500);

/// One attempt to replicate from an external source. Dropping it ends the attempt.
#[derive(Debug)]
pub(crate) struct ExternalReplicationAttempt {
    turn: u64,
    since: Instant,
    /// The replication task; none once its result has been recorded.
    task: Option<JoinHandle<Result<!, ExternalReplicationStopReason>>>,
}

impl Drop for ExternalReplicationAttempt {
    fn drop(&mut self) {
        if let Some(task) = &self.task {
            task.abort();
        }
    }
}

/// Keeps a primary replicating from the external source that its users configured, if any. `owner` is the permanent id of its
/// instance or cluster.
///
/// # Errors
/// [`EngineError::Mysql`], [`EngineError::Timeout`]. Troubles with the source are reported to users instead.
pub async fn keep_external_source(server: &RunningMysql, owner: &str) -> Result<(), EngineError> {
    let mut applying = server.applying().lock().await;
    if let Some(last) = applying.as_mut() {
        let ended = last.task.take_if(|task| task.is_finished());
        if last.task.is_some() {
            return Ok(());
        }
        if let Some(ended) = ended {
            // Treat a panic as a damaged binlog: the MySQL client library panics at some truncated events.
            let Err(halt) = ended
                .await
                .unwrap_or_else(|e| Err(ExternalReplicationStopReason::damaged(e)));
            if let Some(report) = halted(&halt, last.turn) {
                briefly(server.run(DOING, &report)).await?;
            }
        }
    }
    let rows = match server
        .ask(DOING, &ExternalSourceSettings::enabled_query())
        .await
    {
        // A user has dropped the tables for external replication, and the replication configuration with them.
        Err(error) if error.mysql_code() == Some(NO_SUCH_TABLE) => return Ok(()),
        rows => rows?,
    };
    let Some(ExternalSourceSettings { turn, user, .. }) = ExternalSourceSettings::of(&rows) else {
        return Ok(());
    };
    if applying
        .as_ref()
        .is_some_and(|last| last.turn == turn && last.since.elapsed() < RETRY_AFTER)
    {
        return Ok(());
    }
    let is_green = user == REPLICATION_USER;
    let account = make_account(server, is_green).await?;
    let applier = ExternalBinlogApplier {
        session: if is_green {
            Some(connect_for_large_rows(server, &account).await?)
        } else {
            None
        },
        account,
        own_tls: is_green.then(|| client_tls(&server.paths().client_tls())),
        flavour: server.flavour(),
        version: server.version(),
        server_id: server.config().await.server_id,
        owner: owner.to_owned(),
        turn,
    };
    let task = Some(tokio::spawn(applier.follow()));
    *applying = Some(ExternalReplicationAttempt {
        turn,
        since: Instant::now(),
        task,
    });
    Ok(())
}

/// Opens a session that takes the largest statements. A changed row comes twice and in base64, so one that clients may write does not
/// fit their limit. A session gets the limit that holds when it begins.
async fn connect_for_large_rows(
    server: &RunningMysql,
    account: &OptsBuilder,
) -> Result<Conn, EngineError> {
    const SET: &str = "SET GLOBAL max_allowed_packet =";
    let limit = "SELECT CAST(@@GLOBAL.max_allowed_packet AS CHAR) AS bytes";
    let limit = text(&server.ask(DOING, limit).await?, "bytes").unwrap_or_default();
    server.run(DOING, &format!("{SET} {}", 1 << 30)).await?;
    let session = Conn::new(account.clone()).await;
    server.run(DOING, &format!("{SET} {limit}")).await?;
    session.map_err(mysql_error(DOING))
}

/// Creates the applier's account. It is not replicated, logs in over the Unix socket, and gets a new password for each attempt.
async fn make_account(server: &RunningMysql, is_green: bool) -> Result<OptsBuilder, EngineError> {
    let password = hex::encode(rand::random::<[u8; 16]>());
    let replays = match server.flavour() {
        // The green side of a blue/green deployment is read-only, so its applier needs the privilege to bypass that.
        Flavour::Mariadb if is_green => "BINLOG REPLAY, READ_ONLY ADMIN",
        Flavour::Mysql if is_green => "REPLICATION_APPLIER, CONNECTION_ADMIN",
        Flavour::Mariadb => "BINLOG REPLAY",
        Flavour::Mysql => "REPLICATION_APPLIER",
    };
    let account = format!("{APPLIER_USER}@localhost");
    let privileges = master_privileges(server).await?;
    let statements = [
        UNLOGGED,
        &format!("CREATE USER IF NOT EXISTS {account} IDENTIFIED BY '{password}'"),
        &format!("ALTER USER {account} IDENTIFIED BY '{password}'"),
        &format!("GRANT {privileges}, {replays} ON *.* TO {account} WITH GRANT OPTION"),
    ];
    server.ask_apart(DOING, &statements).await?;
    if is_green && server.flavour() == Flavour::Mariadb {
        // Only a role's administrators may grant it, and no privilege stands for all roles.
        let administer = format!(
            "INSERT IGNORE INTO mysql.roles_mapping SELECT 'localhost', '{APPLIER_USER}', User, 'Y' FROM mysql.user \
             WHERE is_role = 'Y' AND User <> 'PUBLIC'"
        );
        server
            .ask_apart(DOING, &[UNLOGGED, &administer, "FLUSH LOCAL PRIVILEGES"])
            .await?;
    }
    Ok(OptsBuilder::default()
        .socket(Some(server.paths().socket().to_string_lossy()))
        .user(Some(APPLIER_USER))
        .pass(Some(password))
        .setup(vec![unlimited_session(server.flavour())])
        .client_found_rows(true))
}

struct ExternalBinlogApplier {
    /// The session, if it had to be opened beforehand.
    session: Option<Conn>,
    account: OptsBuilder,
    /// The TLS options for connecting to another Quorate server. Set only if the source is the blue side of a blue/green
    /// deployment.
    own_tls: Option<SslOpts>,
    flavour: Flavour,
    version: MysqlVersion,
    server_id: u32,
    owner: String,
    turn: u64,
}

impl ExternalBinlogApplier {
    async fn follow(mut self) -> Result<!, ExternalReplicationStopReason> {
        let mut session = match self.session.take() {
            Some(session) => session,
            None => Conn::new(self.account.clone()).await?,
        };
        let order = self.read_settings(&mut session).await?;
        let packet: Option<usize> = session.query_first("SELECT @@max_allowed_packet").await?;
        let tls = self.own_tls.clone();
        let mut log =
            ExternalSourceBinlogStream::open(&order, self.flavour, self.server_id, tls).await?;
        let mut event = log.next().await?;
        order
            .commit(&mut session, "state = 'running', errno = 0, error = NULL")
            .await?;
        let is_green = self.own_tls.is_some();
        let mut translator =
            BinlogToSqlTranslator::new(self.flavour, order.place.clone(), order.skips, is_green);
        let mut row_ends = RowEndTimestampConverter::new(self.flavour, self.version);
        let mut is_in_doubt = false;
        loop {
            let logged = u64::from(event.header().timestamp());
            let age_s = || (UnixMillis::now().0 / 1_000).saturating_sub(logged);
            let mut steps = translator.take(&event)?;
            // Batch transactions only for blue/green deployments: users of an external source may skip or delay single
            // transactions.
            if is_green {
                steps = read_ahead(&mut log, &mut translator, steps)?;
            }
            for step in steps {
                match step {
                    ExternalBinlogApplyStep::Begin => {
                        while age_s() < order.delay_s {
                            order
                                .commit(&mut session, &format!("behind = {}", age_s()))
                                .await?;
                            tokio::time::sleep(POLL_EVERY).await;
                        }
                    }
                    ExternalBinlogApplyStep::Run(sql)
                        if packet.is_some_and(|most| sql.len() + 1 >= most) =>
                    {
                        return Err(ExternalReplicationStopReason::too_large());
                    }
                    ExternalBinlogApplyStep::Run(sql) => {
                        let sql = row_ends.convert(&mut session, sql).await?;
                        session.query_drop(sql).await?;
                    }
                    ExternalBinlogApplyStep::RunFailing(sql, code) => match session
                        .query_drop(sql)
                        .await
                    {
                        Err(Error::Server(error)) if error.code == code => {}
                        Err(other) => return Err(other.into()),
                        Ok(()) => {
                            return Err(ExternalReplicationStopReason::unexpected_success(code));
                        }
                    },
                    ExternalBinlogApplyStep::Nontransactional => {}
                    ExternalBinlogApplyStep::Doubt(sql) => {
                        order
                            .commit(&mut session, &format!("in_doubt = {}", note(&sql)))
                            .await?;
                        is_in_doubt = true;
                    }
                    ExternalBinlogApplyStep::Commit(place) => {
                        let changes = reached(&place, age_s()) + ", skip_one = 0, in_doubt = NULL";
                        if std::mem::take(&mut is_in_doubt) {
                            // The statement has committed implicitly, so record the progress even if a user has stopped
                            // replication meanwhile.
                            session.query_drop("COMMIT").await?;
                            commit_if(&mut session, &changes, "in_doubt IS NOT NULL").await?;
                        } else {
                            order.commit(&mut session, &changes).await?;
                        }
                    }
                    // Recording an unchanged position is cheap: a no-op update writes no binlog.
                    ExternalBinlogApplyStep::Idle(place) => {
                        order.commit(&mut session, &reached(&place, 0)).await?
                    }
                }
            }
            event = log.next().await?;
        }
    }

    /// Reads the external replication settings, after waiting for the previous applier session to end: its last commit may still be
    /// in progress.
    async fn read_settings(
        &self,
        session: &mut Conn,
    ) -> Result<ExternalSourceSettings, ExternalReplicationStopReason> {
        let alone: Option<Option<bool>> = session
            .query_first("SELECT GET_LOCK('rds_external_source', 60)")
            .await?;
        let rows: Vec<Row> = session
            .query(ExternalSourceSettings::enabled_query())
            .await?;
        let order = ExternalSourceSettings::of(&rows)
            .filter(|order| alone == Some(Some(true)) && order.turn == self.turn);
        let order = order.ok_or(ExternalReplicationStopReason::Ordered)?;
        if order
            .owner
            .as_ref()
            .is_some_and(|owner| *owner != self.owner)
        {
            // A restored copy must not resume replication by itself: it would fetch again the mistake that the restore undid.
            let why = "This is a copy of the database that followed the source. CALL mysql.rds_start_replication to continue from here";
            return Err(ExternalReplicationStopReason::Lasting(0, why.to_owned()));
        }
        if let Some(sql) = &order.in_doubt {
            return Err(ExternalReplicationStopReason::fatal(format!(
                "A statement was interrupted. If it took effect, CALL mysql.rds_skip_repl_error; \
                 otherwise CALL mysql.rds_start_replication. It began: {sql}"
            )));
        }
        session.query_drop("SET autocommit = 0").await?;
        order
            .commit(session, &format!("owner = {}", quoted(&self.owner)))
            .await?;
        Ok(order)
    }
}
