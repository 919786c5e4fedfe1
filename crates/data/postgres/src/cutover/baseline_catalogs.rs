//! The parts of PostgreSQL's system catalogs that a baseline covers. Logical replication carries none of their changes.

use quorate_engines::EngineError;

use super::session::CutoverSession;

/// The catalogs that release 0.1.0 covered as a whole.
#[rustfmt::skip]
const FIRST_CATALOGS: [&str; 25] = [
    "pg_attrdef", "pg_cast", "pg_collation", "pg_constraint", "pg_conversion", "pg_default_acl", "pg_event_trigger", "pg_extension",
    "pg_foreign_data_wrapper", "pg_foreign_server", "pg_language", "pg_namespace", "pg_opclass", "pg_operator", "pg_policy", "pg_proc",
    "pg_publication", "pg_publication_rel", "pg_rewrite", "pg_statistic_ext", "pg_trigger", "pg_ts_config", "pg_ts_dict", "pg_type", "pg_user_mapping",
];

/// Queries the catalogs of a database whose rows are objects, and change only by DDL. A later version's new ones join by themselves.
const CATALOGS: &str = "
    SELECT relname::text FROM pg_class c JOIN pg_attribute ON attrelid = c.oid AND attname = 'oid'
    WHERE relnamespace = 'pg_catalog'::regnamespace AND relkind = 'r' AND NOT relisshared
        AND relname NOT IN ('pg_class', 'pg_enum', 'pg_largeobject_metadata')";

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

/// Continues [`DEFINITIONS`] with those that release 0.1.0 left out.
const MORE_DEFINITIONS: &str = "
    UNION ALL SELECT tableoid, oid, concat((relam, reltablespace, reloftype)) FROM pg_class
    UNION ALL SELECT c.tableoid, c.oid, concat(t.reloptions) FROM pg_class c JOIN pg_class t ON t.oid = c.reltoastrelid WHERE t.reloptions IS NOT NULL
    UNION ALL SELECT 'pg_class'::regclass, attrelid, concat((attname, attstattarget, attstorage, attcompression, attgenerated, attoptions, attfdwoptions)) FROM pg_attribute WHERE attnum > 0 AND NOT attisdropped
    UNION ALL SELECT 'pg_proc'::regclass, aggfnoid::oid, concat(r) FROM pg_aggregate r
    UNION ALL SELECT classoid, objoid, concat(r) FROM pg_seclabel r";

/// Queries digests of roles, databases and their settings. The master password is excluded, since Quorate itself copies it to a
/// blue/green deployment's green side.
const SHARED: &str = "
    SELECT 'role ' || rolname, md5(concat((rolinherit, rolcreaterole, rolcreatedb, rolcanlogin, rolbypassrls, rolconnlimit, extract(epoch FROM rolvaliduntil)),
        CASE WHEN rolname <> $1 THEN rolpassword END, ARRAY(SELECT DISTINCT roleid FROM pg_auth_members WHERE member = r.oid ORDER BY 1))) FROM pg_authid r
    UNION ALL SELECT 'database ' || datname, concat((oid, datdba, datacl, datconnlimit, datallowconn)) FROM pg_database
    UNION ALL SELECT 'the settings of roles and databases', concat(sum(hashtextextended(concat(r) COLLATE \"C\", 0))) FROM pg_db_role_setting r";

/// Continues [`SHARED`] likewise. Quorate itself comments on the administrator's database.
const MORE_SHARED: &str = "
    UNION ALL SELECT 'the memberships of role ' || pg_get_userbyid(member), sum(DISTINCT hashtextextended((to_jsonb(r) - 'oid' - 'grantor')::text COLLATE \"C\", 0))::text FROM pg_auth_members r GROUP BY member
    UNION ALL SELECT 'the privileges on parameter ' || parname, concat(ARRAY(SELECT it::text FROM unnest(paracl) it ORDER BY 1)) FROM pg_parameter_acl
    UNION ALL SELECT 'tablespace ' || spcname, concat((spcowner, spcacl, spcoptions)) FROM pg_tablespace
    UNION ALL SELECT 'template ' || datname, '' FROM pg_database WHERE datistemplate
    UNION ALL SELECT concat('the comment on ', type, ' ', identity), md5(description) FROM pg_shdescription, pg_identify_object(classoid, objoid, 0) WHERE identity <> current_database()
    UNION ALL SELECT concat('the label for ', provider, ' on ', type, ' ', identity), md5(label) FROM pg_shseclabel, pg_identify_object(classoid, objoid, 0)";

/// The queries behind a baseline.
pub(super) struct SchemaBaselineQueries {
    /// The catalogs whose whole rows count.
    pub(super) catalogs: Vec<String>,
    /// Queries the other definitions in a database, as catalog, object and definition.
    pub(super) definitions: String,
    /// Queries a name and a digest for what all databases share. `$1` is the master user.
    pub(super) shared: String,
}

impl SchemaBaselineQueries {
    pub(super) async fn complete(
        admin: &CutoverSession,
    ) -> Result<SchemaBaselineQueries, EngineError> {
        Ok(SchemaBaselineQueries {
            catalogs: admin.texts(CATALOGS).await?,
            definitions: [DEFINITIONS, MORE_DEFINITIONS].concat(),
            shared: [SHARED, MORE_SHARED].concat(),
        })
    }

    /// For a deployment that release 0.1.0 has begun.
    pub(super) fn of_first_release() -> SchemaBaselineQueries {
        SchemaBaselineQueries {
            catalogs: Vec::from(FIRST_CATALOGS.map(String::from)),
            definitions: DEFINITIONS.to_owned(),
            shared: SHARED.to_owned(),
        }
    }
}
