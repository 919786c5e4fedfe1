//! A read replica's replication filters, as its parameters ask for them.

use std::collections::BTreeMap;

use crate::admin::identifier;
use crate::flavour::Flavour;

const DO_DB: &str = "replicate_do_db";
const IGNORE_DB: &str = "replicate_ignore_db";
const DO_TABLE: &str = "replicate_do_table";
const WILD_DO_TABLE: &str = "replicate_wild_do_table";
const FILTERS: [&str; 6] = [
    DO_DB,
    DO_TABLE,
    WILD_DO_TABLE,
    IGNORE_DB,
    "replicate_ignore_table",
    "replicate_wild_ignore_table",
];
/// Patterns have backslashes, which this mode keeps as they are.
const PLAIN_LITERALS: &str = "SET SESSION sql_mode = 'NO_BACKSLASH_ESCAPES'";

/// Whether a parameter is a replication filter. Such a one must never reach a standby, a reader or a restore.
#[must_use]
pub fn is_filter(parameter: &str) -> bool {
    FILTERS.contains(&parameter.replace('-', "_").as_str())
}

/// The warning for a filter that lets a replica miss changes of accounts. The engines have no setting against that.
#[must_use]
pub fn filter_warning(parameter: &str) -> Option<String> {
    [DO_DB, IGNORE_DB].contains(&parameter).then(|| {
        format!(
            "With {parameter}, the read replica applies DROP USER, REVOKE and other statements only if their session's default \
             database passes the filter. Run USE mysql before you change accounts on the source, or filter by tables"
        )
    })
}

/// The entries of each filter that has some.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ReplicationFilters(BTreeMap<&'static str, Vec<String>>);

impl ReplicationFilters {
    /// The filters among these parameters. Also returns why any of them is left out.
    pub(crate) fn of(
        parameters: &BTreeMap<String, String>,
    ) -> (ReplicationFilters, BTreeMap<String, String>) {
        let mut filters = BTreeMap::new();
        let mut malformed = BTreeMap::new();
        for name in FILTERS {
            let entries = parameters
                .get(name)
                .into_iter()
                .flat_map(|it| it.split(','));
            let entries = entries.map(str::trim).filter(|entry| !entry.is_empty());
            let entries = Vec::from_iter(entries.map(str::to_owned));
            let is_bad = |entry: &&String| name.ends_with("_table") && table_of(entry).is_none();
            if let Some(bad) = entries.iter().find(is_bad) {
                let why = format!("{bad} is not of the form database.table");
                malformed.insert(name.to_owned(), why);
            } else if !entries.is_empty() {
                filters.insert(name, entries);
            }
        }
        // A list of what to replicate must not leave out the accounts and Quorate's own tables.
        if let Some(databases) = filters.get_mut(DO_DB) {
            databases.push(String::from("mysql"));
        }
        if filters.contains_key(DO_TABLE) || filters.contains_key(WILD_DO_TABLE) {
            let patterns = filters.entry(WILD_DO_TABLE).or_default();
            patterns.push(String::from("mysql.%"));
        }
        (ReplicationFilters(filters), malformed)
    }

    /// The statements that replace all of a server's filters with these. Its applier must be stopped.
    pub(crate) fn statements(&self, flavour: Flavour) -> [String; 2] {
        let clauses = FILTERS.map(|name| {
            let entries = self.0.get(name).map(Vec::as_slice).unwrap_or_default();
            if flavour == Flavour::Mariadb {
                return format!("GLOBAL {name} = {}", quote(&entries.join(",")));
            }
            let spelled = entries.iter().map(|entry| match table_of(entry) {
                _ if name.contains("_wild_") => quote(entry),
                Some((database, table)) if name.ends_with("_table") => {
                    format!("{}.{}", identifier(database), identifier(table))
                }
                _ => identifier(entry),
            });
            format!("{name} = ({})", Vec::from_iter(spelled).join(", "))
        });
        let verb = match flavour {
            Flavour::Mariadb => "SET",
            Flavour::Mysql => "CHANGE REPLICATION FILTER",
        };
        [
            PLAIN_LITERALS.to_owned(),
            format!("{verb} {}", clauses.join(", ")),
        ]
    }
}

fn table_of(entry: &str) -> Option<(&str, &str)> {
    let parts = entry.split_once('.');
    parts.filter(|(database, table)| !database.is_empty() && !table.is_empty())
}

fn quote(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn filters(parameters: &[(&str, &str)]) -> (ReplicationFilters, BTreeMap<String, String>) {
        let owned = parameters.iter();
        ReplicationFilters::of(&owned.map(|(n, v)| ((*n).into(), (*v).into())).collect())
    }

    #[test]
    fn accounts_are_replicated_whatever_is_listed() {
        let (listed, _) = filters(&[(DO_DB, "shop, blog"), (DO_TABLE, "shop.orders")]);
        assert_eq!(listed.0[DO_DB], ["shop", "blog", "mysql"]);
        assert_eq!(listed.0[WILD_DO_TABLE], ["mysql.%"]);
        assert_eq!(filters(&[(DO_DB, " ")]).0, ReplicationFilters::default());
    }

    #[test]
    fn a_table_without_its_database_is_left_out_with_its_filter() {
        let (listed, malformed) = filters(&[(DO_TABLE, "shop.a,orders")]);
        assert_eq!(listed, ReplicationFilters::default());
        assert!(malformed[DO_TABLE].starts_with("orders is not"));
    }

    #[test]
    fn names_stay_in_their_quotes() {
        let (listed, _) = filters(&[
            ("replicate_ignore_db", "a`.b"),
            ("replicate_ignore_table", "a.b`)"),
            ("replicate_wild_ignore_table", r"a.\_'%"),
        ]);
        let [_, mysql] = listed.statements(Flavour::Mysql);
        let tail = r"_db = (`a``.b`), replicate_ignore_table = (`a`.`b``)`), replicate_wild_ignore_table = ('a.\_''%')";
        assert!(mysql.ends_with(tail), "{mysql}");
        let [_, mariadb] = listed.statements(Flavour::Mariadb);
        assert!(mariadb.ends_with(r"= 'a.\_''%'"), "{mariadb}");
    }
}
