//! The logical replication of a PostgreSQL blue/green deployment: publications, slots and subscriptions. A subscription begins at
//! the position where green's physical copy of blue ended, as with `pg_createsubscriber`.

use std::time::Duration;

use quorate_engines::{BlueGreenReplicationSettings, EngineError};

use super::replica_trigger_suppression;
use super::schema_baseline::BASELINE;
use super::session::{CutoverSession, RELATIONS, databases, texts};
use crate::bootstrap_roles::{identifier, literal};
use crate::conninfo::quote;
use crate::{ADMIN_DATABASE, REPLICATION_ROLE, RunningPostgres, UpstreamSettings};

/// The name of publications and subscriptions, and the prefix of slots.
pub(super) const NAME: &str = "rds_blue_green";
/// Maximum tables added to a publication in one batch, since each takes a lock.
const TABLES_AT_ONCE: usize = 50;

/// A `FROM` clause that selects the present database's subscription as `s`.
fn own_subscription() -> String {
    format!(
        "pg_subscription s WHERE subname = '{NAME}' AND subdbid = (SELECT oid FROM pg_database WHERE datname = current_database())"
    )
}

async fn slot_name(session: &CutoverSession) -> Result<String, EngineError> {
    Ok(session
        .texts(&format!("SELECT '{NAME}_' || md5(current_database())"))
        .await?
        .concat())
}

/// Creates each database's publication, with an explicit list of tables. Under FOR ALL TABLES, a later table without a key would
/// refuse the application's updates.
pub(super) async fn publish(server: &RunningPostgres) -> Result<(), EngineError> {
    unlink(server).await?;
    for database in databases(server).await? {
        let session = CutoverSession::open(server, &database).await?;
        let tables = session
            .texts(&format!(
                "SELECT 'ONLY ' || c.oid::regclass::text FROM {RELATIONS} AND relkind = 'r'"
            ))
            .await?;
        if tables.is_empty() {
            continue;
        }
        if session.texts(&format!("SELECT '' WHERE has_database_privilege('{REPLICATION_ROLE}', current_database(), 'CONNECT')")).await?.is_empty() {
            session.run(&format!("GRANT CONNECT ON DATABASE {} TO {REPLICATION_ROLE}", identifier(&database))).await?;
        }
        // Disable timeouts: creating a logical slot waits for all open transactions.
        session
            .run(&format!(
                "SET statement_timeout = 0; SET lock_timeout = 0; CREATE PUBLICATION {NAME}"
            ))
            .await?;
        for some in tables.chunks(TABLES_AT_ONCE) {
            session
                .run(&format!(
                    "ALTER PUBLICATION {NAME} ADD TABLE {}",
                    some.join(", ")
                ))
                .await?;
        }
        session
            .run(&format!(
                "SELECT pg_create_logical_replication_slot('{}', 'pgoutput')",
                slot_name(&session).await?
            ))
            .await?;
    }
    Ok(())
}

pub(super) async fn subscribe(
    server: &RunningPostgres,
    wanted: &BlueGreenReplicationSettings<'_>,
) -> Result<Option<String>, EngineError> {
    let upstream = UpstreamSettings {
        host: wanted.source.ip().to_string(),
        port: wanted.source.port(),
        server_name: None,
        slot: None,
        application_name: NAME.to_owned(),
        tls: server.paths().client_tls(),
        connect_timeout: Duration::from_secs(5),
    };
    let commits = if wanted.has_standby { "on" } else { "off" };
    let own = own_subscription();
    for database in databases(server).await? {
        // Append overrides that disable the timeouts: a logical apply worker may be silent for longer than a physical standby.
        let conninfo = literal(&format!(
            "{} dbname={} tcp_user_timeout=0 options='-c wal_sender_timeout=0'",
            upstream.conninfo(),
            quote(&database)
        ));
        let session = CutoverSession::open(server, &database).await?;
        // If a blue/green deployment's green database still has the publication copied from blue, it has not subscribed yet.
        if !session
            .texts(&format!(
                "SELECT '' FROM pg_publication WHERE pubname = '{NAME}'"
            ))
            .await?
            .is_empty()
        {
            let slot = slot_name(&session).await?;
            let fork = literal(&wanted.fork.0);
            let (options, demotion) = demotion(&session, &own).await?;
            let (held_back, plain_input) =
                (replica_trigger_suppression::hold_back(), plain_input(&own));
            session.run(&format!(
                "SET statement_timeout = 0;
                CREATE SUBSCRIPTION {NAME} CONNECTION {conninfo} PUBLICATION {NAME}
                    WITH (create_slot = false, slot_name = '{slot}', copy_data = false, enabled = false, streaming = off{options});
                SELECT pg_replication_origin_advance('pg_' || s.oid, {fork}) FROM {own};
                DROP PUBLICATION {NAME}; {held_back} {demotion}; {plain_input}"
            )).await?;
        }
        if !session.texts(&format!("SELECT '' FROM {own} AND (subconninfo <> {conninfo} OR subsynccommit <> '{commits}' OR NOT subenabled)")).await?.is_empty() {
            session.run(&format!("ALTER SUBSCRIPTION {NAME} CONNECTION {conninfo}; ALTER SUBSCRIPTION {NAME} SET (synchronous_commit = {commits}); ALTER SUBSCRIPTION {NAME} ENABLE")).await?;
        }
    }
    let stopped = lagging(server, "0/1").await?;
    Ok((!stopped.is_empty()).then(|| format!("No changes are applied to {}. The green side's log says why: it may have been written to, or have fewer max_logical_replication_workers than databases, or an index or a constraint may call a function that needs a search_path.", stopped.join(", "))))
}

