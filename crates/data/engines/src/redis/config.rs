//! The configuration file of a server, rendered whole.

use std::fmt::Write;
use std::net::SocketAddr;
use std::path::PathBuf;

use super::REPLICA_ACCOUNT;
use super::paths::RedisPaths;
use crate::engine_folder_layout::TlsFiles;
use crate::error::EngineError;

/// RDB save points, as pairs of seconds and changed keys. They bound the data that a server without replicas loses in a crash.
const SAVE_POINTS: &[&str] = &["3600", "1", "300", "100", "60", "10000"];

/// The name to which Redis's `CONFIG` command is renamed, to hide it from clients. They may not run it under this name either.
pub(crate) const HIDDEN_CONFIG: &str = "QUORATE-CONFIG";

/// Whether a server talks TLS, to clients and for replication.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RedisTlsMode {
    /// No TLS.
    Off,
    /// TLS is required.
    Only,
}

/// Redis's `cluster-node-timeout`: a server that is silent for this long is considered down, and its replicas start an election.
const CLUSTER_NODE_TIMEOUT_MS: u32 = 1_500;

/// A server's settings for cluster mode. Its primary is recorded in `nodes.conf`, not in the configuration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RedisClusterSettings {
    /// The port of the Redis cluster bus.
    pub bus_port: u16,
}

/// A Redis server's configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RedisConfig {
    /// The address on which the server listens.
    pub listen: SocketAddr,
    /// Whether the Redis server uses TLS (encryption in transit).
    pub tls: RedisTlsMode,
    /// The primary to replicate from; none for a primary, and in a cluster.
    pub primary: Option<SocketAddr>,
    /// The cluster mode settings; none if cluster mode is off. Needs version 7.0.
    pub cluster: Option<RedisClusterSettings>,
    /// Whether CONFIG is renamed, so that clients get an unknown-command error as at AWS. Sentinels must be told the other name.
    pub hides_config: bool,
    /// The password of the internal accounts. It goes into the configuration file (mode 0600), nowhere else.
    pub inner_password: String,
    /// Redis settings from the parameter group and the node type, as name and value. A name may repeat.
    pub parameters: Vec<(String, String)>,
    /// Optional features: a proxy in front, an append-only file, a module.
    pub extras: RedisFeatureConfig,
}

/// A Redis server's optional features: a proxy in front, an append-only file, a module.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RedisFeatureConfig {
    /// Whether our proxy (the front) listens on the server's port. The server itself then has only its Unix socket.
    pub is_fronted: bool,
    /// When the server fsyncs its append-only file; none if it keeps no such file.
    pub log_sync: Option<AofSyncPolicy>,
    /// A module to load.
    pub module: Option<PathBuf>,
}

/// When a server syncs its append-only file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AofSyncPolicy {
    /// Fsync before any reply to a client, and before a replica acknowledges anything.
    Always,
    /// Fsync the append-only file once a second.
    EverySecond,
}

impl RedisConfig {
    /// Renders the Redis server's configuration file.
    ///
    /// # Errors
    /// [`EngineError::Parameter`] when a name or value cannot be written to the file.
    pub fn render(&self, paths: &RedisPaths) -> Result<String, EngineError> {
        let mut file = String::new();
        let mut line = |name: &str, words: &[&str]| -> Result<(), EngineError> {
            file.push_str(name);
            for word in words {
                // Writing to a string cannot fail.
                let _ = write!(file, " {}", quoted(name, word)?);
            }
            file.push('\n');
            Ok(())
        };
        line("daemonize", &["no"])?;
        line("logfile", &[""])?;
        line("protected-mode", &["no"])?;
        line("bind", &[&self.listen.ip().to_string()])?;
        let port = self.listen.port().to_string();
        let own_port = if self.extras.is_fronted { "0" } else { &port };
        match self.tls {
            RedisTlsMode::Off => line("port", &[own_port])?,
            RedisTlsMode::Only => {
                line("port", &["0"])?;
                line("tls-port", &[own_port])?;
                tls_lines(&paths.tls(), &mut line)?;
            }
        }
        // Announce the listen address explicitly: on loopback, a replica's source address differs from the one that it listens
        // on.
        line("replica-announce-ip", &[&self.listen.ip().to_string()])?;
        line("replica-announce-port", &[&port])?;
        line("unixsocket", &[&paths.socket().to_string_lossy()])?;
        line("unixsocketperm", &["700"])?;
        line("dir", &[&paths.data().to_string_lossy()])?;
        line("dbfilename", &["dump.rdb"])?;
        line("aclfile", &[&paths.acl().to_string_lossy()])?;
        line("masteruser", &[REPLICA_ACCOUNT])?;
        line("masterauth", &[&self.inner_password])?;
        line("replica-read-only", &["yes"])?;
        line("repl-diskless-sync-delay", &["0"])?;
        line("stop-writes-on-bgsave-error", &["no"])?;
        line("save", SAVE_POINTS)?;
        if self.hides_config {
            line("rename-command", &["CONFIG", HIDDEN_CONFIG])?;
        }
        if let Some(cluster) = &self.cluster {
            self.cluster_lines(cluster, paths, &mut line)?;
        }
        for (name, value) in &self.parameters {
            check_name(name)?;
            let words: Vec<&str> = value.split_whitespace().collect();
            line(name, if words.is_empty() { &[""] } else { &words })?;
        }
        // These lines must follow the parameters, to override the fixed values that disable the append-only file.
        self.extra_lines(paths, &mut line)?;
        if let Some(primary) = self.primary {
            line(
                "replicaof",
                &[&primary.ip().to_string(), &primary.port().to_string()],
            )?;
        }
        Ok(file)
    }

