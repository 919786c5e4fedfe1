//! The roles and functions that every instance has, as RDS has them.
//!
//! The master user is no superuser. It has the same privileges as in RDS, as far as PostgreSQL allows. Before PostgreSQL 16
//! `CREATEROLE` may grant every role that is no superuser, so also the predefined roles that run programs and read files. There
//! these roles, and the replication role, are marked superuser, which is what keeps `CREATEROLE` from handing them out; none of
//! the first has a login, the last comes with a certificate only.
//!
//! All of this module's SQL is idempotent.

use quorate_engines::EngineError;
use tokio_postgres::Client;

use crate::admin_connection::CommitWaitMode;
use crate::error_conversion::sql_error;
use crate::installations::PostgresVersion;
use crate::running_server::RunningPostgres;
use crate::startup_migrations::run_migrations;
use crate::{ADMIN_DATABASE, ADMIN_ROLE, REPLICATION_ROLE};

/// An instance's initial roles and database.
#[derive(Debug, Clone)]
pub struct PostgresInitialRoles {
    /// The server's version.
    pub version: PostgresVersion,
    /// The master user's name.
    pub master_user: String,
    /// The SCRAM verifier of the master user's password: `SCRAM-SHA-256$…`.
    pub master_verifier: String,
    /// The first database, owned by the master user; `None` when none was asked for.
    pub database: Option<String>,
    /// Idempotent SQL that the administrator runs in every database.
    pub in_each_database: &'static str,
}

/// The functions that a rewind calls on its source (PostgreSQL's manual, `pg_rewind`, \"Notes\").
const REWIND_FUNCTIONS: [&str; 4] = [
    "pg_ls_dir(text, boolean, boolean)",
    "pg_stat_file(text, boolean)",
    "pg_read_binary_file(text)",
    "pg_read_binary_file(text, bigint, bigint, boolean)",
];

/// PostgreSQL's predefined roles that give access beyond the database, to the server's files and programs.
const OUTWARD_ROLES: &str =
    "'pg_execute_server_program', 'pg_read_server_files', 'pg_write_server_files'";

/// Makes the roles, the functions and the first database of a server that takes writes.
///
/// # Errors
/// [`EngineError::Sql`]; [`EngineError::Parameter`] when the verifier is invalid.
pub async fn bootstrap(
    server: &RunningPostgres,
    want: &PostgresInitialRoles,
) -> Result<(), EngineError> {
    check_verifier(&want.master_verifier)?;
    let connect = |database: &'static str| async move {
        let made = server.admin.connect(database, CommitWaitMode::Local).await;
        made.map_err(sql_error(format!("connect to the database {database}")))
    };
    let first = connect("postgres").await?;
    make_roles(&first, want).await?;
    create_database(&first, ADMIN_DATABASE, ADMIN_ROLE).await?;
    let shut = format!("REVOKE ALL ON DATABASE {ADMIN_DATABASE} FROM PUBLIC");
    run(
        &first,
        "revoke access to the administrator's database",
        &shut,
    )
    .await?;
    // Set up the templates before creating the first database, which inherits their objects.
    run_migrations(server, want.in_each_database).await?;
    let admin = connect(ADMIN_DATABASE).await?;
    let mut grants = String::new();
    for function in REWIND_FUNCTIONS {
        grants +=
            &format!("GRANT EXECUTE ON FUNCTION pg_catalog.{function} TO {REPLICATION_ROLE};");
    }
    grants += &format!("GRANT CONNECT ON DATABASE {ADMIN_DATABASE} TO {REPLICATION_ROLE};");
    run(&admin, "let followers rewind", &grants).await?;
    let owner = format!(
        "ALTER DATABASE postgres OWNER TO {}",
        identifier(&want.master_user)
    );
    run(&first, "give the master user its database", &owner).await?;
    if let Some(name) = &want.database {
        create_database(&first, name, &want.master_user).await?;
    }
    Ok(())
}

async fn make_roles(client: &Client, want: &PostgresInitialRoles) -> Result<(), EngineError> {
    for role in ["rds_superuser", "rds_replication", "rds_password"] {
        make_role(client, role, "NOLOGIN").await?;
    }
    make_role(client, REPLICATION_ROLE, "LOGIN REPLICATION").await?;
    run(client, "create the roles", &grant_predefined(want.version)).await?;
    make_master(client, &want.master_user, &want.master_verifier).await
}

