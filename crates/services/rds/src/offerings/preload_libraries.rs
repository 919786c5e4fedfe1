//! The libraries that a PostgreSQL server may load into every backend.

/// A PostgreSQL library that may be preloaded, with the Debian package that has it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PreloadLibrary {
    /// The library's name as `shared_preload_libraries` lists it.
    pub name: &'static str,
    /// The suffix of the library's Debian package after `postgresql-MAJOR-`; none if the library comes with the server.
    package: Option<&'static str>,
}

/// The libraries that may be preloaded: those of PostgreSQL's own contrib packages and the extensions that RDS allows.
pub const PRELOAD_LIBRARIES: [PreloadLibrary; 8] = [
    library("auto_explain", None),
    library("pg_cron", Some("cron")),
    library("pg_hint_plan", Some("pg-hint-plan")),
    library("pg_partman_bgw", Some("partman")),
    library("pg_prewarm", None),
    library("pg_stat_statements", None),
    library("pgaudit", Some("pgaudit")),
    library("plprofiler", Some("plprofiler")),
];

/// The other preload libraries that AWS lets a parameter group name. They are never loaded.
#[rustfmt::skip]
pub const LIBRARIES_NOT_OFFERED: &[&str] = &[
    "apg_plan_mgmt", "babelfishpg_tds", "orafce", "pg_ad_mapping", "pg_bigm", "pg_similarity", "pg_tle", "pg_transport",
    "pgactive", "pglogical", "plrust", "rdsutils", "writeforward",
];

const fn library(name: &'static str, package: Option<&'static str>) -> PreloadLibrary {
    PreloadLibrary { name, package }
}

impl PreloadLibrary {
    /// The Debian package that has this library for a major version of PostgreSQL.
    #[must_use]
    pub fn package(&self, major: &str) -> String {
        match self.package {
            Some(ending) => format!("postgresql-{major}-{ending}"),
            None => format!("postgresql-{major}"),
        }
    }
}