    fn extra_lines(
        &self,
        paths: &RedisPaths,
        line: &mut impl FnMut(&str, &[&str]) -> Result<(), EngineError>,
    ) -> Result<(), EngineError> {
        // Enable the append-only file at startup only if one exists. Otherwise the server would ignore its RDB file and start
        // empty.
        if paths.has_log() {
            line("appendonly", &["yes"])?;
        }
        if self.extras.log_sync == Some(AofSyncPolicy::Always) {
            line("appendfsync", &["always"])?;
            // The proxy that delays replies until writes are durable needs `DEBUG`. Clients' accounts may not run it.
            line("enable-debug-command", &["local"])?;
        }
        if self.extras.log_sync.is_some() {
            line("cluster-replica-no-failover", &["yes"])?;
        }
        match &self.extras.module {
            Some(module) => line("loadmodule", &[&module.to_string_lossy()]),
            None => Ok(()),
        }
    }

    fn cluster_lines(
        &self,
        cluster: &RedisClusterSettings,
        paths: &RedisPaths,
        line: &mut impl FnMut(&str, &[&str]) -> Result<(), EngineError>,
    ) -> Result<(), EngineError> {
        line("cluster-enabled", &["yes"])?;
        line("cluster-config-file", &["nodes.conf"])?;
        let timeout_ms = CLUSTER_NODE_TIMEOUT_MS.to_string();
        line("cluster-node-timeout", &[&timeout_ms])?;
        // Replicas must not migrate by themselves: Quorate assigns each server to a shard, even to a shard without slots.
        line("cluster-allow-replica-migration", &["no"])?;
        let ip = self.listen.ip().to_string();
        let port = self.listen.port().to_string();
        let bus_port = cluster.bus_port.to_string();
        line("cluster-port", &[&bus_port])?;
        line("cluster-announce-ip", &[&ip])?;
        line("cluster-announce-bus-port", &[&bus_port])?;
        // Announce this port even with TLS: from 7.2 on it is reported to non-TLS clients, which include Quorate's own client on
        // the Unix socket.
        line("cluster-announce-port", &[&port])?;
        match self.tls {
            RedisTlsMode::Off => Ok(()),
            RedisTlsMode::Only => cluster_tls_lines(&paths.client_tls(), &port, line),
        }
    }
}

/// Writes the TLS settings for cluster mode. `own` is this server's client certificate, which the cluster bus always requires.
pub(super) fn cluster_tls_lines(
    own: &TlsFiles,
    port: &str,
    line: &mut impl FnMut(&str, &[&str]) -> Result<(), EngineError>,
) -> Result<(), EngineError> {
    line("cluster-announce-tls-port", &[port])?;
    line("tls-cluster", &["yes"])?;
    line("tls-client-cert-file", &[&own.cert.to_string_lossy()])?;
    line("tls-client-key-file", &[&own.key.to_string_lossy()])
}

pub(crate) fn tls_lines(
    files: &TlsFiles,
    line: &mut impl FnMut(&str, &[&str]) -> Result<(), EngineError>,
) -> Result<(), EngineError> {
    line("tls-cert-file", &[&files.cert.to_string_lossy()])?;
    line("tls-key-file", &[&files.key.to_string_lossy()])?;
    line("tls-ca-cert-file", &[&files.ca.to_string_lossy()])?;
    // Clients authenticate with passwords, not with certificates.
    line("tls-auth-clients", &["no"])?;
    line("tls-replication", &["yes"])
}

