//! The accounts and procedures that every cluster has, as RDS has them. All of it can be run again at any time.
//!
//! The master user has what RDS gives it: not `SUPER`, `FILE` or `SHUTDOWN`. Neither engine can protect its grant tables from
//! the master user, so the plugins `quorate_limits.c` take those privileges from sessions and routines.

use quorate_engines::EngineError;

use crate::REPLICATION_USER;
use crate::admin::{identifier, literal};
use crate::flavour::Flavour;
use crate::password::{NATIVE, PasswordHash, password_hash, sha2_hash};
use crate::procedures::make_procedures;
use crate::read_only::UNLOGGED;
use crate::running_server::RunningMysql;
use crate::time_zones::load_time_zones;

/// The server's error code for a password that violates the password policy.
const NOT_VALID_PASSWORD: u16 = 1819;
const MAKE_MASTER: &str = "create the master user";

/// The privileges that RDS grants to the master user.
const MARIADB_PRIVILEGES: &str = "SELECT, INSERT, UPDATE, DELETE, CREATE, DROP, RELOAD, PROCESS, REFERENCES, INDEX, ALTER, \
    SHOW DATABASES, CREATE TEMPORARY TABLES, LOCK TABLES, EXECUTE, REPLICATION SLAVE, BINLOG MONITOR, CREATE VIEW, SHOW VIEW, \
    CREATE ROUTINE, ALTER ROUTINE, CREATE USER, EVENT, TRIGGER, DELETE HISTORY, SLAVE MONITOR, SET USER";

const MYSQL_PRIVILEGES: &str = "SELECT, INSERT, UPDATE, DELETE, CREATE, DROP, RELOAD, PROCESS, REFERENCES, INDEX, ALTER, \
    SHOW DATABASES, CREATE TEMPORARY TABLES, LOCK TABLES, EXECUTE, REPLICATION SLAVE, REPLICATION CLIENT, CREATE VIEW, SHOW VIEW, \
    CREATE ROUTINE, ALTER ROUTINE, CREATE USER, EVENT, TRIGGER, CREATE ROLE, DROP ROLE";
/// Further master user privileges, of which each MySQL version has a subset. The last three let dumps keep their definers.
const MYSQL_MORE_PRIVILEGES: [&str; 11] = [
    "APPLICATION_PASSWORD_ADMIN",
    "FLUSH_OPTIMIZER_COSTS",
    "FLUSH_STATUS",
    "FLUSH_TABLES",
    "FLUSH_USER_RESOURCES",
    "ROLE_ADMIN",
    "SHOW_ROUTINE",
    "XA_RECOVER_ADMIN",
    "SET_USER_ID",
    "SET_ANY_DEFINER",
    "ALLOW_NONEXISTENT_DEFINER",
];

/// A further master user privilege, which `GRANT ALL` on a database includes from MariaDB 11.3 on.
const MARIADB_MORE_PRIVILEGES: [&str; 1] = ["SHOW CREATE ROUTINE"];
/// MySQL's role with the master user's privileges, by which it makes other administrators.
const SUPERUSER_ROLE: &str = "rds_superuser_role";

/// A cluster's initial accounts and database.
#[derive(Debug, Clone)]
pub struct MysqlInitialAccounts {
    /// The master user's name.
    pub master_user: String,
    /// The hash of the master user's password.
    pub master_hash: PasswordHash,
    /// The subject of the replicas' client certificates, as in `/O=Quorate/CN=rdsrepladmin`.
    pub follower_subject: String,
    /// The first database; `None` when none was asked for.
    pub database: Option<String>,
}

/// Makes the accounts, the procedures and the first database of a server that takes writes.
///
/// # Errors
/// [`EngineError::Mysql`], [`EngineError::Timeout`].
pub async fn bootstrap(
    server: &RunningMysql,
    want: &MysqlInitialAccounts,
) -> Result<(), EngineError> {
    let run = |doing: &'static str, sql: String| async move { server.run(doing, &sql).await };
    if server.flavour() == Flavour::Mariadb {
        // Remove the local accounts that `mariadb-install-db` creates. Our administrator account replaces them.
        let doing = "remove the initial accounts";
        let shut = "DELETE FROM mysql.global_priv WHERE Host IN ('localhost', '127.0.0.1', '::1') \
                    AND User NOT IN ('mariadb.sys', 'rdsadmin')";
        run(doing, shut.to_owned()).await?;
        run(doing, String::from("FLUSH PRIVILEGES")).await?;
    }
    make_certified(server, REPLICATION_USER, &want.follower_subject).await?;
    set_master_password(server, &want.master_user, &want.master_hash).await?;
    if server.flavour() == Flavour::Mysql {
        make_superuser_role(server).await?;
        let master = format!("{}@'%'", identifier(&want.master_user));
        for sql in [
            format!("GRANT {SUPERUSER_ROLE} TO {master}"),
            format!("SET DEFAULT ROLE {SUPERUSER_ROLE} TO {master}"),
        ] {
            run(MAKE_MASTER, sql).await?;
        }
    }
    make_procedures(server).await?;
    if server.flavour() == Flavour::Mariadb {
        grant_later_privileges(server, &want.master_user).await?;
    }
    if let Some(name) = &want.database {
        let sql = format!("CREATE DATABASE IF NOT EXISTS {}", identifier(name));
        run("create the initial database", sql).await?;
    }
    if let Err(error) = load_time_zones(server).await {
        // Loading time zones can fail, as under a short statement timeout. The server's next start retries.
        tracing::warn!(%error, "a cluster starts without named time zones");
    }
    run("flush the tables", String::from("FLUSH TABLES")).await
}

