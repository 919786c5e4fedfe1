//! The blue side's schema when its deployment began, kept in the administrator's database, and what has changed since.

use std::collections::{BTreeMap, BTreeSet};

use quorate_engines::{EngineError, fnv1a};

use super::session::{Session, query_each_database};
use crate::{ADMIN_DATABASE, RunningPostgres};

pub(super) const BASELINE: &str = "public.blue_green_baseline";
/// The prefix of the names of [`meanings`] in the baseline.
const MEANING: &str = "meaning of ";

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

/// A digest of each object that is the same after a change was undone, although the object or its parts have new numbers then. It
/// reads all definitions, so [`schema`] goes first.
async fn meanings(
    server: &RunningPostgres,
    admin: &Session,
    master_user: &str,
) -> Result<Schema, EngineError> {
    // Privileges that were granted and revoked are listed, where the defaults were not.
    let acl = |column: &str, kind: &str, owner: &str| {
        format!(
            "ARRAY(SELECT it::text FROM unnest(coalesce({column}, acldefault({kind}, {owner}))) it ORDER BY 1)"
        )
    };
    let of_relation = acl(
        "relacl",
        "(CASE relkind WHEN 'S' THEN 's' ELSE 'r' END)::\"char\"",
        "relowner",
    );
    let catalogs = String::from_iter(CATALOGS.map(|name| {
        let (definition, rows) = match name {
            "pg_namespace" => (
                format!(
                    "to_jsonb(r) - 'nspacl', {}",
                    acl("nspacl", "'n'", "nspowner")
                ),
                "",
            ),
            "pg_proc" => (
                format!(
                    "to_jsonb(r) - 'proacl', {}",
                    acl("proacl", "'f'", "proowner")
                ),
                "",
            ),
            "pg_type" => (
                format!(
                    "to_jsonb(r) - 'typacl', {}",
                    acl("typacl", "'T'", "typowner")
                ),
                "",
            ),
            // The names of a foreign key's triggers have their numbers in them.
            "pg_trigger" => (
                String::from("r"),
                "WHERE NOT tgisinternal OR tgenabled <> 'O'",
            ),
            _ => (String::from("r"), ""),
        };
        format!(" UNION ALL SELECT tableoid, oid, concat({definition}) FROM {name} r {rows}")
    }));
    let query = format!(
        "SELECT concat(type, ' ', identity), object::int8, definitions FROM (
            SELECT catalog, object, array_agg(definition) AS definitions FROM ({}{catalogs}) d (catalog, object, definition)
            WHERE object >= 16384 OR catalog = 'pg_namespace'::regclass GROUP BY 1, 2
        ) d, pg_identify_object(catalog, object, 0) WHERE identity !~ '\\mpg_(temp|toast)'
        UNION ALL SELECT name, 0, ARRAY[digest] FROM ({LARGE_OBJECTS}) l (name, digest)",
        DEFINITIONS.replace("relacl", &of_relation)
    );
    let shared = SHARED.replace("datacl", &acl("datacl", "'d'", "datdba"));
    let shared = admin.rows(&shared, &[&master_user]).await?;
    let mut meanings = Schema::from_iter(shared.iter().map(|row| (row.get(0), row.get(1))));
    for (database, rows) in query_each_database(server, &query).await? {
        let numbered = rows.iter().filter(|row| row.get::<_, i64>(1) >= 16_384);
        let names =
            BTreeMap::from_iter(numbered.map(|row| (row.get::<_, i64>(1).to_string(), row.get(0))));
        for row in &rows {
            let parts = row.get::<_, Vec<&str>>(2).into_iter();
            let digest = parts
                .map(|it| fnv1a(by_names(it, &names).as_bytes()))
                .fold(0, u64::wrapping_add);
            meanings.insert(
                format!("{} in {database}", row.get::<_, &str>(0)),
                digest.to_string(),
            );
        }
    }
    Ok(meanings)
}

/// A catalog's row with objects' names in place of their numbers, and without the positions of words in the statement that made it.
fn by_names(definition: &str, names: &BTreeMap<String, &str>) -> String {
    let mut text = String::new();
    for part in definition
        .as_bytes()
        .chunk_by(|a, b| a.is_ascii_digit() == b.is_ascii_digit())
    {
        let part = String::from_utf8_lossy(part);
        let is_position = part.starts_with(|c: char| c.is_ascii_digit())
            && [":location ", ":stmt_location ", ":stmt_len "]
                .iter()
                .any(|field| text.ends_with(field));
        if !is_position {
            text += names.get(&*part).copied().unwrap_or(&part);
        }
    }
    text
}

/// The objects that differ from the baseline.
pub(super) async fn changed_objects(
    server: &RunningPostgres,
    admin: &Session,
    master_user: &str,
) -> Result<BTreeSet<String>, EngineError> {
    let (mut stored, mut meant) = (Schema::new(), Schema::new());
    for row in admin.rows(&format!("TABLE {BASELINE}"), &[]).await? {
        let name: &str = row.get(0);
        match name.strip_prefix(MEANING) {
            Some(name) => meant.insert(name.to_owned(), row.get(1)),
            None => stored.insert(name.to_owned(), row.get(1)),
        };
    }
    let differences = |before: &Schema, now: &Schema| {
        let names = before.keys().chain(now.keys());
        BTreeSet::from_iter(
            names
                .filter(|name| before.get(*name) != now.get(*name))
                .cloned(),
        )
    };
    let changed = differences(&stored, &schema(server, admin, master_user).await?);
    // An earlier release recorded no meanings.
    if changed.is_empty() || meant.is_empty() {
        return Ok(changed);
    }
    Ok(differences(
        &meant,
        &meanings(server, admin, master_user).await?,
    ))
}

pub(super) async fn record_baseline(
    server: &RunningPostgres,
    master_user: &str,
) -> Result<(), EngineError> {
    let admin = Session::open(server, ADMIN_DATABASE).await?;
    let stored = schema(server, &admin, master_user).await?;
    let meant = meanings(server, &admin, master_user).await?;
    let meant = meant
        .into_iter()
        .map(|(name, digest)| (format!("{MEANING}{name}"), digest));
    let (names, digests): (Vec<_>, Vec<_>) = stored.into_iter().chain(meant).unzip();
    admin.run(&format!("BEGIN; DROP TABLE IF EXISTS {BASELINE}; CREATE TABLE {BASELINE} (name text, digest text)")).await?;
    admin
        .rows(
            &format!("INSERT INTO {BASELINE} SELECT * FROM unnest($1::text[], $2::text[])"),
            &[&names, &digests],
        )
        .await?;
    admin.run("COMMIT").await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_definition_does_not_depend_on_numbers_and_positions() {
        let of =
            |number: &str, text| by_names(text, &BTreeMap::from([(number.to_owned(), "view é")]));
        let first = of("16400", "{RTE :relid 16400 :location 7 é 42}");
        assert_eq!(first, of("16500", "{RTE :relid 16500 :location 19 é 42}"));
        assert_ne!(first, of("16500", "{RTE :relid 16500 :location 7 é 43}"));
    }
}
