//! The configuration files of one server: all ours, written anew at each start and reload.
//!
//! Invariants
//! - Settings that replication, fencing or the administrator's access stand on cannot be
//!   overridden.
//! - No injection: a value cannot escape its quotes, nor a name its line.
//! - Nobody but the administrator logs in through the socket; the administrator through nothing else.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::net::SocketAddr;
use std::path::Path;

use quorate_engines::token_logins::TokenLoginMode;
use quorate_engines::{
    EngineError, EngineOsAccount, MemberPaths, TlsFiles, durable_files, user_ids,
};

use crate::bundled_preload_libraries::PreloadModulePaths;
use crate::conninfo::UpstreamSettings;
use crate::preload_list::preloaded;
use crate::shared_standby::PAUSE_COMMAND;
use crate::token_users::token_rules;
use crate::{ADMIN_DATABASE, ADMIN_ROLE, REPLICATION_ROLE};

/// The least number of walsenders and slots: fifteen replicas, a standby, copies under way, and a
/// reserve.
pub(crate) const REPLICATION_LINKS_MIN: u32 = 25;

/// Quorate's default PostgreSQL settings, which the parameter group can override.
const DEFAULTS: [(&str, &str); 12] = [
    // Run pg_cron's jobs in background workers. Otherwise it would connect as each job's user, without a password.
    ("cron.use_background_workers", "on"),
    ("log_line_prefix", "%m [%p] %q%u@%d "),
    ("max_slot_wal_keep_size", "16GB"),
    ("password_encryption", "scram-sha-256"),
    ("shared_buffers", "128MB"),
    ("tcp_keepalives_count", "3"),
    ("tcp_keepalives_idle", "5"),
    ("tcp_keepalives_interval", "1"),
    ("timezone", "UTC"),
    ("wal_keep_size", "256MB"),
    ("wal_receiver_timeout", "5s"),
    // AWS's default, which applies to users' replication connections. Our replicas set their own timeout (`conninfo`).
    ("wal_sender_timeout", "30s"),
];

/// The parameter that Quorate's modules share with the user's own libraries.
pub(crate) const PRELOAD: &str = "shared_preload_libraries";

/// A custom setting that is on while all client connections are rejected. PostgreSQL itself gives it no meaning.
pub(crate) const CLOSED: &str = "rds.closed";
/// The configuration file's directives, which must not be accepted as setting names.
const DIRECTIVES: [&str; 3] = ["include", "include_dir", "include_if_exists"];

/// The configuration of one PostgreSQL server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PostgresConfig {
    /// The address on which the server listens for clients and replicas.
    pub listen: SocketAddr,
    /// The name shown in process titles.
    pub cluster_name: String,
    /// The parameter group's values, as PostgreSQL settings. Settings that Quorate enforces are ignored here.
    pub parameters: BTreeMap<String, String>,
    /// Certificate and key of the server, and the authority that certificates of followers come
    /// from.
    pub tls: TlsFiles,
    /// Whether clients must use TLS (`rds.force_ssl`).
    pub force_ssl: bool,
    /// The IAM token authentication settings, for members of the role `rds_iam`.
    pub token_logins: TokenLoginMode,
    /// The server to follow; `None` for one that takes writes.
    pub upstream: Option<UpstreamSettings>,
    /// Whether the server starts in standby mode without an `upstream`. It then replays its local WAL, and accepts no writes.
    pub waits_for_upstream: bool,
    /// The application name of the follower that each commit waits for.
    pub synchronous_standby: Option<String>,
    /// PostgreSQL's `full_page_writes`. It is off only where a crash cannot tear a page.
    pub full_page_writes: bool,
    /// Whether the server is an Aurora-style standby, which shares its primary's data files (`shared_standby`).
    pub shares_files: bool,
}

/// Whether `/dev/shm` is too small for parallel queries, as with a container's 64 MB. System V shared memory has no such limit.
static HAS_LITTLE_SHARED_MEMORY: std::sync::LazyLock<bool> = std::sync::LazyLock::new(|| {
    !nix::sys::statvfs::statvfs("/dev/shm")
        .is_ok_and(|found| found.blocks() * found.fragment_size() >= 1 << 30)
});

impl PostgresConfig {
    /// The text of `postgresql.conf`, for a server that loads `modules` first.
    ///
    /// # Errors
    /// [`EngineError::Parameter`] for a name or value that cannot be written.
    pub(crate) fn render(
        &self,
        paths: &MemberPaths,
        modules: &PreloadModulePaths,
    ) -> Result<String, EngineError> {
        let mut owned = self.owned(paths);
        owned.extend(self.owned_while_sharing());
        if modules.in_order().next().is_some() {
            let mut requested = self.parameters.iter();
            let requested = requested.find(|(name, _)| name.eq_ignore_ascii_case(PRELOAD));
            let list = preloaded(
                modules.in_order(),
                requested.map(|(_, value)| value.as_str()),
            );
            owned.insert(PRELOAD, list);
        }
        let mut settings: BTreeMap<String, &str> = BTreeMap::new();
        // Setting names are case-insensitive, so normalize them: no other spelling may get past the settings that we enforce.
        settings.extend(
            DEFAULTS
                .iter()
                .map(|(name, value)| ((*name).to_owned(), *value)),
        );
        settings.extend(
            self.parameters
                .iter()
                .map(|(n, v)| (n.to_ascii_lowercase(), v.as_str())),
        );
        settings.extend(
            owned
                .iter()
                .map(|(name, value)| ((*name).to_owned(), value.as_str())),
        );
        let mut text =
            String::from("# Written by Quorate at each start and reload: changes here are lost.\n");
        for (name, value) in settings {
            check_name(&name)?;
            let _ = writeln!(text, "{name} = {}", quote(&name, value)?);
        }
        Ok(text)
    }