/// Creates the superuser role. Writes nothing to the binlog if the role is complete.
async fn make_superuser_role(server: &RunningMysql) -> Result<(), EngineError> {
    const DOING: &str = "create the master user's role";
    let is_complete =
        format!("SELECT 1 FROM mysql.user WHERE User = '{SUPERUSER_ROLE}' AND Grant_priv = 'Y'");
    if !server.ask(DOING, &is_complete).await?.is_empty() {
        return Ok(());
    }
    let privileges = master_privileges(server).await?;
    let create = format!("CREATE ROLE IF NOT EXISTS {SUPERUSER_ROLE}");
    server.run(DOING, &create).await?;
    let grant = format!("GRANT {privileges} ON *.* TO {SUPERUSER_ROLE} WITH GRANT OPTION");
    server.run(DOING, &grant).await
}

/// Creates a replication account that authenticates only with a client certificate.
pub(crate) async fn make_certified(
    server: &RunningMysql,
    user: &str,
    subject: &str,
) -> Result<(), EngineError> {
    const DOING: &str = "create a replication account";
    let account = format!("{}@'%'", literal(user)?);
    let require = format!("REQUIRE SUBJECT {}", literal(subject)?);
    match server
        .run(
            DOING,
            &format!("CREATE USER IF NOT EXISTS {account} {require}"),
        )
        .await
    {
        Err(error) if error.mysql_code() == Some(NOT_VALID_PASSWORD) => {
            for sql in bypass_password_policy(server, &account, &require)? {
                server.run(DOING, &sql).await?;
            }
        }
        made => made?,
    }
    server
        .run(
            DOING,
            &format!("GRANT REPLICATION SLAVE ON *.* TO {account}"),
        )
        .await
}

/// The statements that create a passwordless account even if users have installed a password policy. A policy validates neither a
/// hash nor a direct change of the table. The account gets its name last, so that one of that name is always complete.
fn bypass_password_policy(
    server: &RunningMysql,
    account: &str,
    require: &str,
) -> Result<[String; 5], EngineError> {
    const UNFINISHED: &str = "rdsunfinished";
    let any = PasswordHash::parse(&format!(
        "{} {}",
        sha2_hash(UNFINISHED),
        password_hash(UNFINISHED)
    ))?;
    let any = any.identified(server.flavour(), server.version());
    let clear = match server.flavour() {
        Flavour::Mariadb => {
            "mysql.global_priv SET Priv = JSON_SET(Priv, '$.authentication_string', '')"
        }
        Flavour::Mysql => "mysql.user SET authentication_string = ''",
    };
    Ok([
        format!("DROP USER IF EXISTS {UNFINISHED}@'%'"),
        format!("CREATE USER {UNFINISHED}@'%' IDENTIFIED {any} {require}"),
        format!("UPDATE {clear} WHERE User = '{UNFINISHED}'"),
        String::from("FLUSH PRIVILEGES"),
        format!("RENAME USER {UNFINISHED}@'%' TO {account}"),
    ])
}

/// Updates the accounts and tables that an earlier Quorate release created to those of this release.
///
/// # Errors
/// [`EngineError::Mysql`], [`EngineError::Timeout`].
pub async fn run_migrations(server: &RunningMysql, master_user: &str) -> Result<(), EngineError> {
    make_procedures(server).await?;
    match server.flavour() {
        Flavour::Mysql => make_superuser_role(server).await?,
        Flavour::Mariadb => grant_later_privileges(server, master_user).await?,
    }
    load_time_zones(server).await
}

