//! The blue side's schema when its deployment began, kept in the administrator's database, and what has changed since.

use std::collections::{BTreeMap, BTreeSet};

use quorate_engines::{EngineError, fnv1a};

use super::baseline_catalogs::SchemaBaselineQueries;
use super::session::{CutoverSession, query_each_database};
use crate::{ADMIN_DATABASE, RunningPostgres};

pub(super) const BASELINE: &str = "public.blue_green_baseline";
/// The prefix of the names of [`SchemaFingerprintReader::definition_digests`] in the baseline.
const MEANING: &str = "meaning of ";
/// The name under which a database's large objects count as one.
const LARGE_OBJECTS: &str = "the large objects";

/// A database schema's fingerprint: a digest for each object, keyed by the object's description.
type SchemaFingerprint = BTreeMap<String, String>;

struct SchemaFingerprintReader<'a> {
    server: &'a RunningPostgres,
    admin: &'a CutoverSession,
    master_user: &'a str,
    coverage: SchemaBaselineQueries,
}

/// SQL for a list of privileges that is the same after some were granted and revoked. Those are listed, where the defaults were not.
fn acl(column: &str, kind: &str, owner: &str) -> String {
    format!(
        "ARRAY(SELECT it::text FROM unnest(coalesce({column}, acldefault({kind}, {owner}))) it ORDER BY 1)"
    )
}

/// A part of the query of [`SchemaFingerprintReader::definition_digests`], for one catalog.
fn definition_query_for(catalog: &str) -> String {
    let with_acl =
        |column, kind, owner| format!("to_jsonb(r) - '{column}', {}", acl(column, kind, owner));
    let definition = match catalog {
        "pg_namespace" => with_acl("nspacl", "'n'", "nspowner"),
        "pg_proc" => with_acl("proacl", "'f'", "proowner"),
        "pg_type" => with_acl("typacl", "'T'", "typowner"),
        "pg_language" => with_acl("lanacl", "'l'", "lanowner"),
        "pg_foreign_server" => with_acl("srvacl", "'S'", "srvowner"),
        "pg_foreign_data_wrapper" => with_acl("fdwacl", "'F'", "fdwowner"),
        _ => String::from("r"),
    };
    let rows = match catalog {
        // The names of a foreign key's triggers have their numbers in them.
        "pg_trigger" => "WHERE NOT tgisinternal OR tgenabled <> 'O'",
        _ => "",
    };
    format!(" UNION ALL SELECT tableoid, oid, concat({definition}) FROM {catalog} r {rows}")
}