fn check_name(name: &str) -> Result<(), EngineError> {
    let plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    let include = ["include", "loadmodule", "user"].contains(&name);
    if !name.is_empty() && name.chars().all(plain) && !include {
        return Ok(());
    }
    Err(EngineError::Parameter {
        parameter: name.to_owned(),
        why: String::from("it is not the name of a setting"),
    })
}

/// Quotes one argument for a line of Redis's configuration file.
pub(crate) fn quoted(name: &str, word: &str) -> Result<String, EngineError> {
    if word.chars().any(char::is_control) {
        return Err(EngineError::Parameter {
            parameter: name.to_owned(),
            why: String::from("its value has a control character"),
        });
    }
    let escaped = word.replace('\\', "\\\\").replace('"', "\\\"");
    Ok(format!("\"{escaped}\""))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::os_account::EngineOsAccount;

    fn render(change: impl FnOnce(&mut RedisConfig)) -> Result<String, EngineError> {
        let account = EngineOsAccount::resolve(None).unwrap();
        let paths = RedisPaths::new(std::path::Path::new("/var/lib/q/m"), &account).unwrap();
        let mut config = RedisConfig {
            listen: "127.0.1.1:20001".parse().unwrap(),
            tls: RedisTlsMode::Off,
            primary: None,
            cluster: None,
            hides_config: false,
            inner_password: String::from("inner"),
            parameters: Vec::new(),
            extras: RedisFeatureConfig::default(),
        };
        change(&mut config);
        config.render(&paths)
    }

    #[test]
    fn a_server_with_transit_encryption_listens_with_tls_alone() {
        let file = render(|c| c.tls = RedisTlsMode::Only).unwrap();
        assert!(
            file.contains("\nport \"0\"\ntls-port \"20001\"\n"),
            "{file}"
        );
        assert!(file.contains("\ntls-replication \"yes\"\n"));
        let file = render(|_| ()).unwrap();
        assert!(file.contains("\nport \"20001\"\n") && !file.contains("tls-"));
    }

    #[test]
    fn a_replica_names_its_primary_and_parameters_are_quoted() {
        let file = render(|c| {
            c.primary = Some("127.0.2.1:20002".parse().unwrap());
            let value = String::from("normal \"b\" \\");
            c.parameters.push((String::from("client-output"), value));
        })
        .unwrap();
        assert!(
            file.ends_with("replicaof \"127.0.2.1\" \"20002\"\n"),
            "{file}"
        );
        assert!(file.contains("client-output \"normal\" \"\\\"b\\\"\" \"\\\\\"\n"));
    }

    #[test]
    fn a_server_of_a_cluster_says_where_it_is_and_shows_a_certificate_on_the_bus() {
        let bus_port = 10_001;
        let file = render(|c| c.cluster = Some(RedisClusterSettings { bus_port })).unwrap();
        assert!(file.contains("\ncluster-enabled \"yes\"\n"), "{file}");
        assert!(file.contains("\ncluster-announce-port \"20001\"\n"));
        assert!(file.contains("\ncluster-port \"10001\"\n") && !file.contains("replicaof"));
        let file = render(|c| {
            c.cluster = Some(RedisClusterSettings { bus_port });
            c.tls = RedisTlsMode::Only;
        })
        .unwrap();
        assert!(file.contains("\ntls-cluster \"yes\"\ntls-client-cert-file \""));
        assert!(file.contains("\ncluster-announce-tls-port \"20001\"\n"));
    }

    #[test]
    fn a_durable_server_syncs_whatever_its_parameters_say() {
        let file = render(|c| {
            c.parameters
                .push((String::from("appendfsync"), String::from("everysec")));
            c.extras.log_sync = Some(AofSyncPolicy::Always);
        })
        .unwrap();
        let last = file.lines().rfind(|line| line.starts_with("appendfsync"));
        assert_eq!(last, Some("appendfsync \"always\""));
    }

    #[test]
    fn a_parameter_cannot_smuggle_a_line_or_a_file_in() {
        for (name, value) in [("maxmemory", "1\u{7}"), ("include", "/etc/x"), ("a b", "1")] {
            let refused = render(|c| {
                c.parameters.push((name.to_owned(), value.to_owned()));
            });
            assert!(
                matches!(refused, Err(EngineError::Parameter { .. })),
                "{name}"
            );
        }
    }
}
