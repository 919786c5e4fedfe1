//! Finds what logical replication would miss. The schema is compared with a baseline in the administrator's database.

use std::collections::{BTreeMap, BTreeSet};

use quorate_engines::EngineError;

use super::replication::NAME;
use super::session::{RELATIONS, Session, query_each_database};
use crate::{ADMIN_DATABASE, RunningPostgres};

pub(super) const BASELINE: &str = "public.blue_green_baseline";

/// The PostgreSQL system catalogs whose rows change only by DDL.
#[rustfmt::skip]
const CATALOGS: [&str; 25] = [
    "pg_attrdef", "pg_cast", "pg_collation", "pg_constraint", "pg_conversion", "pg_default_acl", "pg_event_trigger", "pg_extension",
    "pg_foreign_data_wrapper", "pg_foreign_server", "pg_language", "pg_namespace", "pg_opclass", "pg_operator", "pg_policy", "pg_proc",
    "pg_publication", "pg_publication_rel", "pg_rewrite", "pg_statistic_ext", "pg_trigger", "pg_ts_config", "pg_ts_dict", "pg_type", "pg_user_mapping",
];

/// Queries the schema definitions in system catalogs that also change without DDL, as catalog, object and definition. For example,
/// VACUUM and TRUNCATE change other columns of `pg_class`.
const DEFINITIONS: &str = "
    SELECT tableoid, oid, concat((relowner, relacl, reloptions, relpersistence, relreplident, relrowsecurity, relforcerowsecurity, relpartbound)) FROM pg_class
    UNION ALL SELECT 'pg_class'::regclass, attrelid, concat((attname, attnum, atttypid, atttypmod, attnotnull, attcollation, attidentity, attacl)) FROM pg_attribute WHERE attnum > 0 AND NOT attisdropped
    UNION ALL SELECT 'pg_class'::regclass, seqrelid, concat(r) FROM pg_sequence r
    UNION ALL SELECT 'pg_class'::regclass, inhrelid, concat(r) FROM pg_inherits r
    UNION ALL SELECT 'pg_class'::regclass, indexrelid, concat((indisunique, indisreplident, indkey, indclass, indoption, indexprs, indpred)) FROM pg_index
    UNION ALL SELECT 'pg_class'::regclass, ftrelid, concat(r) FROM pg_foreign_table r
    UNION ALL SELECT 'pg_ts_config'::regclass, mapcfg, concat(r) FROM pg_ts_config_map r
    UNION ALL SELECT 'pg_type'::regclass, enumtypid, concat(r) FROM pg_enum r
    UNION ALL SELECT classoid, objoid, concat(r) FROM pg_description r";

const LARGE_OBJECTS: &str = "
    SELECT 'the large objects', concat(count(*), ' ', sum(hashtextextended(concat(id, ' ', xmin), 0)))
    FROM (SELECT loid, xmin FROM pg_largeobject UNION ALL SELECT oid, xmin FROM pg_largeobject_metadata) r (id, xmin)";

