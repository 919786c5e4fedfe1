//! The API's engines, the database servers (programs) that run them, and their version strings.
//!
//! `mysql` and `aurora-mysql` run on MySQL where a host has it, and on MariaDB elsewhere. Version strings say so:
//! `8.0.mariadb.10.11.19`, `8.0.mysql_aurora.3.mysql.8.4.2`, `8.0.mysql_aurora.3.mariadb.10.11.19`. A record's version alone
//! identifies the server.

use quorate_mysql::Flavour;

use crate::offerings::version_compatibility::version_key;

/// The engine of a DB cluster that is PostgreSQL.
pub const AURORA_POSTGRESQL: &str = "aurora-postgresql";
/// The engine of a DB cluster that is MySQL or MariaDB.
pub const AURORA_MYSQL: &str = "aurora-mysql";

/// The prefix of Aurora MySQL 3's engine versions, as at AWS.
const AURORA_BEGINNING: &str = "8.0.mysql_aurora.3";
/// The prefix of Aurora MySQL 8.4's engine versions. Only a MySQL 8.4 server can run them.
const AURORA_8_4_BEGINNING: &str = "8.4.mysql_aurora.8.4";
const AURORA_MARK: &str = ".mysql_aurora.";
/// The separator between AWS's version prefix and MariaDB's own version, where MariaDB substitutes for MySQL.
const MARIADB_MARK: &str = ".mariadb.";
/// The separator between AWS's version prefix and MySQL's own version, where MySQL itself runs an Aurora cluster.
const MYSQL_MARK: &str = ".mysql.";
const MYSQL_MAJOR: &str = "8.0";
/// The number of components in a version of MySQL or MariaDB. PostgreSQL's versions have two.
const MYSQL_NUMBERS: usize = 3;
/// The first number of MariaDB's versions since 2013. MySQL's are below.
const MARIADB_FIRST: u32 = 10;

/// A value of the RDS API's `Engine` parameter.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ApiEngine {
    /// The engine `postgres`, for DB instances outside Aurora.
    Postgres,
    /// The engine `mariadb`, for DB instances outside Aurora.
    Mariadb,
    /// `mysql`.
    Mysql,
    /// The engine `aurora-mysql`, for Aurora clusters.
    AuroraMysql,
    /// The engine `aurora-postgresql`, for Aurora clusters.
    AuroraPostgresql,
}

/// A database server that runs on a host.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum EngineProgram {
    /// PostgreSQL.
    Postgres,
    /// The MariaDB server.
    Mariadb,
    /// The MySQL server.
    Mysql,
}

impl ApiEngine {
    /// Every engine that is offered.
    pub const ALL: [ApiEngine; 5] = [
        ApiEngine::Postgres,
        ApiEngine::Mariadb,
        ApiEngine::Mysql,
        ApiEngine::AuroraMysql,
        ApiEngine::AuroraPostgresql,
    ];

    /// The engine with this name.
    #[must_use]
    pub fn find(name: &str) -> Option<ApiEngine> {
        ApiEngine::ALL
            .into_iter()
            .find(|engine| engine.name() == name)
    }

