//! The configuration file of one server: all ours, written anew at each start and change.
//!
//! Invariants
//! - Settings that replication, durability or the administrator's access stand on cannot be overridden.
//! - No injection: a value cannot escape its quotes, nor a name its line.
//! - The server reads this file and no other (`--defaults-file`).

use std::collections::BTreeMap;
use std::fmt::Write;
use std::net::SocketAddr;
use std::path::Path;

use quorate_engines::logs::EngineLogKind;
use quorate_engines::token_logins::LoginServerAddress;
use quorate_engines::{EngineError, fnv1a};

use crate::applier_blockers;
use crate::base_settings::{self, CHARACTER_SET, LOADED};
use crate::flavour::Flavour;
use crate::parameter_translation::{READ_ONLY, is_on, option_name};
use crate::paths::MysqlPaths;
use crate::server_extensions::AddedServerExtensions;

/// The variable that enables scheduled events. It is always off on a replica.
pub(crate) const EVENT_SCHEDULER: &str = "event_scheduler";
/// MariaDB's default collation for `utf8mb4`, until version 11.4.
const MARIADB_COLLATION: &str = "utf8mb4_general_ci";

/// The role of a server in replication.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MysqlRole {
    /// The MySQL or MariaDB server accepts writes, and has each commit on its disk before it acknowledges it.
    Writer {
        /// Whether InnoDB's doublewrite buffer is on. It is needed unless a crash cannot tear a 16 KiB page.
        doublewrite: bool,
        /// Whether the storage persists writes in order. Commits then fsync only the binlog: InnoDB's redo log was written before
        /// it, and recovery finds in the binlog what to commit.
        in_order: bool,
        /// Whether the server is a replica. It then accepts no client writes, and logs the changes that it applies for its own
        /// replicas.
        replicates: bool,
        /// The server's role in semi-synchronous replication.
        pair: SemiSyncRole,
    },
    /// An Aurora cluster's reader. Its files are discarded after a crash, so it never fsyncs.
    Reader,
}

/// A server's role in semi-synchronous replication, where both servers have a commit before the client is answered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SemiSyncRole {
    /// The server does not use semi-synchronous replication, at least at startup.
    Apart,
    /// The primary, whose commits wait for the standby from startup on.
    Waits,
    /// The standby, which acknowledges the events that it receives.
    Answers,
    /// A semi-synchronous standby on a former primary's files. Its recovery rolls back unacknowledged transactions instead of
    /// committing them.
    Returns,
}

impl MysqlRole {
    /// Whether the server only replicates, and accepts no client writes.
    pub(crate) fn follows(self) -> bool {
        match self {
            MysqlRole::Writer { replicates, .. } => replicates,
            MysqlRole::Reader => true,
        }
    }

    /// Whether a primary relies on this server's semi-synchronous acknowledgements.
    pub(crate) fn acknowledges_commits(self) -> bool {
        matches!(
            self,
            MysqlRole::Writer {
                pair: SemiSyncRole::Answers | SemiSyncRole::Returns,
                ..
            }
        )
    }
}

/// The configuration of one MySQL or MariaDB server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MysqlConfig {
    /// The address on which the server listens for clients and replicas.
    pub listen: SocketAddr,
    /// Distinguishes the server from the other servers of its cluster: see [`server_id`].
    pub server_id: u32,
    /// The parameter group's values, by name. The caller leaves out parameters that name a file or an executable.
    pub parameters: BTreeMap<String, String>,
    /// The MySQL or MariaDB server's role in replication.
    pub role: MysqlRole,
    /// Whether the server starts read-only for clients, although it is a primary.
    pub reads_only: bool,
    /// The values that AWS's Aurora client drivers query from the server; none outside an Aurora cluster.
    pub aurora: Option<AuroraDriverInfo>,
    /// The node's LDAP server that verifies users' IAM tokens, if there is one.
    pub token_server: Option<LoginServerAddress>,
}

/// The values that AWS's Aurora client drivers query from a server.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AuroraDriverInfo {
    /// The DB instance identifier.
    pub instance: String,
    /// The result of `aurora_version()`.
    pub version: String,
    /// The cluster's running instances, as `NAME SESSION LAG_MS,…`, the writer first. An unknown lag is left out.
    pub members: String,
}

/// Derives a replication `server_id` from the id of a DB instance's or cluster's member server.
#[must_use]
pub fn server_id(member: &str) -> u32 {
    let hash = fnv1a(member.as_bytes());
    let folded = (hash >> 32) as u32 ^ (hash & 0xFFFF_FFFF) as u32;
    folded.max(1)
}

