//! Migrations of roles and objects in a server and its databases, run each time that it starts to accept writes.
//!
//! Users dump databases with all that is in them, so nothing of Quorate's may be there that `pg_dump` would write down.
//! Which migration version was applied, and with which C library, is a comment on the administrator's database: it comes along
//! with copies and promotions, and starts for which there is nothing to do ask for nothing else.
//!
//! All migrations are idempotent.

use quorate_engines::{EngineError, fnv1a};
use tokio_postgres::Client;

use crate::admin_connection::CommitWaitMode;
use crate::bootstrap_roles::{identifier, literal, run};
use crate::error_conversion::sql_error;
use crate::running_server::RunningPostgres;
use crate::{ADMIN_DATABASE, ADMIN_ROLE, TOKEN_ROLE, bundled_locales};

/// Settings that RDS lets its master user change for a session, a role or a database, and PostgreSQL only a superuser. An
/// extension's setting can be granted before its library is loaded.
const SETTINGS: [&str; 30] = [
    "auto_explain.log_analyze",
    "auto_explain.log_buffers",
    "auto_explain.log_format",
    "auto_explain.log_min_duration",
    "auto_explain.log_nested_statements",
    "auto_explain.log_timing",
    "auto_explain.log_triggers",
    "auto_explain.log_verbose",
    "auto_explain.sample_rate",
    "deadlock_timeout",
    "log_lock_waits",
    "log_min_duration_statement",
    "log_min_error_statement",
    "log_min_messages",
    "log_statement",
    "log_temp_files",
    "pg_stat_statements.track",
    "pg_stat_statements.track_utility",
    "pgaudit.log",
    "pgaudit.log_catalog",
    "pgaudit.log_parameter",
    "pgaudit.log_relation",
    "pgaudit.log_rows",
    "pgaudit.log_statement",
    "pgaudit.log_statement_once",
    "pgaudit.role",
    "session_replication_role",
    "temp_file_limit",
    "track_functions",
    "track_io_timing",
];

/// SQL that restores the default privileges on `pg_cancel_backend`, for servers with the commit guard module. Other servers
/// revoke them, which shows in dumps: there a cancel can expose a commit that the standby lacks (see `cancel`).
const CANCELS_NEED_NO_GUARD: &str = "
    UPDATE pg_catalog.pg_proc SET proacl = NULL
     WHERE oid = 'pg_catalog.pg_cancel_backend(integer)'::regprocedure AND proacl IS NOT NULL;
";
const CANCELS_ARE_FORBIDDEN: &str = "
    REVOKE ALL ON FUNCTION pg_catalog.pg_cancel_backend(integer) FROM PUBLIC;
";

/// SQL that sets the privileges on functions. The master user's module also runs it for each new extension.
const FUNCTION_PRIVILEGES: &str = include_str!("../module/function_privileges.sql");

/// SQL that lets the master user of a DB instance pause a delayed replica. It counts as an initial privilege, or dumps would have it.
pub const REPLAY_PRIVILEGES: &str = "
    GRANT EXECUTE ON FUNCTION pg_catalog.pg_wal_replay_pause(), pg_catalog.pg_wal_replay_resume() TO rds_superuser;
    UPDATE pg_catalog.pg_init_privs SET initprivs = p.proacl FROM pg_catalog.pg_proc p
     WHERE objoid = p.oid AND classoid = p.tableoid AND p.oid < 16384 AND p.proname IN ('pg_wal_replay_pause', 'pg_wal_replay_resume');
";

/// SQL that drops the objects that earlier versions created in every database. A schema of that name that is a user's stays.
fn without_old_tools() -> String {
    format!(
        "DO $do$ BEGIN
             IF EXISTS (SELECT FROM pg_namespace WHERE nspname = 'rds_tools' AND nspowner = '{ADMIN_ROLE}'::regrole) THEN
                 DROP FUNCTION IF EXISTS rds_tools.cancel_backend(integer);
                 DROP SCHEMA rds_tools;
             END IF;
         END $do$;"
    )
}