    /// The engine's name as the API's `Engine` parameter spells it.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            ApiEngine::Postgres => EngineProgram::Postgres.name(),
            ApiEngine::Mariadb => EngineProgram::Mariadb.name(),
            ApiEngine::Mysql => "mysql",
            ApiEngine::AuroraMysql => AURORA_MYSQL,
            ApiEngine::AuroraPostgresql => AURORA_POSTGRESQL,
        }
    }

    /// The engine's display name in API responses, as in `Aurora MySQL`.
    #[must_use]
    pub fn described(self) -> &'static str {
        match self {
            ApiEngine::Postgres => "PostgreSQL",
            ApiEngine::Mariadb => "MariaDB",
            ApiEngine::Mysql => "MySQL",
            ApiEngine::AuroraMysql => "Aurora MySQL",
            ApiEngine::AuroraPostgresql => "Aurora PostgreSQL",
        }
    }

    /// The display name of one of this engine's versions in API responses. It says so if MariaDB substitutes for MySQL.
    #[must_use]
    pub fn describe_version(self, engine_version: &str) -> String {
        let by = if is_stand_in(engine_version) {
            " (MariaDB)"
        } else {
            ""
        };
        format!("{}{by} {engine_version}", self.described())
    }

    /// Whether this is an engine of Aurora clusters.
    #[must_use]
    pub fn is_clusters(self) -> bool {
        matches!(self, ApiEngine::AuroraMysql | ApiEngine::AuroraPostgresql)
    }

    /// Whether this engine supports Multi-AZ DB clusters.
    #[must_use]
    pub fn has_multi_az_clusters(self) -> bool {
        matches!(self, ApiEngine::Postgres | ApiEngine::Mysql)
    }

    /// The API's `EngineVersion` for this engine, when it runs on the given database server and server version.
    #[must_use]
    pub fn engine_version(self, program: EngineProgram, version: &str) -> String {
        match (self, program) {
            (ApiEngine::Mysql, EngineProgram::Mariadb) => {
                format!("{MYSQL_MAJOR}{MARIADB_MARK}{version}")
            }
            (ApiEngine::AuroraMysql, EngineProgram::Mysql) => {
                format!("{AURORA_BEGINNING}{MYSQL_MARK}{version}")
            }
            (ApiEngine::AuroraMysql, _) => format!("{AURORA_BEGINNING}{MARIADB_MARK}{version}"),
            _ => version.to_owned(),
        }
    }

    /// All of this engine's API versions that a given server version can run, the newest last. MySQL 8.4 serves both major versions
    /// of Aurora MySQL.
    pub fn engine_versions(
        self,
        program: EngineProgram,
        version: &str,
    ) -> impl Iterator<Item = String> {
        let is_8_4 = (self, program) == (ApiEngine::AuroraMysql, EngineProgram::Mysql)
            && version.starts_with("8.4.");
        std::iter::once(self.engine_version(program, version))
            .chain(is_8_4.then(|| format!("{AURORA_8_4_BEGINNING}{MYSQL_MARK}{version}")))
    }

    /// The database servers that can run this API engine, the preferred one first.
    #[must_use]
    pub fn programs(self) -> &'static [EngineProgram] {
        match self {
            ApiEngine::Mysql | ApiEngine::AuroraMysql => {
                &[EngineProgram::Mysql, EngineProgram::Mariadb]
            }
            ApiEngine::Mariadb => &[EngineProgram::Mariadb],
            ApiEngine::Postgres | ApiEngine::AuroraPostgresql => &[EngineProgram::Postgres],
        }
    }

    /// The database server that runs this major version of the API engine.
    #[must_use]
    pub fn program_of(self, major: &str) -> EngineProgram {
        let has_own = self == ApiEngine::Mysql && major != MYSQL_MAJOR;
        if has_own {
            EngineProgram::Mysql
        } else {
            self.packaged_program()
        }
    }

    /// The database server from Debian's packages that is enough for a host to run this API engine.
    #[must_use]
    pub fn packaged_program(self) -> EngineProgram {
        let programs = self.programs();
        programs[programs.len() - 1]
    }
}

impl From<Flavour> for EngineProgram {
    fn from(flavour: Flavour) -> EngineProgram {
        match flavour {
            Flavour::Mariadb => EngineProgram::Mariadb,
            Flavour::Mysql => EngineProgram::Mysql,
        }
    }
}

impl EngineProgram {
    /// The database server that an API engine version runs on.
    #[must_use]
    pub fn of_version(engine_version: &str) -> EngineProgram {
        if engine_version.contains(MYSQL_MARK) || engine_version.starts_with(AURORA_8_4_BEGINNING) {
            return EngineProgram::Mysql;
        }
        let stands_for_mysql =
            engine_version.starts_with(AURORA_BEGINNING) || engine_version.contains(MARIADB_MARK);
        if stands_for_mysql {
            return EngineProgram::Mariadb;
        }
        let numbers = engine_version.split('.').map(str::parse::<u32>);
        match numbers.collect::<Result<Vec<u32>, _>>() {
            Ok(numbers) if numbers.len() == MYSQL_NUMBERS => {
                if numbers[0] < MARIADB_FIRST {
                    EngineProgram::Mysql
                } else {
                    EngineProgram::Mariadb
                }
            }
            _ => EngineProgram::Postgres,
        }
    }
}

fn aurora_beginning(version: &str) -> Option<&'static str> {
    [AURORA_BEGINNING, AURORA_8_4_BEGINNING]
        .into_iter()
        .find(|beginning| version.starts_with(beginning))
}

/// Aurora's own part of an AWS engine version, as in `3.08.0`. A version that names MySQL or MariaDB as its server is returned
/// unchanged.
#[must_use]
pub fn aurora_version(reported: &str) -> &str {
    reported
        .split_once(AURORA_MARK)
        .filter(|_| split_program_version(reported).is_none())
        .map_or(reported, |(_, own)| own)
}

/// Whether MariaDB runs this version of `mysql` or `aurora-mysql`.
#[must_use]
pub fn is_stand_in(engine_version: &str) -> bool {
    engine_version.contains(MARIADB_MARK)
}

/// The database server's own version within an API engine version, as in `10.11.19` or `15.18`.
#[must_use]
pub fn program_version(engine_version: &str) -> &str {
    split_program_version(engine_version).map_or(engine_version, |(_, _, version)| version)
}

