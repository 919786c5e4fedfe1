//! Steps after a major upgrade: adjusts privileges that differ between versions, and gathers statistics.

use quorate_engines::EngineError;
use tokio_postgres::error::SqlState;

use crate::admin::Commits;
use crate::discover::EngineVersion;
use crate::error::sql_error;
use crate::roles::{grant_predefined, identifier, literal, run};
use crate::running::RunningPostgres;
use crate::{ADMIN_DATABASE, locales};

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
/// From PostgreSQL 16 on `CREATEROLE` reaches only roles that its owner was made an administrator of, as whoever makes a role is.
/// So the master user is made an administrator of all users' roles, to keep its former privileges.
///
/// # Errors
/// [`EngineError::Sql`].
pub async fn renew_roles(
    server: &RunningPostgres,
    version: EngineVersion,
    master_user: &str,
) -> Result<(), EngineError> {
    let admin = server.admin().await?;
    run(&admin, "renew the roles", &grant_predefined(version)).await?;
    // Clear the database comment that records our last migration, so that `keep_up` runs again. `pg_upgrade` keeps that comment,
    // but not our objects in `pg_catalog`.
    let forget = format!("COMMENT ON DATABASE {ADMIN_DATABASE} IS NULL");
    run(&admin, "have the databases looked after", &forget).await?;
    if locales::are_used(&server.paths().data()) {
        run(&admin, "record the collation versions", REFRESH_COLLATIONS).await?;
    }
    if version.major < 16 {
        return Ok(());
    }
    // Skip roles for which the grant would create a membership cycle.
    let sql = format!(
        "DO $do$ DECLARE role record; BEGIN
             FOR role IN SELECT r.rolname, m.roleid IS NOT NULL AS is_member
                           FROM pg_roles r
                           LEFT JOIN pg_auth_members m ON m.roleid = r.oid AND m.member = {master}::regrole
                          WHERE r.oid >= 16384 AND NOT r.rolsuper AND r.rolname !~ '^rds' AND r.oid <> {master}::regrole
                            AND NOT coalesce(m.admin_option, false)
             LOOP
                 BEGIN
                     EXECUTE format('GRANT %I TO %I WITH ADMIN TRUE' ||
                         CASE WHEN role.is_member THEN '' ELSE ', INHERIT FALSE, SET FALSE' END, role.rolname, {name});
                 EXCEPTION WHEN invalid_grant_operation THEN NULL;
                 END;
             END LOOP;
         END $do$;",
        master = literal(&identifier(master_user)),
        name = literal(master_user),
    );
    run(&admin, "hand the users' roles to the master user", &sql).await
}

/// Whether an error would come again, unlike those of locks, resources and shutdowns.
fn is_of_table(code: &SqlState) -> bool {
    !["08", "40", "53", "55", "57", "58"]
        .iter()
        .any(|class| code.code().starts_with(class))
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
        let client = server.admin.connect(&name, Commits::Local).await;
        let client = client.map_err(sql_error(format!("connect to {name}")))?;
        run(&client, "gather statistics", "SET statement_timeout = 0").await?;
        let tables = client.query(TABLES, &[]).await;
        for table in tables.map_err(sql_error("ask for the tables"))? {
            let table: &str = table.get(0);
            match client.batch_execute(&format!("ANALYZE {table}")).await {
                // The table was dropped meanwhile, or a function of its index fails, as one that needs a `search_path` does.
                Err(error) if error.code().is_some_and(is_of_table) => {
                    tracing::warn!(database = name, table, ?error, "a table has no statistics");
                }
                other => other.map_err(sql_error("gather statistics"))?,
            }
        }
    }
    Ok(())
}