/// Gives MariaDB's master user the privileges that came with later releases or versions. A table's comment says which it has got,
/// so that one that was revoked stays revoked.
async fn grant_later_privileges(
    server: &RunningMysql,
    master_user: &str,
) -> Result<(), EngineError> {
    const DOING: &str = "give the master user its privileges";
    let later = with_known(server, "SET USER", &MARIADB_MORE_PRIVILEGES).await?;
    // A dropped master user stays dropped until the next password change.
    let is_due = format!(
        "SELECT 1 FROM mysql.user, information_schema.tables WHERE User = {} AND Host = '%' \
         AND table_schema = 'mysql' AND table_name = 'rds_configuration' AND table_comment <> '{later}'",
        literal(master_user)?
    );
    if server.ask(DOING, &is_due).await?.is_empty() {
        return Ok(());
    }
    let grant = format!("GRANT {later} ON *.* TO {}@'%'", identifier(master_user));
    server.run(DOING, &grant).await?;
    let note = format!("ALTER TABLE mysql.rds_configuration COMMENT = '{later}'");
    server.run(DOING, &note).await
}

/// Sets the master user's password. As in RDS this also recreates a dropped user and restores revoked privileges.
///
/// # Errors
/// [`EngineError::Mysql`], [`EngineError::Timeout`].
pub async fn set_master_password(
    server: &RunningMysql,
    master_user: &str,
    hash: &PasswordHash,
) -> Result<(), EngineError> {
    let [create, alter, grant] = master_statements(server, master_user, hash).await?;
    // A replica's filter of databases goes by the session's default database.
    // No session of its own is opened: after a dump has replaced the accounts, the administrator cannot log in.
    for sql in ["USE mysql", &create, &alter, &grant] {
        server.run(MAKE_MASTER, sql).await?;
    }
    Ok(())
}

/// The condition on `mysql.user` for a master user that logs in by native authentication, with the password of the record.
pub(crate) fn has_recorded_password(
    master_user: &str,
    hash: &PasswordHash,
) -> Result<String, EngineError> {
    Ok(format!(
        "user = {} AND host = '%' AND plugin = '{NATIVE}' AND authentication_string = '{}'",
        literal(master_user)?,
        hash.native()
    ))
}

/// Stores the master user's password as this version of MySQL does. A password that was changed by SQL stays as it is: only its
/// hash is known.
pub(crate) async fn convert_master_password(
    server: &RunningMysql,
    master_user: &str,
    hash: &PasswordHash,
) -> Result<(), EngineError> {
    let condition = has_recorded_password(master_user, hash)?;
    let query = format!("SELECT 1 FROM mysql.user WHERE {condition}");
    if server.flavour() == Flavour::Mariadb || server.ask(MAKE_MASTER, &query).await?.is_empty() {
        return Ok(());
    }
    let [_, alter, _] = master_statements(server, master_user, hash).await?;
    // A replica that logged it would skip as many of its source's transactions.
    server.ask_apart(MAKE_MASTER, &[UNLOGGED, &alter]).await
}

async fn master_statements(
    server: &RunningMysql,
    master_user: &str,
    hash: &PasswordHash,
) -> Result<[String; 3], EngineError> {
    let master = format!("{}@'%'", identifier(master_user));
    let hash = hash.identified(server.flavour(), server.version());
    let privileges = master_privileges(server).await?;
    Ok([
        // Create the user with its hash in one statement: a password policy would refuse an account without a password.
        format!("CREATE USER IF NOT EXISTS {master} IDENTIFIED {hash}"),
        format!("ALTER USER {master} IDENTIFIED {hash}"),
        format!("GRANT {privileges} ON *.* TO {master} WITH GRANT OPTION"),
    ])
}

/// The master user's privileges, as a list for GRANT.
pub(crate) async fn master_privileges(server: &RunningMysql) -> Result<String, EngineError> {
    match server.flavour() {
        Flavour::Mariadb => with_known(server, MARIADB_PRIVILEGES, &MARIADB_MORE_PRIVILEGES).await,
        Flavour::Mysql => with_known(server, MYSQL_PRIVILEGES, &MYSQL_MORE_PRIVILEGES).await,
    }
}

/// Extends a list of privileges with those of `more` that the server's version supports.
async fn with_known(
    server: &RunningMysql,
    list: &str,
    more: &[&str],
) -> Result<String, EngineError> {
    let known = server.ask(MAKE_MASTER, "SHOW PRIVILEGES").await?;
    let known: Vec<String> = known.iter().filter_map(|row| row.get(0)).collect();
    let more = more.iter().copied();
    let more = more.filter(|name| known.iter().any(|known| known.eq_ignore_ascii_case(name)));
    let all: Vec<&str> = std::iter::once(list).chain(more).collect();
    Ok(all.join(", "))
}