/// Splits an API engine version that names its database server into AWS's prefix, the separator and the server's own version.
fn split_program_version(engine_version: &str) -> Option<(&str, &'static str, &str)> {
    let mut marks = [MARIADB_MARK, MYSQL_MARK].into_iter();
    marks.find_map(|mark| {
        let (engine, version) = engine_version.split_once(mark)?;
        Some((engine, mark, version))
    })
}

/// The API engine version `recorded`, with the database server's own version in it replaced by `version`.
#[must_use]
pub fn with_program_version(recorded: &str, version: &str) -> String {
    match split_program_version(recorded) {
        Some((engine, mark, _)) => format!("{engine}{mark}{version}"),
        None => version.to_owned(),
    }
}

/// Whether an installed version satisfies the requested one: exactly, by its major version, or as a substitute.
#[must_use]
pub fn matches_version(engine_version: &str, requested: &str) -> bool {
    engine_version == requested
        || major_of(engine_version) == requested
        || can_substitute_for(engine_version, requested)
}

/// The requested version to report to users, if `engine_version` substitutes for it.
#[must_use]
pub fn version_asked(engine_version: &str, requested: Option<&str>) -> Option<String> {
    requested
        .filter(|requested| can_substitute_for(engine_version, requested))
        .map(str::to_owned)
}

/// Whether the requested version is older than `reported`, the version that the API reports.
#[must_use]
pub fn is_downgrade(reported: &str, requested: &str) -> bool {
    // A version that names its own database server, as when MariaDB substitutes for MySQL, never counts as being downgraded.
    aurora_beginning(reported).is_none()
        && EngineProgram::of_version(reported) != EngineProgram::Mariadb
        && requested != major_of(reported)
        && version_key(requested) < version_key(reported)
}

/// Whether an installed version can substitute for a requested one of the same major version. Later minor versions only fix bugs,
/// and MariaDB substitutes for any minor version of MySQL.
fn can_substitute_for(engine_version: &str, requested: &str) -> bool {
    if let Some(beginning) = aurora_beginning(engine_version) {
        return requested.starts_with(beginning) && split_program_version(requested).is_none();
    }
    let is_number = |part: &str| part.parse::<u32>().is_ok();
    let is_minor = requested.contains('.') && requested.split('.').all(is_number);
    let is_mysql = engine_version.contains(MARIADB_MARK);
    is_minor
        && requested != major_of(requested)
        && major_of(requested) == major_of(engine_version)
        && (is_mysql || version_key(requested) < version_key(engine_version))
}

/// The major version: `15` of `15.18`, `10.11` of `10.11.19`, `8.0` where MariaDB stands in for MySQL.
#[must_use]
pub fn major_of(engine_version: &str) -> &str {
    if let Some((major, _)) =
        aurora_beginning(engine_version).and_then(|it| it.split_once(AURORA_MARK))
    {
        return major;
    }
    if EngineProgram::of_version(engine_version) != EngineProgram::Postgres {
        let last = engine_version.rfind('.').unwrap_or(engine_version.len());
        let is_own = !engine_version.contains(MARIADB_MARK);
        return if is_own {
            &engine_version[..last]
        } else {
            MYSQL_MAJOR
        };
    }
    engine_version
        .split(|c: char| !c.is_ascii_digit())
        .next()
        .unwrap_or_default()
}

/// The parameter group family of an engine version: `postgres15`, `aurora-mysql8.0`.
#[must_use]
pub fn family_of(engine: &str, engine_version: &str) -> String {
    format!("{engine}{}", major_of(engine_version))
}

#[cfg(test)]
mod tests {
    use super::*;

    const MARIADB: &str = "8.0.mysql_aurora.3.mariadb.10.11.19";

    #[test]
    fn a_family_is_the_engine_with_its_major_version() {
        assert_eq!(family_of("postgres", "15.18"), "postgres15");
        assert_eq!(family_of("postgres", "18beta1"), "postgres18");
        assert_eq!(family_of(AURORA_MYSQL, MARIADB), "aurora-mysql8.0");
    }

    #[test]
    fn a_version_of_mysql_names_its_program() {
        assert_eq!(
            ApiEngine::AuroraMysql.engine_version(EngineProgram::Mariadb, "10.11.19"),
            MARIADB
        );
        assert_eq!(with_program_version(MARIADB, "10.11.19"), MARIADB);
        assert_eq!(EngineProgram::of_version(MARIADB), EngineProgram::Mariadb);
        assert_eq!(program_version(MARIADB), "10.11.19");
        assert_eq!(EngineProgram::of_version("15.18"), EngineProgram::Postgres);
        assert_eq!(program_version("15.18"), "15.18");
    }