    /// Whether the configured WAL level supports logical replication.
    #[must_use]
    pub fn is_logical(&self) -> bool {
        let logical = self.parameters.get("rds.logical_replication");
        logical.is_some_and(|v| matches!(v.as_str(), "1" | "on" | "true" | "yes"))
    }

    /// The PostgreSQL settings that Quorate enforces. A parameter group cannot override them.
    fn owned(&self, paths: &MemberPaths) -> BTreeMap<&'static str, String> {
        let path = |path: &Path| path.to_string_lossy().into_owned();
        let standby = |name: &String| format!("FIRST 1 (\"{}\")", name.replace('"', "\"\""));
        let mut owned: BTreeMap<&'static str, String> = [
            ("fsync", "on"),
            (
                "full_page_writes",
                if self.full_page_writes { "on" } else { "off" },
            ),
            ("hot_standby", "on"),
            ("lc_messages", "C"),
            ("log_destination", "stderr"),
            ("logging_collector", "off"),
            ("recovery_target_timeline", "latest"),
            ("restart_after_crash", "on"),
            ("ssl", "on"),
            ("ssl_crl_file", ""),
            ("unix_socket_permissions", "0700"),
            ("wal_log_hints", "on"),
            ("wal_receiver_status_interval", "1s"),
            ("wal_retrieve_retry_interval", "200ms"),
        ]
        .into_iter()
        .map(|(name, value)| (name, value.to_owned()))
        .collect();
        if *HAS_LITTLE_SHARED_MEMORY {
            owned.insert("dynamic_shared_memory_type", String::from("sysv"));
        }
        let logical = self.is_logical();
        // PostgreSQL ignores these two RDS settings, but tools and runbooks read them with SHOW.
        for (name, is_on) in [
            ("rds.force_ssl", self.force_ssl),
            ("rds.logical_replication", logical),
        ] {
            owned.insert(name, String::from(if is_on { "on" } else { "off" }));
        }
        owned.insert(
            "wal_level",
            String::from(if logical { "logical" } else { "replica" }),
        );
        for name in ["max_wal_senders", "max_replication_slots"] {
            let requested = self
                .parameters
                .get(name)
                .and_then(|value| value.parse().ok());
            owned.insert(
                name,
                requested
                    .unwrap_or(0)
                    .max(REPLICATION_LINKS_MIN)
                    .to_string(),
            );
        }
        owned.insert("cluster_name", self.cluster_name.clone());
        owned.insert("listen_addresses", self.listen.ip().to_string());
        owned.insert("port", self.listen.port().to_string());
        owned.insert("unix_socket_directories", path(paths.socket()));
        owned.insert("hba_file", path(&paths.data().join("pg_hba.conf")));
        owned.insert("ident_file", path(&paths.data().join("pg_ident.conf")));
        owned.insert("ssl_cert_file", path(&self.tls.cert));
        owned.insert("ssl_key_file", path(&self.tls.key));
        owned.insert("ssl_ca_file", path(&self.tls.ca));
        let follow = self.upstream.as_ref();
        owned.insert(
            "primary_conninfo",
            follow.map(UpstreamSettings::conninfo).unwrap_or_default(),
        );
        let slot = follow.and_then(|upstream| upstream.slot.clone());
        owned.insert("primary_slot_name", slot.unwrap_or_default());
        let names = self.synchronous_standby.as_ref().map(standby);
        owned.insert("synchronous_standby_names", names.unwrap_or_default());
        owned
    }

    fn owned_while_sharing(&self) -> impl Iterator<Item = (&'static str, String)> {
        // No restart after a crash: the shared files are ahead of this standby's control file, so recovery would admit queries
        // too early.
        let always = [
            ("restart_after_crash", "off"),
            ("recovery_end_command", PAUSE_COMMAND),
            // With `open_datasync`, a WAL write and its sync take one FUSE request.
            ("wal_sync_method", "open_datasync"),
        ];
        // Keep no extra WAL on a standby that shares its primary's files: it would need a private copy of each segment that the
        // primary has removed.
        let following = self.upstream.as_ref().map(|_| ("wal_keep_size", "0"));
        let settings = always
            .into_iter()
            .chain(following)
            .filter(|_| self.shares_files);
        settings.map(|(name, value)| (name, value.to_owned()))
    }

    /// The text of `pg_hba.conf`.
    #[must_use]
    pub fn render_hba(&self) -> String {
        let mut rules = vec![
            format!("local   all         {ADMIN_ROLE}      peer map=quorate"),
            String::from("local   all         all                reject"),
            format!("hostssl replication {REPLICATION_ROLE}  all cert"),
            format!("hostssl all         {REPLICATION_ROLE}  all cert"),
            format!("host    all         {ADMIN_ROLE},{REPLICATION_ROLE} all reject"),
            format!("host    replication {ADMIN_ROLE},{REPLICATION_ROLE} all reject"),
            // Quorate's endpoint gateways try to log in as `rdsprobe` to see whether the server accepts connections. That role does
            // not exist.
            format!("hostnossl {ADMIN_DATABASE} rdsprobe  all scram-sha-256"),
        ];
        if self.parameters.contains_key(CLOSED) {
            rules.push(String::from("host    all         all  all reject"));
        }
        // With `md5` the server still uses SCRAM for each password that is stored for it.
        let method = match self.parameters.get("rds.accepted_password_auth_method") {
            Some(accepted) if accepted.eq_ignore_ascii_case("scram") => "scram-sha-256",
            _ => "md5",
        };
        rules.extend(token_rules(&self.token_logins, self.force_ssl, method));
        rules.push(format!("hostssl all         all  all {method}"));
        if !self.force_ssl {
            rules.push(format!("hostnossl all       all  all {method}"));
        }
        rules.push(String::new());
        rules.join("\n")
    }

    /// Writes all configuration files into the data folder; `follow` also tells the server to start as a follower, or not to.
    pub(crate) fn write(
        &self,
        paths: &MemberPaths,
        account: &EngineOsAccount,
        modules: &PreloadModulePaths,
        follow: Option<bool>,
    ) -> Result<(), EngineError> {
        let data = paths.data();
        let ident = render_ident(account);
        let files = [
            ("postgresql.conf", self.render(paths, modules)?),
            ("postgresql.auto.conf", String::new()),
            ("pg_hba.conf", self.render_hba()),
            ("pg_ident.conf", ident),
        ];
        for (name, text) in &files {
            if std::fs::read(data.join(name)).is_ok_and(|there| there == text.as_bytes()) {
                continue;
            }
            account.write_private(&data.join(name), text)?;
        }
        let signal = data.join("standby.signal");
        match follow {
            Some(true) => account.write_private(&signal, ""),
            Some(false) => durable_files::remove(&signal)
                .map_err(EngineError::io(format!("remove {}", signal.display()))),
            None => Ok(()),
        }
    }
}

