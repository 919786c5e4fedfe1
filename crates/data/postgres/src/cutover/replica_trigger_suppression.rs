//! Triggers that would fire under logical replication: those set to `ENABLE ALWAYS` or `ENABLE REPLICA`.
//!
//! The green side gets all rows that blue's triggers have written, so none may fire there. The subscription's comment lists those
//! that are held back. It is read as data and never run, since users' code may run as the subscription's owner.

use super::replication::NAME;
use super::session::RELATIONS;

/// SQL for the transaction that creates the subscription. Ordinary sessions see no difference.
pub(super) fn hold_back() -> String {
    let firing = format!(
        "pg_trigger WHERE tgenabled IN ('A', 'R') AND NOT tgisinternal AND tgrelid IN (SELECT c.oid FROM {RELATIONS} AND relkind = 'r')"
    );
    format!(
        "DO $do$ DECLARE it record; BEGIN
            EXECUTE format('COMMENT ON SUBSCRIPTION {NAME} IS %L',
                (SELECT jsonb_agg(r) FROM (SELECT tgrelid::regclass::text AS relation, tgname AS name, tgenabled AS mode FROM {firing}) r));
            FOR it IN SELECT * FROM {firing} LOOP
                EXECUTE format('ALTER TABLE ONLY %s %s TRIGGER %I', it.tgrelid::regclass, CASE it.tgenabled WHEN 'A' THEN 'ENABLE' ELSE 'DISABLE' END, it.tgname);
            END LOOP;
        END $do$;"
    )
}

/// SQL that undoes [`hold_back`], for the transaction that drops the subscription. `subscription` is a `FROM` clause that selects
/// it as `s`. Clients may be writing by then, and queue behind its locks, so it does not wait long.
pub(super) fn release(subscription: &str) -> String {
    format!(
        "DO $do$ DECLARE it record; BEGIN
            SET LOCAL lock_timeout = 1000;
            FOR it IN SELECT tgrelid, tgname, mode
                FROM jsonb_to_recordset((SELECT obj_description(s.oid, 'pg_subscription')::jsonb FROM {subscription})) held (relation text, name text, mode text)
                JOIN pg_trigger ON tgrelid = to_regclass(relation) AND tgname = name AND NOT tgisinternal AND (mode, tgenabled) IN (('A', 'O'), ('R', 'D'))
            LOOP
                EXECUTE format('ALTER TABLE ONLY %s ENABLE %s TRIGGER %I', it.tgrelid::regclass, CASE it.mode WHEN 'A' THEN 'ALWAYS' ELSE 'REPLICA' END, it.tgname);
            END LOOP;
            COMMENT ON SUBSCRIPTION {NAME} IS NULL;
        END $do$;"
    )
}
