//! The differences between MySQL and MariaDB, which share a protocol but not all syntax.

use std::fmt;

/// Whether a server is MySQL or MariaDB.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Flavour {
    /// MariaDB.
    Mariadb,
    /// MySQL, or what is built from its sources, as Percona Server.
    Mysql,
}

impl Flavour {
    /// The name of the server's executable.
    pub(crate) fn server(self) -> &'static str {
        match self {
            Flavour::Mariadb => "mariadbd",
            Flavour::Mysql => "mysqld",
        }
    }

    /// Translates a MariaDB replication term into this flavour's. MySQL renamed them in 8.0.26.
    pub(crate) fn word(self, mariadb: &'static str) -> &'static str {
        if self == Flavour::Mariadb {
            return mariadb;
        }
        match mariadb {
            "log_slave_updates" => "log_replica_updates",
            "rpl_semi_sync_master_enabled" => "rpl_semi_sync_source_enabled",
            "rpl_semi_sync_master_timeout" => "rpl_semi_sync_source_timeout",
            "rpl_semi_sync_slave_enabled" => "rpl_semi_sync_replica_enabled",
            "slave_exec_mode" => "replica_exec_mode",
            "slave_load_tmpdir" => "replica_load_tmpdir",
            other => other,
        }
    }

    /// The Debian package that provides this flavour's server.
    pub(crate) fn package(self) -> &'static str {
        match self {
            Flavour::Mariadb => "mariadb-server",
            Flavour::Mysql => "mysql-server-core",
        }
    }
}

impl fmt::Display for Flavour {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Flavour::Mariadb => "MariaDB",
            Flavour::Mysql => "MySQL",
        })
    }
}
