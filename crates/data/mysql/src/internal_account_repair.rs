//! Restores Quorate's internal MySQL and MariaDB accounts when users change the grant tables.
//!
//! The master user may write to the database `mysql`, and a dump of all databases replaces its tables with those of another server.
//! The administrator's open sessions keep their privileges, so such a session restores the accounts.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use mysql_async::{Row, Value};
use quorate_engines::EngineError;

use crate::admin::{MysqlAdminConnector, literal};
use crate::bootstrap_accounts::{MysqlInitialAccounts, make_certified, set_master_password};
use crate::flavour::Flavour;
use crate::password::{password_hash, sha2_hash};
use crate::procedures::make_procedures;
use crate::read_only::{LOCK_WAIT_TIMEOUT, UNLOGGED, WAIT};
use crate::running_server::RunningMysql;
use crate::semi_sync::NO_SUCH_TABLE;
use crate::{ADMIN_USER, REPLICATION_USER};

const DOING: &str = "restore the service's accounts";
/// How long the administrator's account must be missing before it is restored. A dump being loaded needs time to recreate all
/// grant tables.
const LOST_FOR: Duration = Duration::from_secs(3);

/// The administrator's account, valid until the server restarts. Each server has its own, which is not written to the binlog.
pub(crate) struct AdminAccount {
    flavour: Flavour,
    hash: String,
}

impl AdminAccount {
    pub(crate) fn new(flavour: Flavour, password: &str) -> AdminAccount {
        let hash = match flavour {
            Flavour::Mariadb => password_hash(password),
            Flavour::Mysql => sha2_hash(password),
        };
        AdminAccount { flavour, hash }
    }

    /// The statements that create the administrator's account. They give the password as a hash: users may have installed a
    /// policy that validates passwords in clear text.
    pub(crate) fn statements(&self) -> Vec<String> {
        let name = format!("{ADMIN_USER}@localhost");
        let hash = &self.hash;
        let mut statements = match self.flavour {
            Flavour::Mariadb => vec![format!(
                "CREATE OR REPLACE USER {name} IDENTIFIED BY PASSWORD '{hash}'"
            )],
            Flavour::Mysql => {
                let account = format!("{name} IDENTIFIED WITH caching_sha2_password AS '{hash}'");
                vec![
                    format!("CREATE USER IF NOT EXISTS {account}"),
                    format!("ALTER USER {account} PASSWORD EXPIRE NEVER ACCOUNT UNLOCK"),
                ]
            }
        };
        statements.push(format!(
            "GRANT ALL PRIVILEGES ON *.* TO {name} WITH GRANT OPTION"
        ));
        statements
    }

    /// A query for the account's password hash, as long as it has its privileges. The audit log shows queries, but not their rows.
    fn password_hash_query(&self) -> String {
        let (hash, is_complete) = match self.flavour {
            // The lower 30 bits of `access` are the privileges that every version has.
            Flavour::Mariadb => (
                "JSON_VALUE(Priv, '$.authentication_string')",
                "~CAST(JSON_VALUE(Priv, '$.access') AS UNSIGNED) & 1073741823 = 0",
            ),
            Flavour::Mysql => ("authentication_string", "Super_priv = 'Y'"),
        };
        let open = open_accounts(self.flavour);
        format!(
            "SELECT {hash} FROM {open} AND {is_complete} AND User = '{ADMIN_USER}' AND Host = 'localhost'"
        )
    }

    fn has_own_hash(&self, row: &Row) -> bool {
        matches!(row.as_ref(0), Some(Value::Bytes(hash)) if hash == self.hash.as_bytes())
    }
}

/// A `FROM` clause for the accounts that are neither locked nor expired.
fn open_accounts(flavour: Flavour) -> &'static str {
    match flavour {
        Flavour::Mariadb => {
            "mysql.global_priv WHERE NOT COALESCE(JSON_CONTAINS(Priv, 'true', '$.account_locked'), 0) \
             AND COALESCE(JSON_VALUE(Priv, '$.password_last_changed'), 1) <> 0"
        }
        Flavour::Mysql => "mysql.user WHERE account_locked = 'N' AND password_expired = 'N'",
    }
}

/// A query that yields a row as long as followers can log in, and read the log.
fn follower_access_query(flavour: Flavour) -> String {
    let may_follow = match flavour {
        Flavour::Mariadb => "CAST(JSON_VALUE(Priv, '$.access') AS UNSIGNED) & 524288",
        Flavour::Mysql => "Repl_slave_priv = 'Y'",
    };
    let open = open_accounts(flavour);
    format!("SELECT 1 FROM {open} AND {may_follow} AND User = '{REPLICATION_USER}' AND Host = '%'")
}