/// Queries digests of roles, databases and their settings. The master password is excluded, since Quorate itself copies it to a
/// blue/green deployment's green side.
const SHARED: &str = "
    SELECT 'role ' || rolname, md5(concat((rolinherit, rolcreaterole, rolcreatedb, rolcanlogin, rolbypassrls, rolconnlimit, extract(epoch FROM rolvaliduntil)),
        CASE WHEN rolname <> $1 THEN rolpassword END, ARRAY(SELECT DISTINCT roleid FROM pg_auth_members WHERE member = r.oid ORDER BY 1))) FROM pg_authid r
    UNION ALL SELECT 'database ' || datname, concat((oid, datdba, datacl, datconnlimit, datallowconn)) FROM pg_database
    UNION ALL SELECT 'the settings of roles and databases', concat(sum(hashtextextended(concat(r) COLLATE \"C\", 0))) FROM pg_db_role_setting r";

/// A database schema's fingerprint: a digest for each object, keyed by the object's description.
type Schema = BTreeMap<String, String>;

async fn schema(
    server: &RunningPostgres,
    admin: &Session,
    master_user: &str,
) -> Result<Schema, EngineError> {
    let catalogs = String::from_iter(
        CATALOGS.map(|name| format!(" UNION ALL SELECT tableoid, oid, concat(r) FROM {name} r")),
    );
    let query = format!(
        "SELECT concat(type, ' ', identity), digest::text FROM (
            SELECT catalog, object, sum(hashtextextended(definition COLLATE \"C\", 0)) AS digest
            FROM ({DEFINITIONS}{catalogs}) d (catalog, object, definition) WHERE object >= 16384 OR catalog = 'pg_namespace'::regclass GROUP BY 1, 2
        ) d, pg_identify_object(catalog, object, 0) WHERE identity !~ '\\mpg_(temp|toast)' UNION ALL {LARGE_OBJECTS}"
    );
    let mut schema = Schema::from_iter(
        admin
            .rows(SHARED, &[&master_user])
            .await?
            .iter()
            .map(|row| (row.get(0), row.get(1))),
    );
    for (database, rows) in query_each_database(server, &query).await? {
        schema.extend(rows.iter().map(|row| {
            (
                format!("{} in {database}", row.get::<_, &str>(0)),
                row.get(1),
            )
        }));
    }
    Ok(schema)
}

pub(super) async fn record_baseline(
    server: &RunningPostgres,
    master_user: &str,
) -> Result<(), EngineError> {
    let admin = Session::open(server, ADMIN_DATABASE).await?;
    let (names, digests): (Vec<_>, Vec<_>) = schema(server, &admin, master_user)
        .await?
        .into_iter()
        .unzip();
    admin.run(&format!("BEGIN; DROP TABLE IF EXISTS {BASELINE}; CREATE TABLE {BASELINE} (name text, digest text)")).await?;
    admin
        .rows(
            &format!("INSERT INTO {BASELINE} SELECT * FROM unnest($1::text[], $2::text[])"),
            &[&names, &digests],
        )
        .await?;
    admin.run("COMMIT").await
}

pub(super) async fn find(
    server: &RunningPostgres,
    master_user: &str,
) -> Result<Vec<String>, EngineError> {
    let admin = Session::open(server, ADMIN_DATABASE).await?;
    let of_server = format!(
        "SELECT 'Logical replication is off: set rds.logical_replication to 1, and reboot.' WHERE current_setting('wal_level') <> 'logical'
        UNION ALL SELECT format('The subscription %I would run on both sides.', subname) FROM pg_subscription
        UNION ALL SELECT format('The replication slot %s would be lost.', slot_name) FROM pg_replication_slots WHERE slot_type = 'logical' AND slot_name !~ '^({NAME}|rds_failover_)'
        UNION ALL SELECT format('The prepared transaction %L is open.', gid) FROM pg_prepared_xacts"
    );
    let mut found = admin.texts(&of_server).await?;
    let is_published = !admin
        .texts(&format!("SELECT to_regclass('{BASELINE}')::text"))
        .await?
        .is_empty();
    // Also look for unpublished tables: one may have been created between the publication and the schema baseline.
    let of_tables = format!(
        "SELECT format('The table %s in %s ', c.oid::regclass, current_database()) || CASE
            WHEN relpersistence = 'u' THEN 'is unlogged.'
            WHEN relreplident <> 'f' AND NOT EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid AND indimmediate AND indisvalid AND (relreplident = 'd' AND indisprimary OR relreplident = 'i' AND indisreplident))
            THEN 'has no key: add a primary key, or set REPLICA IDENTITY FULL.'
            WHEN current_setting('server_version_num')::int >= 180000 AND EXISTS (SELECT FROM pg_attribute WHERE attrelid = c.oid AND attgenerated <> '' AND (relreplident = 'f'
                OR EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid AND attnum = ANY (indkey) AND (relreplident = 'd' AND indisprimary OR indisreplident))))
            THEN 'has a generated column in its replica identity, and would refuse updates.'
            WHEN {is_published} AND NOT EXISTS (SELECT FROM pg_publication_rel JOIN pg_publication p ON p.oid = prpubid WHERE prrelid = c.oid AND pubname = '{NAME}')
            THEN 'is newer than the deployment.' END
        FROM {RELATIONS} AND relkind = 'r'"
    );
    for (_, rows) in query_each_database(server, &of_tables).await? {
        found.extend(
            rows.iter()
                .filter_map(|row| row.get::<_, Option<String>>(0)),
        );
    }
    if is_published {
        let before = Schema::from_iter(
            admin
                .rows(&format!("TABLE {BASELINE}"), &[])
                .await?
                .iter()
                .map(|row| (row.get(0), row.get(1))),
        );
        let now = schema(server, &admin, master_user).await?;
        let changed = BTreeSet::from_iter(
            before
                .keys()
                .chain(now.keys())
                .filter(|name| before.get(*name) != now.get(*name)),
        );
        // Report a created or dropped database once, without listing all the objects in it.
        let whole = Vec::from_iter(
            changed
                .iter()
                .filter_map(|name| name.strip_prefix("database "))
                .map(|database| format!(" in {database}")),
        );
        found.extend(
            changed
                .into_iter()
                .filter(|name| !whole.iter().any(|suffix| name.ends_with(suffix)))
                .map(|name| format!("A change of {name} is not replicated.")),
        );
    }
    Ok(found)
}