/// Renders the map of system accounts that may log in as the administrator: root, the node's user, the engines' account.
fn render_ident(account: &EngineOsAccount) -> String {
    let node = nix::unistd::User::from_uid(nix::unistd::geteuid())
        .ok()
        .flatten();
    let mut users = vec![String::from("root"), account.name().to_owned()];
    users.extend(node.map(|user| user.name));
    // Allowing every per-resource account is safe: only this server's own can enter its socket folder.
    users.extend(
        account
            .is_per_resource()
            .then(|| format!("/{}", user_ids::NAME_PATTERN)),
    );
    users.sort();
    users.dedup();
    users
        .iter()
        .map(|user| format!("quorate \"{}\" {ADMIN_ROLE}\n", user.replace('"', "\"\"")))
        .collect()
}

fn check_name(name: &str) -> Result<(), EngineError> {
    let starts = |c: char| c.is_ascii_alphabetic() || c == '_';
    let part = |part: &str| {
        part.starts_with(starts)
            && part
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || c == '_' || c == '$')
    };
    let refuse = |why: &str| {
        Err(EngineError::Parameter {
            parameter: name.to_owned(),
            why: why.to_owned(),
        })
    };
    if DIRECTIVES.contains(&name.to_ascii_lowercase().as_str()) {
        return refuse("it is a directive, not a parameter");
    }
    if name.len() > 128 || !name.split('.').all(part) {
        return refuse("names are letters, digits, `_` and `$` in parts joined by dots");
    }
    Ok(())
}

/// Quotes a value for `postgresql.conf`, as its scanner expects (`guc-file.l`, `DeescapeQuotedString`).
fn quote(name: &str, value: &str) -> Result<String, EngineError> {
    let mut text = String::with_capacity(value.len() + 2);
    text.push('\'');
    for c in value.chars() {
        match c {
            '\'' => text.push_str("''"),
            '\\' => text.push_str("\\\\"),
            '\n' => text.push_str("\\n"),
            '\r' => text.push_str("\\r"),
            '\0' => {
                return Err(EngineError::Parameter {
                    parameter: name.to_owned(),
                    why: String::from("its value holds a zero byte"),
                });
            }
            other => text.push(other),
        }
    }
    text.push('\'');
    Ok(text)
}

#[cfg(test)]
#[path = "config_tests.rs"]
mod tests;