    #[test]
    fn versions_of_mysql_and_of_mariadb_name_their_program_too() {
        let mysql = ApiEngine::Mysql.engine_version(EngineProgram::Mariadb, "10.11.19");
        let mariadb = ApiEngine::Mariadb.engine_version(EngineProgram::Mariadb, "10.11.19");
        assert_eq!(
            (mysql.as_str(), mariadb.as_str()),
            ("8.0.mariadb.10.11.19", "10.11.19")
        );
        for version in [&mysql, &mariadb] {
            assert_eq!(EngineProgram::of_version(version), EngineProgram::Mariadb);
            assert_eq!(program_version(version), "10.11.19");
        }
        assert_eq!(
            with_program_version(&mysql, "10.11.20"),
            "8.0.mariadb.10.11.20"
        );
        assert_eq!(family_of("mysql", &mysql), "mysql8.0");
        assert_eq!(family_of("mariadb", &mariadb), "mariadb10.11");
        for (version, requested, fits) in [
            (&mysql, "8.0", true),
            (&mysql, "8.0.40", true),
            (&mysql, "8.4.3", false),
            (&mysql, "5.7", false),
            (&mariadb, "10.11", true),
            (&mariadb, "10.11.8", true),
            (&mariadb, "10.11.20", false),
            (&mariadb, "10.6.8", false),
        ] {
            assert_eq!(
                matches_version(version, requested),
                fits,
                "{version} {requested}"
            );
        }
        assert_eq!(
            version_asked(&mysql, Some("8.0.40")).as_deref(),
            Some("8.0.40")
        );
        assert_eq!(version_asked(&mysql, Some("8.0")), None);
    }

    #[test]
    fn mysqls_own_versions_are_distinguished_from_mariadbs() {
        let own = ApiEngine::Mysql.engine_version(EngineProgram::Mysql, "8.4.2");
        assert_eq!(own, "8.4.2");
        assert_eq!(EngineProgram::of_version(&own), EngineProgram::Mysql);
        assert_eq!(program_version(&own), "8.4.2");
        assert_eq!(family_of("mysql", &own), "mysql8.4");
        assert_eq!(family_of("mysql", "8.0.46"), "mysql8.0");
        assert_eq!(EngineProgram::of_version("9.7.4"), EngineProgram::Mysql);
        assert_eq!(EngineProgram::of_version("10.6.20"), EngineProgram::Mariadb);
        for (requested, fits) in [
            ("8.4", true),
            ("8.4.1", true),
            ("8.4.3", false),
            ("8.0", false),
        ] {
            assert_eq!(matches_version(&own, requested), fits, "{requested}");
        }
        assert_eq!(ApiEngine::Mysql.describe_version(&own), "MySQL 8.4.2");
        assert!(is_downgrade("8.4.2", "8.0.40") && !is_downgrade("8.4.2", "8.4.4"));
    }

    #[test]
    fn a_clusters_version_distinguishes_mysql_from_mariadb() {
        let own = ApiEngine::AuroraMysql.engine_version(EngineProgram::Mysql, "8.4.2");
        assert_eq!(own, "8.0.mysql_aurora.3.mysql.8.4.2");
        assert_eq!(EngineProgram::of_version(&own), EngineProgram::Mysql);
        assert_eq!(program_version(&own), "8.4.2");
        assert_eq!(
            with_program_version(&own, "8.4.3"),
            "8.0.mysql_aurora.3.mysql.8.4.3"
        );
        assert_eq!(family_of(AURORA_MYSQL, &own), "aurora-mysql8.0");
        for (requested, fits) in [
            ("8.0", true),
            ("8.0.mysql_aurora.3.08.0", true),
            (MARIADB, false),
            ("8.0.mysql_aurora.3.mysql.9.7.4", false),
            ("8.4", false),
        ] {
            assert_eq!(matches_version(&own, requested), fits, "{requested}");
        }
        assert!(!matches_version(MARIADB, &own));
        assert!(!is_downgrade(&own, "8.0.mysql_aurora.3.08.0"));
        let described = |version| ApiEngine::AuroraMysql.describe_version(version);
        assert_eq!(described(&own), format!("Aurora MySQL {own}"));
        assert_eq!(
            described(MARIADB),
            format!("Aurora MySQL (MariaDB) {MARIADB}")
        );
    }

    #[test]
    fn what_clients_of_aws_ask_for_is_understood() {
        for requested in [
            "8.0",
            MARIADB,
            "8.0.mysql_aurora.3",
            "8.0.mysql_aurora.3.08.0",
        ] {
            assert!(matches_version(MARIADB, requested), "{requested}");
        }
        for requested in [
            "8",
            "5.7.mysql_aurora.2.11.1",
            "8.0.mysql_aurora.3.mariadb.11.4.2",
        ] {
            assert!(!matches_version(MARIADB, requested), "{requested}");
        }
        assert!(matches_version("15.18", "15"));
        assert!(!matches_version("15.18", "8.0"));
    }
}