/// Detects the loss of Quorate's accounts, from a dedicated session that stays open.
pub(crate) struct InternalAccountLossDetector {
    account: AdminAccount,
    session: MysqlAdminConnector,
    lost_since: Mutex<Option<Instant>>,
}

impl std::fmt::Debug for InternalAccountLossDetector {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("InternalAccountLossDetector")
    }
}

impl InternalAccountLossDetector {
    pub(crate) fn new(
        account: AdminAccount,
        session: MysqlAdminConnector,
    ) -> InternalAccountLossDetector {
        InternalAccountLossDetector {
            account,
            session,
            lost_since: Mutex::new(None),
        }
    }

    async fn has_accounts(&self, leads: bool) -> Result<bool, EngineError> {
        let rows = self
            .session
            .ask(DOING, &self.account.password_hash_query())
            .await?;
        if !rows.iter().any(|row| self.account.has_own_hash(row)) {
            return Ok(false);
        }
        let question = follower_access_query(self.account.flavour);
        Ok(!leads || !self.session.ask(DOING, &question).await?.is_empty())
    }

    async fn is_lost(&self, leads: bool) -> Result<bool, EngineError> {
        // Limit lock waits on the server. A client-side timeout would close this connection, and without the account no new one
        // could log in.
        self.session.ask(DOING, WAIT).await?;
        let is_there = match self.has_accounts(leads).await {
            Err(error) if error.mysql_code() == Some(NO_SUCH_TABLE) => false,
            // Another session holds a lock on the table.
            Err(error) if error.mysql_code() == Some(LOCK_WAIT_TIMEOUT) => return Ok(false),
            found => found?,
        };
        let mut since = self.lost_since.lock().expect("no holder panics");
        *since = (!is_there).then(|| since.unwrap_or_else(Instant::now));
        Ok(since.is_some_and(|since| since.elapsed() >= LOST_FOR))
    }

    async fn run_unlogged(&self, statements: &[String]) -> Result<(), EngineError> {
        self.session.ask(DOING, UNLOGGED).await?;
        for sql in statements {
            self.session.ask(DOING, sql).await?;
        }
        Ok(())
    }
}

/// Restores the administrator's account if users removed or changed it. On a primary, also restores the accounts that `leads`
/// describes. True if anything was restored.
///
/// # Errors
/// [`EngineError::Mysql`], [`EngineError::Timeout`].
pub async fn keep_own_accounts(
    server: &RunningMysql,
    leads: Option<&MysqlInitialAccounts>,
) -> Result<bool, EngineError> {
    let watch = server.account_watch();
    if !watch.is_lost(leads.is_some()).await? {
        return Ok(false);
    }
    watch
        .run_unlogged(&[String::from("FLUSH PRIVILEGES")])
        .await?;
    if let Some(want) = leads {
        restore_shared_accounts(server, want).await?;
    }
    // Restore the administrator's account last: its absence triggers this repair, so an interrupted repair is repeated.
    watch.run_unlogged(&watch.account.statements()).await?;
    Ok(true)
}

async fn restore_shared_accounts(
    server: &RunningMysql,
    want: &MysqlInitialAccounts,
) -> Result<(), EngineError> {
    // Drop the local root and anonymous accounts that a dump may have imported. They often have no password, and clients that an
    // endpoint gateway on this host forwards count as local.
    let local = "SELECT CAST(User AS CHAR), CAST(Host AS CHAR) FROM mysql.user \
                 WHERE User IN ('root', '') AND Host IN ('localhost', '127.0.0.1', '::1')";
    for row in server.ask(DOING, local).await? {
        let (user, host): (String, String) = mysql_async::from_row(row);
        let drop = format!("DROP USER IF EXISTS '{user}'@'{host}'");
        server.run(DOING, &drop).await?;
    }
    let lacks =
        async |query: &str| Ok::<_, EngineError>(server.ask(DOING, query).await?.is_empty());
    if lacks(&follower_access_query(server.flavour())).await? {
        let drop = format!("DROP USER IF EXISTS '{REPLICATION_USER}'@'%'");
        server.run(DOING, &drop).await?;
        make_certified(server, REPLICATION_USER, &want.follower_subject).await?;
    }
    let master = format!(
        "SELECT 1 FROM mysql.user WHERE User = {} AND Host = '%'",
        literal(&want.master_user)?
    );
    if lacks(&master).await? {
        set_master_password(server, &want.master_user, &want.master_hash).await?;
    }
    make_procedures(server).await
}
