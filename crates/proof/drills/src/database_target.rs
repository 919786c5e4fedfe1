//! The database that a drill writes to.

use std::fmt;
use std::str::FromStr;

/// The connection settings for the database that a drill writes to.
#[derive(Clone)]
pub struct DatabaseTarget {
    /// Name or address of the endpoint; the server's certificate must bear it.
    pub host: String,
    /// Port of the endpoint.
    pub port: u16,
    /// The database to write to.
    pub database: String,
    /// The database user.
    pub user: String,
    /// The database user's password.
    pub password: String,
    /// The region's CA, PEM.
    pub ca_pem: String,
}

impl fmt::Debug for DatabaseTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}@{}:{}/{}",
            self.user, self.host, self.port, self.database
        )
    }
}

/// An engine that has Multi-AZ instances.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum DrillEngine {
    /// PostgreSQL.
    #[default]
    Postgres,
    /// MySQL.
    Mysql,
    /// MariaDB.
    Mariadb,
}

impl DrillEngine {
    const ALL: [DrillEngine; 3] = [
        DrillEngine::Postgres,
        DrillEngine::Mysql,
        DrillEngine::Mariadb,
    ];

    /// As in the API's `Engine`.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            DrillEngine::Postgres => "postgres",
            DrillEngine::Mysql => "mysql",
            DrillEngine::Mariadb => "mariadb",
        }
    }
}

impl fmt::Display for DrillEngine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for DrillEngine {
    type Err = String;

    fn from_str(name: &str) -> Result<DrillEngine, String> {
        let found = DrillEngine::ALL.into_iter().find(|e| e.name() == name);
        found.ok_or_else(|| String::from("one of postgres, mysql, mariadb"))
    }
}