impl SchemaFingerprintReader<'_> {
    async fn shared(&self, query: &str) -> Result<SchemaFingerprint, EngineError> {
        let rows = self.admin.rows(query, &[&self.master_user]).await?;
        Ok(rows.iter().map(|row| (row.get(0), row.get(1))).collect())
    }

    /// Runs a query of names and digests in each database.
    async fn of_databases(&self, query: &str) -> Result<SchemaFingerprint, EngineError> {
        let mut schema = SchemaFingerprint::new();
        for (database, rows) in query_each_database(self.server, query).await? {
            for row in rows {
                let name: &str = row.get(0);
                schema.insert(format!("{name} in {database}"), row.get(1));
            }
        }
        Ok(schema)
    }

    /// A digest of each object's rows as they are stored.
    async fn row_digests(&self) -> Result<SchemaFingerprint, EngineError> {
        let catalogs = self.coverage.catalogs.iter();
        let catalogs = String::from_iter(
            catalogs
                .map(|name| format!(" UNION ALL SELECT tableoid, oid, concat(r) FROM {name} r")),
        );
        let query = format!(
            "SELECT concat(type, ' ', identity), digest::text FROM (
                SELECT catalog, object, sum(hashtextextended(definition COLLATE \"C\", 0)) AS digest
                FROM ({}{catalogs}) d (catalog, object, definition) WHERE object >= 16384 OR catalog = 'pg_namespace'::regclass GROUP BY 1, 2
            ) d, pg_identify_object(catalog, object, 0) WHERE identity !~ '\\mpg_(temp|toast)'
            UNION ALL SELECT '{LARGE_OBJECTS}', concat(count(*), ' ', sum(hashtextextended(concat(id, ' ', xmin), 0)))
            FROM (SELECT loid, xmin FROM pg_largeobject UNION ALL SELECT oid, xmin FROM pg_largeobject_metadata) r (id, xmin)",
            self.coverage.definitions
        );
        let mut schema = self.shared(&self.coverage.shared).await?;
        schema.extend(self.of_databases(&query).await?);
        Ok(schema)
    }

    /// A digest of each object that is the same after a change was undone, although the object or its parts have new numbers then.
    /// It reads all definitions, so [`Self::row_digests`] goes first. Large objects are left to [`Self::large_objects`].
    async fn definition_digests(&self) -> Result<SchemaFingerprint, EngineError> {
        let kind = "(CASE relkind WHEN 'S' THEN 's' ELSE 'r' END)::\"char\"";
        let SchemaBaselineQueries {
            catalogs,
            definitions,
            shared,
        } = &self.coverage;
        let query = format!(
            "SELECT concat(type, ' ', identity), object::int8, definitions FROM (
                SELECT catalog, object, array_agg(definition) AS definitions FROM ({}{}) d (catalog, object, definition)
                WHERE object >= 16384 OR catalog = 'pg_namespace'::regclass GROUP BY 1, 2
            ) d, pg_identify_object(catalog, object, 0) WHERE identity !~ '\\mpg_(temp|toast)'",
            definitions.replace("relacl", &acl("relacl", kind, "relowner")),
            String::from_iter(catalogs.iter().map(|name| definition_query_for(name))),
        );
        let shared = shared.replace("datacl", &acl("datacl", "'d'", "datdba"));
        let mut meanings = self.shared(&shared).await?;
        for (database, rows) in query_each_database(self.server, &query).await? {
            let numbered = rows.iter().filter(|row| row.get::<_, i64>(1) >= 16_384);
            let names = BTreeMap::from_iter(
                numbered.map(|row| (row.get::<_, i64>(1).to_string(), row.get(0))),
            );
            for row in &rows {
                let parts = row.get::<_, Vec<&str>>(2).into_iter();
                let digest = parts
                    .map(|it| fnv1a(by_names(it, &names).as_bytes()))
                    .fold(0, u64::wrapping_add);
                let name: &str = row.get(0);
                meanings.insert(format!("{name} in {database}"), digest.to_string());
            }
        }
        Ok(meanings)
    }

    /// A digest of the content, owners and privileges of each database's large objects.
    async fn large_objects(&self) -> Result<SchemaFingerprint, EngineError> {
        let query = format!(
            "SELECT '{LARGE_OBJECTS}', concat(count(*), ' ', sum(hashtextextended(part COLLATE \"C\", 0))) FROM (
                SELECT concat((loid, pageno, md5(data))) FROM pg_largeobject
                UNION ALL SELECT concat((oid, lomowner, {})) FROM pg_largeobject_metadata) r (part)",
            acl("lomacl", "'L'", "lomowner")
        );
        self.of_databases(&query).await
    }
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

fn differences(before: &SchemaFingerprint, now: &SchemaFingerprint) -> BTreeSet<String> {
    let names = before.keys().chain(now.keys());
    let differing = names.filter(|name| before.get(*name) != now.get(*name));
    differing.cloned().collect()
}

/// The objects that differ from the baseline.
pub(super) async fn changed_objects(
    server: &RunningPostgres,
    admin: &CutoverSession,
    master_user: &str,
) -> Result<BTreeSet<String>, EngineError> {
    let (mut stored, mut meant) = (SchemaFingerprint::new(), SchemaFingerprint::new());
    for row in admin.rows(&format!("TABLE {BASELINE}"), &[]).await? {
        let name: &str = row.get(0);
        match name.strip_prefix(MEANING) {
            Some(name) => meant.insert(name.to_owned(), row.get(1)),
            None => stored.insert(name.to_owned(), row.get(1)),
        };
    }
    let is_of_first_release = meant.is_empty();
    let reader = SchemaFingerprintReader {
        server,
        admin,
        master_user,
        coverage: if is_of_first_release {
            SchemaBaselineQueries::of_first_release()
        } else {
            SchemaBaselineQueries::complete(admin).await?
        },
    };
    let changed = differences(&stored, &reader.row_digests().await?);
    if changed.is_empty() || is_of_first_release {
        return Ok(changed);
    }
    let mut meanings = reader.definition_digests().await?;
    if changed.iter().any(|name| name.starts_with(LARGE_OBJECTS)) {
        meanings.extend(reader.large_objects().await?);
    } else {
        meant.retain(|name, _| !name.starts_with(LARGE_OBJECTS));
    }
    Ok(differences(&meant, &meanings))
}

pub(super) async fn record_baseline(
    server: &RunningPostgres,
    master_user: &str,
) -> Result<(), EngineError> {
    let admin = &CutoverSession::open(server, ADMIN_DATABASE).await?;
    let reader = SchemaFingerprintReader {
        server,
        admin,
        master_user,
        coverage: SchemaBaselineQueries::complete(admin).await?,
    };
    let stored = reader.row_digests().await?;
    let meant = reader.definition_digests().await?.into_iter();
    let meant = meant
        .chain(reader.large_objects().await?)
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