/// Gives `rds_superuser` the predefined roles that a version has, and keeps `CREATEROLE` from handing out others.
pub(crate) fn grant_predefined(version: PostgresVersion) -> String {
    let mut sql = String::from(
        "GRANT pg_monitor, pg_signal_backend, rds_replication, rds_password TO rds_superuser WITH ADMIN OPTION;",
    );
    for (role, since) in [
        ("pg_checkpoint", 15),
        ("pg_create_subscription", 16),
        ("pg_maintain", 17),
    ] {
        if version.major >= since {
            sql += &format!("GRANT {role} TO rds_superuser WITH ADMIN OPTION;");
        }
    }
    let marked = if version.major < 16 {
        sql += &format!(
            "UPDATE pg_authid SET rolsuper = true WHERE rolname IN ({OUTWARD_ROLES}) AND NOT rolsuper;"
        );
        "SUPERUSER"
    } else {
        // Clear the superuser flag that the role had before an upgrade to version 16.
        "NOSUPERUSER"
    };
    sql += &format!("ALTER ROLE {REPLICATION_ROLE} {marked};");
    sql
}

async fn make_master(client: &Client, name: &str, verifier: &str) -> Result<(), EngineError> {
    make_role(client, name, "LOGIN").await?;
    let sql = format!(
        "ALTER ROLE {0} LOGIN CREATEDB CREATEROLE PASSWORD {1}; GRANT rds_superuser TO {0} WITH ADMIN OPTION",
        identifier(name),
        literal(verifier)
    );
    run(client, "set the master user's password", &sql).await
}

/// Sets the master user's password. As in RDS this also recreates a user that was dropped or renamed, and restores its revoked
/// privileges. Waits for the synchronous standby, as any commit.
///
/// # Errors
/// [`EngineError::Parameter`] when the verifier is invalid, [`EngineError::Sql`].
pub async fn set_master_password(
    server: &RunningPostgres,
    master_user: &str,
    verifier: &str,
) -> Result<(), EngineError> {
    check_verifier(verifier)?;
    let client = server
        .admin
        .connect_somewhere(CommitWaitMode::Synchronous)
        .await;
    let client = client.map_err(sql_error("connect as the administrator"))?;
    make_master(&client, master_user, verifier).await
}

/// Makes a database if it is not there.
///
/// # Errors
/// [`EngineError::Sql`].
pub async fn create_database(client: &Client, name: &str, owner: &str) -> Result<(), EngineError> {
    let doing = format!("create the database {name}");
    let there = client
        .query("SELECT 1 FROM pg_database WHERE datname = $1", &[&name])
        .await;
    if there.map_err(sql_error(&*doing))?.is_empty() {
        let sql = format!(
            "CREATE DATABASE {} OWNER {}",
            identifier(name),
            identifier(owner)
        );
        run(client, &doing, &sql).await?;
    }
    Ok(())
}

async fn make_role(client: &Client, name: &str, options: &str) -> Result<(), EngineError> {
    let doing = format!("create the role {name}");
    let there = client
        .query("SELECT 1 FROM pg_roles WHERE rolname = $1", &[&name])
        .await;
    if there.map_err(sql_error(&*doing))?.is_empty() {
        run(
            client,
            &doing,
            &format!("CREATE ROLE {} {options}", identifier(name)),
        )
        .await?;
    }
    Ok(())
}

pub(crate) async fn run(client: &Client, doing: &str, sql: &str) -> Result<(), EngineError> {
    client.batch_execute(sql).await.map_err(sql_error(doing))
}

/// Checks that a text is a password verifier. A cleartext password must never reach the server, which could log it.
fn check_verifier(verifier: &str) -> Result<(), EngineError> {
    let well_formed = verifier.starts_with("SCRAM-SHA-256$")
        && verifier
            .bytes()
            .all(|b| b.is_ascii_alphanumeric() || b"-$:+/=".contains(&b));
    if well_formed {
        Ok(())
    } else {
        Err(EngineError::Parameter {
            parameter: String::from("master password"),
            why: String::from("it is not a SCRAM-SHA-256 verifier"),
        })
    }
}

pub(crate) fn identifier(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// Quotes an SQL string literal. It relies on `standard_conforming_strings`, which users cannot turn off for a superuser's
/// session.
pub(crate) fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_stay_in_their_quotes() {
        assert_eq!(identifier("a\"; DROP"), "\"a\"\"; DROP\"");
        assert_eq!(literal("a'b"), "'a''b'");
    }

    #[test]
    fn a_clear_password_is_refused() {
        assert!(check_verifier("secret").is_err());
        assert!(check_verifier("SCRAM-SHA-256$4096:c2FsdA==$a2V5:c2VydmVy").is_ok());
        assert!(check_verifier("SCRAM-SHA-256$'; DROP ROLE x --").is_err());
    }
}
