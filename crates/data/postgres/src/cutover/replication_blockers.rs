//! Finds what logical replication would miss.

use quorate_engines::EngineError;

use super::replication::NAME;
use super::schema_baseline::{BASELINE, changed_objects};
use super::session::{CutoverSession, RELATIONS, query_each_database};
use crate::{ADMIN_DATABASE, RunningPostgres};

/// Whether the table `c` has a column of a type without equality, such as `json` or `point`, also in a domain or an array.
const HAS_INCOMPARABLE_COLUMN: &str = "EXISTS (
    WITH RECURSIVE used (type) AS (
        SELECT atttypid FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped AND attgenerated = ''
        UNION SELECT part FROM used JOIN pg_type t ON t.oid = type, LATERAL (
            SELECT typbasetype UNION ALL SELECT typelem WHERE typcategory = 'A'
            UNION ALL SELECT atttypid FROM pg_attribute WHERE attrelid = typrelid AND attnum > 0) parts (part))
    SELECT FROM used JOIN pg_type t ON t.oid = type WHERE typtype = 'b' AND typcategory <> 'A' AND NOT EXISTS (
        SELECT FROM pg_opclass JOIN pg_am a ON a.oid = opcmethod WHERE opcdefault AND amname IN ('btree', 'hash')
        AND (opcintype = type OR opcintype IN (SELECT casttarget FROM pg_cast WHERE castsource = type AND castmethod = 'b' AND castcontext = 'i'))))";

pub(super) async fn find(
    server: &RunningPostgres,
    master_user: &str,
) -> Result<Vec<String>, EngineError> {
    let admin = CutoverSession::open(server, ADMIN_DATABASE).await?;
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
            WHEN relreplident = 'f' AND NOT EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid AND indisprimary) AND {HAS_INCOMPARABLE_COLUMN}
            THEN 'has no key, and a column whose values cannot be compared: add a primary key.'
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
        let changed = changed_objects(server, &admin, master_user).await?;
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
