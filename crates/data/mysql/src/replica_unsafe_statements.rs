//! Detects statements after which replicas differ slightly from their source, in a way that no check finds. Users are warned of
//! them.

use std::collections::BTreeSet;
use std::fmt;

use quorate_engines::EngineError;

use crate::binlog_statement_scan::scan_through;
use crate::flavour::Flavour;
use crate::running_server::RunningMysql;
use crate::statement_tokens::StatementTokens;

/// The comment on the `DROP` that MariaDB logs when a `CREATE OR REPLACE TABLE` drops the old table and then fails.
const FAILED_REPLACEMENT: &[u8] = b"/* Generated to handle failed CREATE OR REPLACE */";
/// Queries for a stored routine whose definer lacks privileges on it. A replica's applier would have granted them, and so would
/// differ.
const UNGRANTED: &str = "SELECT 1 FROM mysql.proc p JOIN mysql.user u ON CONCAT(u.User, '@', u.Host) = BINARY p.definer \
    WHERE p.db NOT IN ('mysql', 'sys') AND 'N' IN (u.Execute_priv, u.Alter_routine_priv) \
    AND NOT EXISTS (SELECT 1 FROM mysql.db d WHERE d.User = u.User AND d.Host = u.Host AND p.db LIKE d.Db \
        AND d.Execute_priv = 'Y' AND d.Alter_routine_priv = 'Y') \
    AND NOT EXISTS (SELECT 1 FROM mysql.procs_priv g WHERE g.User = u.User AND g.Host = u.Host AND g.Db = p.db \
        AND g.Routine_name = p.name) LIMIT 1";

/// A way in which replicas may differ from their source. Shown as a sentence for users.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ReplicaDivergenceHazard {
    /// A table uses the MEMORY storage engine.
    MemoryTable,
    /// MariaDB: a table is versioned by transaction ids.
    VersioningByTransaction,
    /// MariaDB: a `CREATE OR REPLACE TABLE` has failed.
    FailedReplacement,
    /// MariaDB: a routine was created for a definer without privileges on it.
    RoutineOfAnother,
}

impl fmt::Display for ReplicaDivergenceHazard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            ReplicaDivergenceHazard::MemoryTable => {
                "A table has the engine MEMORY. Standbys, read replicas and restores may lack its rows, also after ALTER TABLE \
                 has given it another engine"
            }
            ReplicaDivergenceHazard::VersioningByTransaction => {
                "A table is versioned by transaction ids. Standbys, read replicas and restores have other ids: use versioning by \
                 timestamp"
            }
            ReplicaDivergenceHazard::FailedReplacement => {
                "A CREATE OR REPLACE TABLE has failed and dropped the old table. A restore across a later failover may still have \
                 that table: run DROP TABLE IF EXISTS for it"
            }
            ReplicaDivergenceHazard::RoutineOfAnother => {
                "The definer of a new routine may not run or alter it. On standbys, read replicas and restores that user may: \
                 grant the user EXECUTE and ALTER ROUTINE to make them equal"
            }
        })
    }
}

/// The risks of replica divergence (caveats) in the statements that a primary has logged since the last call.
///
/// # Errors
/// [`EngineError::Io`], [`EngineError::Mysql`], [`EngineError::Timeout`].
pub async fn logged_caveats(
    server: &RunningMysql,
) -> Result<BTreeSet<ReplicaDivergenceHazard>, EngineError> {
    const DOING: &str = "look for routines of other definers";
    let mut found = scan_through(server, caveat_of, Ok).await?;
    // The binlog names a stored routine's definer but not its creator. So check the grant tables for a definer that really lacks
    // privileges.
    if found.contains(&ReplicaDivergenceHazard::RoutineOfAnother)
        && server.ask(DOING, UNGRANTED).await?.is_empty()
    {
        found.remove(&ReplicaDivergenceHazard::RoutineOfAnother);
    }
    Ok(found)
}

fn caveat_of(flavour: Flavour, statement: &[u8]) -> Option<ReplicaDivergenceHazard> {
    if statement.ends_with(FAILED_REPLACEMENT) {
        return Some(ReplicaDivergenceHazard::FailedReplacement);
    }
    let mut words = StatementTokens::of(statement);
    let verb = words
        .next()
        .filter(|verb| verb == "create" || verb == "alter")?;
    let is_prefix = |word: &String| {
        word.starts_with('`')
            || [
                "or",
                "replace",
                "online",
                "ignore",
                "definer",
                "=",
                "@",
                "aggregate",
            ]
            .contains(&&**word)
    };
    match &*words.find(|word| !is_prefix(word))? {
        "table" => caveat_of_table(words),
        "procedure" | "function" if verb == "create" && flavour == Flavour::Mariadb => {
            Some(ReplicaDivergenceHazard::RoutineOfAnother)
        }
        _ => None,
    }
}

fn caveat_of_table(words: StatementTokens<'_>) -> Option<ReplicaDivergenceHazard> {
    let mut previous = String::new();
    let mut is_bigint = false;
    for word in words.filter(|word| word != "=") {
        match (&*previous, word.trim_start_matches('`')) {
            ("engine", "memory" | "heap") => return Some(ReplicaDivergenceHazard::MemoryTable),
            ("row", "start") if is_bigint => {
                return Some(ReplicaDivergenceHazard::VersioningByTransaction);
            }
            (_, "bigint") => is_bigint = true,
            (_, ",") => is_bigint = false,
            _ => {}
        }
        previous = word;
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn statements_are_distinguished() {
        for (sql, caveat) in [
            (
                "CREATE TABLE t (n int) ENGINE=MEMORY",
                Some(ReplicaDivergenceHazard::MemoryTable),
            ),
            (
                "alter online table t engine 'heap'",
                Some(ReplicaDivergenceHazard::MemoryTable),
            ),
            (
                "CREATE TABLE t (engine text, memory int) COMMENT 'engine = memory'",
                None,
            ),
            (
                "CREATE OR REPLACE TABLE t (a bigint(20) unsigned GENERATED ALWAYS AS ROW START)",
                Some(ReplicaDivergenceHazard::VersioningByTransaction),
            ),
            (
                "CREATE TABLE t (id bigint, a timestamp(6) AS ROW START)",
                None,
            ),
            (
                "DROP TABLE IF EXISTS `shop`.`t`/* Generated to handle failed CREATE OR REPLACE */",
                Some(ReplicaDivergenceHazard::FailedReplacement),
            ),
            (
                "CREATE DEFINER=`a`@`%` PROCEDURE `p`() CREATE TABLE t (n int) ENGINE=MEMORY",
                Some(ReplicaDivergenceHazard::RoutineOfAnother),
            ),
            ("ALTER PROCEDURE p COMMENT 'new'", None),
        ] {
            assert_eq!(caveat_of(Flavour::Mariadb, sql.as_bytes()), caveat, "{sql}");
        }
    }
}