impl MysqlConfig {
    /// The text of `my.cnf`.
    ///
    /// # Errors
    /// [`EngineError::Parameter`] for a value that cannot be written.
    pub(crate) fn render(
        &self,
        flavour: Flavour,
        paths: &MysqlPaths,
        additions: &AddedServerExtensions,
    ) -> Result<String, EngineError> {
        let owned: BTreeMap<String, String> =
            self.owned(flavour, paths, additions).into_iter().collect();
        let mut settings: BTreeMap<String, String> = base_settings::defaults(flavour)
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .collect();
        for (name, value) in &self.parameters {
            check_name(name)?;
            let Some(option) = option_name(name, value) else {
                continue;
            };
            // Write each setting's name only once, so that Quorate's enforced settings take precedence over the parameter group's.
            let is_set_here = settings.contains_key(name)
                || name == "collation_server"
                || owned.contains_key(name);
            settings.insert(
                if is_set_here { name.clone() } else { option },
                value.clone(),
            );
        }
        if !self.collation_fits() {
            settings.remove("collation_server");
        }
        // Pin the default collation: later MariaDB versions changed it, and existing databases must keep theirs.
        if flavour == Flavour::Mariadb
            && settings
                .get("character_set_server")
                .is_some_and(|set| set == CHARACTER_SET)
        {
            let collation = settings.entry(String::from("collation_server"));
            collation.or_insert_with(|| MARIADB_COLLATION.to_owned());
        }
        if self.role == MysqlRole::Reader {
            settings.extend(applier_blockers::settings(&self.parameters));
        }
        settings.extend(owned);
        let mut text = format!(
            "# Written by Quorate at each start and change: changes here are lost.\n[{}]\n",
            flavour.server()
        );
        for (name, value) in settings {
            let _ = writeln!(text, "{name} = {}", quote(&name, &value)?);
        }
        Ok(text)
    }

    /// Whether the configured collation belongs to the configured character set; otherwise the server cannot start. The two may
    /// come from different parameter groups.
    pub(crate) fn collation_fits(&self) -> bool {
        let get = |name: &str| self.parameters.get(name).map(String::as_str);
        let set = get("character_set_server").unwrap_or(CHARACTER_SET);
        get("collation_server").is_none_or(|collation| {
            collation == set
                || collation
                    .strip_prefix(set)
                    .is_some_and(|rest| rest.starts_with('_'))
        })
    }

    /// Whether the parameter group makes the server read-only.
    fn is_frozen(&self) -> bool {
        self.parameters
            .get(READ_ONLY)
            .is_some_and(|value| is_on(value))
    }

    fn owned(
        &self,
        flavour: Flavour,
        paths: &MysqlPaths,
        additions: &AddedServerExtensions,
    ) -> Vec<(String, String)> {
        let path = |path: &Path| path.to_string_lossy().into_owned();
        let tls = paths.server_tls();
        let standing = base_settings::owned(flavour);
        let mut owned: Vec<(&str, String)> = standing
            .map(|(name, value)| (name, value.to_owned()))
            .collect();
        owned.extend([
            ("datadir", path(&paths.data())),
            ("socket", path(&paths.socket())),
            ("pid_file", path(&paths.tmp().join("mariadb.pid"))),
            ("tmpdir", path(&paths.tmp())),
            (flavour.word("slave_load_tmpdir"), path(&paths.tmp())),
            // Restrict SQL's file access to the server's temporary folder.
            ("secure_file_priv", path(&paths.tmp())),
            ("init_file", path(&paths.init_file())),
            ("bind_address", self.listen.ip().to_string()),
            ("port", self.listen.port().to_string()),
            ("server_id", self.server_id.to_string()),
            (
                "slow_query_log_file",
                path(&EngineLogKind::SlowQuery.below(paths.home())),
            ),
            (
                "general_log_file",
                path(&EngineLogKind::General.below(paths.home())),
            ),
            ("ssl_ca", path(&tls.ca)),
            ("ssl_cert", path(&tls.cert)),
            ("ssl_key", path(&tls.key)),
        ]);
        if flavour == Flavour::Mysql {
            // Keep session temporary tablespaces outside the data folder too: they need not be preserved.
            owned.push(("innodb_temp_tablespaces_dir", path(&paths.tmp())));
        }
        // The values of `innodb_flush_log_at_trx_commit`: 1 fsyncs the redo log at each commit, 2 only writes it, and 0 does
        // neither.
        let (innodb_log, binary_log, doublewrite, replicates, pair) = match self.role {
            MysqlRole::Writer {
                doublewrite,
                in_order,
                replicates,
                pair,
            } => (
                if in_order { "2" } else { "1" },
                "1",
                doublewrite,
                replicates,
                pair,
            ),
            MysqlRole::Reader => ("0", "0", false, false, SemiSyncRole::Apart),
        };
        let reads = self.role == MysqlRole::Reader;
        let follows = reads || replicates;
        if let Some(collations) = &additions.collations {
            owned.push(("character_sets_dir", path(collations)));
        }
        owned.extend(self.of_plugins(flavour, additions, follows));
        owned.extend([
            ("innodb_flush_log_at_trx_commit", innodb_log.to_owned()),
            ("sync_binlog", binary_log.to_owned()),
            ("innodb_doublewrite", on_off(doublewrite).to_owned()),
            (
                READ_ONLY,
                on_off(follows || self.reads_only || self.is_frozen()).to_owned(),
            ),
            (
                flavour.word("log_slave_updates"),
                on_off(replicates).to_owned(),
            ),
            // A reader also applies events that carry its own server id. GTIDs already keep it from applying any twice.
            ("replicate_same_server_id", on_off(reads).to_owned()),
        ]);
        if follows {
            owned.push((EVENT_SCHEDULER, String::from("OFF")));
        }
        owned.extend(semi_sync_settings(flavour, pair));
        if additions.in_step.is_none() && !reads {
            // A semi-synchronous acknowledgement must mean that the event is on disk. An Aurora reader sends none.
            owned.push(("sync_relay_log", String::from("1")));
        }
        let owned = owned.into_iter();
        owned
            .map(|(name, value)| (name.to_owned(), value))
            .collect()
    }