/// SQL that keeps a database's own settings from changing how the subscription's worker reads values. [`unlink`] undoes it.
fn plain_input(subscription: &str) -> String {
    format!(
        "DO $do$ BEGIN
            EXECUTE format('ALTER ROLE %1$s IN DATABASE %2$I SET array_nulls = on; ALTER ROLE %1$s IN DATABASE %2$I SET xmloption = content',
                (SELECT subowner::regrole FROM {subscription}), current_database());
        END $do$"
    )
}

/// A subscription's further options, and the SQL that makes an ordinary role its owner, with the privileges of the tables' owners.
///
/// Before version 16, a logical replication worker runs users' constraints and index expressions as the subscription's owner. That owner
/// must not be a superuser. Later workers act as each table's owner, and so need none of this, unless row security binds that owner.
async fn demotion(
    session: &CutoverSession,
    subscription: &str,
) -> Result<(&'static str, String), EngineError> {
    let is_old = "SELECT '' WHERE current_setting('server_version_num')::int < 160000";
    let binds_owners =
        "SELECT '' FROM pg_class WHERE relrowsecurity AND relforcerowsecurity LIMIT 1";
    let options = if !session.texts(is_old).await?.is_empty() {
        ""
    } else if !session.texts(binds_owners).await?.is_empty() {
        ", run_as_owner = true, password_required = false"
    } else {
        return Ok(("", String::new()));
    };
    let grants = format!(
        "SELECT 'CREATE ROLE {NAME} LOGIN BYPASSRLS;' WHERE to_regrole('{NAME}') IS NULL
        UNION ALL SELECT format('GRANT CONNECT ON DATABASE %I TO {NAME};', current_database())
        UNION ALL SELECT DISTINCT format('GRANT USAGE ON SCHEMA %s TO {NAME};', relnamespace::regnamespace) FROM {RELATIONS} AND relkind = 'r'
        UNION ALL SELECT format('GRANT SELECT, INSERT, UPDATE, DELETE, TRUNCATE ON %s TO {NAME};', c.oid::regclass) FROM {RELATIONS} AND relkind = 'r'
        UNION ALL SELECT DISTINCT format('GRANT %I TO {NAME};', pg_get_userbyid(relowner)) FROM {RELATIONS} AND relowner IN (SELECT oid FROM pg_roles WHERE NOT rolsuper AND rolname !~ '^pg_')
        ORDER BY 1"
    );
    // Update the catalog directly: ALTER SUBSCRIPTION accepts only a superuser as the new owner.
    let sql = format!(
        "{} UPDATE pg_subscription SET subowner = to_regrole('{NAME}') WHERE oid = (SELECT s.oid FROM {subscription})",
        session.texts(&grants).await?.concat()
    );
    Ok((options, sql))
}

/// Lists the databases whose logical replication workers have not yet received this WAL position. A worker that has received a
/// message has applied everything before it.
pub(super) async fn lagging(
    server: &RunningPostgres,
    position: &str,
) -> Result<Vec<String>, EngineError> {
    let sql = format!(
        "SELECT datname::text FROM pg_subscription s JOIN pg_database d ON d.oid = subdbid WHERE subname = '{NAME}'
        AND NOT EXISTS (SELECT FROM pg_stat_subscription WHERE subid = s.oid AND relid IS NULL AND received_lsn >= {}::pg_lsn)",
        literal(position)
    );
    texts(&*server.admin().await?, &sql).await
}

pub(super) async fn unlink(server: &RunningPostgres) -> Result<(), EngineError> {
    let slots = format!("pg_replication_slots WHERE starts_with(slot_name, '{NAME}')");
    let own = own_subscription();
    for database in databases(server).await? {
        let session = CutoverSession::open(server, &database).await?;
        if !session
            .texts(&format!("SELECT '' FROM {own}"))
            .await?
            .is_empty()
        {
            let released = replica_trigger_suppression::release(&own);
            let reset = format!(
                "ALTER ROLE CURRENT_USER IN DATABASE {} RESET ALL;",
                identifier(&database)
            );
            session
                .run(&format!("ALTER SUBSCRIPTION {NAME} DISABLE"))
                .await?;
            session.run(&format!("{released} {reset} ALTER SUBSCRIPTION {NAME} SET (slot_name = NONE); DROP SUBSCRIPTION {NAME}")).await?;
        }
        session
            .run(&format!("DROP PUBLICATION IF EXISTS {NAME}"))
            .await?;
        let revocation = format!("SELECT 'DROP OWNED BY ' || to_regrole('{NAME}')");
        session
            .run(&session.texts(&revocation).await?.concat())
            .await?;
    }
    let admin = CutoverSession::open(server, ADMIN_DATABASE).await?;
    admin.run(&format!("SELECT pg_terminate_backend(active_pid, 1000) FROM {slots}; SELECT pg_drop_replication_slot(slot_name) FROM {slots}")).await?;
    admin
        .run(&format!(
            "DROP TABLE IF EXISTS {BASELINE}; DROP ROLE IF EXISTS {NAME}"
        ))
        .await
}