/// Migrates a primary's roles and objects to this Quorate release, and runs the caller's SQL `in_each_database`. A database that
/// cannot be changed is logged, and tried again at the next start.
///
/// # Errors
/// [`EngineError::Sql`] when the server does not answer the administrator.
pub async fn run_migrations(
    server: &RunningPostgres,
    in_each_database: &str,
) -> Result<(), EngineError> {
    let cancels = if server.guards_commits() {
        CANCELS_NEED_NO_GUARD
    } else {
        CANCELS_ARE_FORBIDDEN
    };
    let admin = server.admin().await?;
    let (collations, library) = if bundled_locales::are_used(&server.paths().data()) {
        (
            bundled_locales::collations() + &bundled_locales::refresh_versions(),
            library_version(&admin).await?,
        )
    } else {
        (String::new(), String::new())
    };
    let sql = format!(
        "{}{cancels}{FUNCTION_PRIVILEGES}{collations}{in_each_database}",
        without_old_tools()
    );
    let grants = format!(
        "DO $do$ BEGIN
             IF to_regrole('{TOKEN_ROLE}') IS NULL THEN CREATE ROLE {TOKEN_ROLE}; END IF;
             IF to_regrole('pg_use_reserved_connections') IS NOT NULL THEN
                 GRANT pg_use_reserved_connections TO rds_superuser WITH ADMIN OPTION;
             END IF;
             IF to_regrole('pg_signal_autovacuum_worker') IS NOT NULL THEN
                 GRANT pg_signal_autovacuum_worker TO rds_superuser WITH ADMIN OPTION;
             END IF;
         END $do$;
         GRANT SET ON PARAMETER {} TO rds_superuser WITH GRANT OPTION;
         GRANT pg_read_all_data, pg_write_all_data, rds_replication TO rds_superuser WITH ADMIN OPTION",
        SETTINGS.join(", ")
    );
    // The recorded migration version includes PostgreSQL's major version: an upgrade keeps that record, but recreates the system
    // catalog.
    let major = admin
        .query_one(
            "SELECT current_setting('server_version_num')::int / 10000",
            &[],
        )
        .await;
    let major: i32 = major
        .map_err(sql_error("query the server's version"))?
        .get(0);
    let version = format!(
        "as of {:016x}",
        fnv1a(format!("{grants};{sql}{library}{major}").as_bytes())
    );
    if said_version(&admin).await?.as_deref() == Some(version.as_str()) {
        return Ok(());
    }
    // The last statement of `grants` is a role grant. It makes the master user's module give the `REPLICATION` attribute to the
    // members of `rds_replication`.
    run(&admin, "grant settings", &grants).await?;
    // Skip databases left invalid by an interrupted drop (`datconnlimit = -2`). They can only be dropped.
    const DATABASES: &str =
        "SELECT datname::text, datallowconn FROM pg_database WHERE datconnlimit <> -2 ORDER BY oid";
    let databases = admin.query(DATABASES, &[]).await;
    let databases = databases.map_err(sql_error("ask for the databases"))?;
    let mut all = true;
    for row in databases {
        let (name, is_open): (String, bool) = (row.get(0), row.get(1));
        if let Err(error) = keep_database(server, &admin, &name, is_open, &sql).await {
            tracing::warn!(database = name, %error, "objects that an earlier version created in a database could not be updated");
            all = false;
        }
    }
    if all {
        let note = format!(
            "COMMENT ON DATABASE {ADMIN_DATABASE} IS {}",
            literal(&version)
        );
        run(&admin, "record the server's update level", &note).await?;
    }
    Ok(())
}

async fn library_version(admin: &Client) -> Result<String, EngineError> {
    let doing = || sql_error("query the version of the C library");
    let row = admin
        .query_one(bundled_locales::LIBRARY_VERSION, &[])
        .await
        .map_err(doing())?;
    let version: Option<String> = row.try_get(0).map_err(doing())?;
    Ok(version.unwrap_or_default())
}

async fn said_version(admin: &Client) -> Result<Option<String>, EngineError> {
    const QUERY: &str =
        "SELECT shobj_description(oid, 'pg_database') FROM pg_database WHERE datname = $1";
    let doing = || sql_error("query the server's update level");
    let rows = admin.query(QUERY, &[&ADMIN_DATABASE]).await;
    let rows = rows.map_err(doing())?;
    match rows.first() {
        Some(row) => row.try_get(0).map_err(doing()),
        None => Ok(None),
    }
}

async fn keep_database(
    server: &RunningPostgres,
    admin: &Client,
    name: &str,
    is_open: bool,
    sql: &str,
) -> Result<(), EngineError> {
    let allow = |allowed: bool| {
        let name = identifier(name);
        format!("ALTER DATABASE {name} ALLOW_CONNECTIONS {allowed}")
    };
    if !is_open {
        run(admin, "open a database", &allow(true)).await?;
    }
    let kept = async {
        let client = server.admin.connect(name, CommitWaitMode::Local).await;
        let client = client.map_err(sql_error("connect to it"))?;
        run(&client, "bring it up to date", sql).await
    };
    let kept = kept.await;
    if !is_open {
        run(admin, "close a database", &allow(false)).await?;
    }
    kept
}