    /// The `my.cnf` settings for Quorate's MySQL and MariaDB plugins.
    fn of_plugins(
        &self,
        flavour: Flavour,
        additions: &AddedServerExtensions,
        follows: bool,
    ) -> Vec<(&'static str, String)> {
        let mut owned = Vec::new();
        if let Some(plugins) = &additions.plugins {
            if plugins.limits {
                // Make the `rds_limits` plugin permanent, or users could uninstall it.
                owned.push(("rds_limits", String::from("FORCE_PLUS_PERMANENT")));
                owned.push(("rds_limits_follows", on_off(follows).to_owned()));
                owned.extend(
                    self.aurora
                        .as_ref()
                        .map(|_| ("rds_limits_may_kill", String::from("ON"))),
                );
            }
            owned.extend([
                ("plugin_dir", plugins.folder.to_string_lossy().into_owned()),
                (
                    LOADED,
                    [base_settings::loaded(flavour), &plugins.files()].concat(),
                ),
            ]);
        }
        if let Some(login_server) = self
            .token_server
            .as_ref()
            .filter(|_| additions.plugins.is_some())
        {
            let login_server = format!("{} {}", login_server.port, login_server.member);
            owned.push(("loose_awsauthenticationplugin_desk", login_server));
        }
        if let Some(aurora) = &self.aurora {
            owned.extend([
                ("loose_aurora_server_id", aurora.instance.clone()),
                ("loose_aurora_version", aurora.version.clone()),
                ("loose_aurora_members", aurora.members.clone()),
                ("loose_aurora_reads", on_off(follows).to_owned()),
            ]);
        }
        owned
    }
}

/// The semi-synchronous replication settings for a server's role.
fn semi_sync_settings(flavour: Flavour, pair: SemiSyncRole) -> Vec<(&'static str, String)> {
    let answers = matches!(pair, SemiSyncRole::Answers | SemiSyncRole::Returns);
    let mut settings = vec![
        (
            flavour.word("rpl_semi_sync_master_enabled"),
            on_off(pair == SemiSyncRole::Waits),
        ),
        (flavour.word("rpl_semi_sync_slave_enabled"), on_off(answers)),
    ];
    if pair == SemiSyncRole::Returns && flavour == Flavour::Mariadb {
        settings.push(("loose_init_rpl_role", "SLAVE"));
    }
    let settings = settings.into_iter();
    settings
        .map(|(name, value)| (name, value.to_owned()))
        .collect()
}

fn on_off(on: bool) -> &'static str {
    if on { "ON" } else { "OFF" }
}

/// Validates a parameter name, which appears unquoted in the option file and in SQL.
fn check_name(name: &str) -> Result<(), EngineError> {
    if name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_') {
        return Ok(());
    }
    Err(EngineError::Parameter {
        parameter: name.to_owned(),
        why: String::from("names are letters, digits and `_`"),
    })
}

/// Quotes a value for the option file, in which a backslash escapes and a quote ends the value.
fn quote(name: &str, value: &str) -> Result<String, EngineError> {
    let bad = |c: char| c.is_control() || matches!(c, '"' | '\\');
    if value.contains(bad) {
        return Err(EngineError::Parameter {
            parameter: name.to_owned(),
            why: String::from("it has a quote, a backslash or a control character in it"),
        });
    }
    Ok(format!("\"{value}\""))
}

#[cfg(test)]
#[path = "config_tests.rs"]
mod tests;
