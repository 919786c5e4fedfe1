//! Steps after a major upgrade: adjusts privileges that differ between versions, and gathers statistics.

use quorate_engines::EngineError;
use tokio_postgres::Client;
use tokio_postgres::error::SqlState;

use crate::admin_connection::CommitWaitMode;
use crate::bootstrap_roles::{grant_predefined, literal, run};
use crate::error_conversion::sql_error;
use crate::installations::PostgresVersion;
use crate::running_server::RunningPostgres;
use crate::{ADMIN_DATABASE, REPLICATION_ROLE, bundled_locales};

/// SQL that refreshes collation versions, to prevent a warning on each connection. Our bundled locales sort alike under every C
/// library, but PostgreSQL cannot know that.
const REFRESH_COLLATIONS: &str = "
    DO $do$ DECLARE name text; BEGIN
        FOR name IN SELECT datname FROM pg_database
                     WHERE datlocprovider = 'c' AND datcollversion <> pg_database_collation_actual_version(oid)
        LOOP
            EXECUTE format('ALTER DATABASE %I REFRESH COLLATION VERSION', name);
        END LOOP;
    END $do$;
";

/// Brings the roles of a server that was upgraded to what this version gives to new ones. Can be run again at any time.
///
/// # Errors
/// [`EngineError::Sql`].
pub async fn renew_roles(
    server: &RunningPostgres,
    version: PostgresVersion,
    master_user: &str,
) -> Result<(), EngineError> {
    let admin = server.admin().await?;
    if version.major >= 16 {
        let doing = "hand the users' roles to the master user";
        run_unless_refused(&admin, doing, &hand_roles_to(master_user)).await?;
    }
    run_unless_refused(&admin, "renew the roles", &grant_predefined(version)).await?;
    // Clear the database comment that records our last migration, so that `keep_up` runs again. `pg_upgrade` keeps that comment,
    // but not our objects in `pg_catalog`.
    let forget = format!("COMMENT ON DATABASE {ADMIN_DATABASE} IS NULL");
    run(&admin, "have the databases looked after", &forget).await?;
    if bundled_locales::are_used(&server.paths().data()) {
        run_unless_refused(&admin, "record the collation versions", REFRESH_COLLATIONS).await?;
    }
    Ok(())
}

/// From PostgreSQL 16 on, `CREATEROLE` reaches only roles that its owner is an administrator of. This SQL lets a master user keep
/// the reach that it had, and does nothing for one that has lost `CREATEROLE`, or was dropped or renamed.
///
/// It acts only on data from before version 16, whose replication role is a superuser until [`grant_predefined`] has run.
fn hand_roles_to(master_user: &str) -> String {
    // Skip roles for which the grant would create a membership cycle.
    format!(
        "DO $do$ DECLARE role record; BEGIN
             FOR role IN SELECT r.rolname, master.rolname AS master, m.roleid IS NOT NULL AS is_member
                           FROM pg_roles master JOIN pg_roles r ON r.oid <> master.oid
                           LEFT JOIN pg_auth_members m ON m.roleid = r.oid AND m.member = master.oid
                          WHERE master.rolname = {} AND master.rolcreaterole
                            AND (SELECT rolsuper FROM pg_roles WHERE rolname = '{REPLICATION_ROLE}')
                            AND r.oid >= 16384 AND NOT r.rolsuper AND r.rolname !~ '^rds' AND NOT coalesce(m.admin_option, false)
             LOOP
                 BEGIN
                     EXECUTE format('GRANT %I TO %I WITH ADMIN TRUE' ||
                         CASE WHEN role.is_member THEN '' ELSE ', INHERIT FALSE, SET FALSE' END, role.rolname, role.master);
                 EXCEPTION WHEN invalid_grant_operation THEN NULL;
                 END;
             END LOOP;
         END $do$;",
        literal(master_user),
    )
}

/// Whether an error would come again, unlike those of locks, resources and shutdowns.
fn is_lasting(code: &SqlState) -> bool {
    !["08", "40", "53", "55", "57", "58"]
        .iter()
        .any(|class| code.code().starts_with(class))
}

/// Runs SQL that the server can do without. The upgrade cannot go back any more, so an error that would come again is only logged.
async fn run_unless_refused(client: &Client, doing: &str, sql: &str) -> Result<(), EngineError> {
    match client.batch_execute(sql).await {
        Err(error) if error.code().is_some_and(is_lasting) => {
            tracing::warn!(doing, sql, ?error, "a step after an upgrade is left out");
            Ok(())
        }
        other => other.map_err(sql_error(doing)),
    }
}

/// Gathers the planner's statistics of every database, which `pg_upgrade` leaves behind. Takes as long as it takes.
///
/// # Errors
/// [`EngineError::Sql`].
pub async fn analyze(server: &RunningPostgres) -> Result<(), EngineError> {
    const DATABASES: &str = "SELECT datname::text FROM pg_database WHERE datallowconn AND datconnlimit <> -2 ORDER BY oid";
    // A partitioned table's partitions are analyzed with it.
    const TABLES: &str = "SELECT oid::regclass::text FROM pg_class
        WHERE relkind IN ('r', 'm', 'p') AND NOT relispartition AND relpersistence <> 't' ORDER BY oid";
    let databases = server.admin().await?.query(DATABASES, &[]).await;
    for row in databases.map_err(sql_error("ask for the databases"))? {
        let name: String = row.get(0);
        let client = server.admin.connect(&name, CommitWaitMode::Local).await;
        let client = client.map_err(sql_error(format!("connect to {name}")))?;
        run(&client, "gather statistics", "SET statement_timeout = 0").await?;
        let tables = client.query(TABLES, &[]).await;
        for table in tables.map_err(sql_error("ask for the tables"))? {
            let table: &str = table.get(0);
            // The table may be dropped meanwhile, or a function of its index may fail, as one that needs a `search_path` does.
            let doing = format!("gather statistics in {name}");
            run_unless_refused(&client, &doing, &format!("ANALYZE {table}")).await?;
        }
    }
    Ok(())
}
