//! The differences between PostgreSQL, MySQL and MariaDB. Code outside the engines' own folders tests these properties, not which
//! server it is.

use std::ops::RangeInclusive;
use std::sync::LazyLock;

use quorate_postgres::MODULE_MAJORS;

use super::parameter_rules::{self, ParameterRuleIndex, is_among};
use super::supplemental_parameter_specs::{ADDED, AddedParameter, OF_MYSQL};
use super::{
    AuditPluginSetting, EngineProgram, ParameterDefault, PasswordVerifier, audit_plugin,
    default_parameters,
};

/// The properties in which PostgreSQL, MySQL and MariaDB differ.
pub struct EngineProperties {
    name: &'static str,
    title: &'static str,
    package: &'static str,
    license: &'static str,
    port_default: u16,
    page_bytes: u32,
    /// The parameter that sets the server's buffer cache size, and the bytes per unit of that parameter.
    pub cache_size: (&'static str, u64),
    /// The parameter that must set the buffer cache's maximum size at startup, if the server has one.
    pub cache_size_max: Option<&'static str>,
    verifier: fn(&str) -> PasswordVerifier,
    /// Names that no user and no database may have. A name may end in `*`.
    reserved: &'static [&'static str],
    /// The length of the longest user name.
    pub user_chars_max: usize,
    /// Whether Debian has a package for each series, so that several can be installed side by side.
    pub has_package_per_series: bool,
    /// Whether replication is physical (pages), not logical (rows). Followers then need the primary's major version and at least
    /// its limits, and are upgraded with it.
    pub replicates_pages: bool,
    /// The first version whose read replicas can have replicas.
    pub cascades_since: &'static [u64],
    /// Whether the server's wire protocol has cancel requests, which gateways must inspect.
    pub has_cancel_requests: bool,
    /// Whether the server sends the first message of a connection.
    pub greets_first: bool,
    /// Whether roles and statistics must be renewed after a major upgrade.
    pub is_renewed_after_upgrade: bool,
    /// Whether its configuration is an option file: `-` and `_` in names are alike, and values have no `"` or `\`.
    pub has_option_file: bool,
    /// How many leading version components must match for two versions to run each other's data.
    pub(super) series_numbers: usize,
    /// Major versions that have only one possible upgrade target, each paired with that target.
    pub(super) upgrade_steps: &'static [(&'static str, &'static str)],
    /// The major versions for which Quorate has server extensions; none if this server needs no extension.
    pub(super) module_majors: Option<RangeInclusive<u32>>,
    pub(super) audit_settings: &'static [AuditPluginSetting],
    pub(super) parameter_rules: &'static LazyLock<ParameterRuleIndex>,
    pub(super) parameters_of_aws: &'static [&'static str],
    pub(super) added_parameters: &'static [AddedParameter],
    pub(super) parameter_defaults: fn(&str) -> Vec<ParameterDefault>,
    /// RDS parameter defaults that only newer instances (`has_later_defaults`) get, because they change what statements do.
    pub later_defaults: &'static [(&'static str, &'static str)],
    /// The parameter defaults that only newer Aurora clusters (`has_later_defaults`) get.
    pub later_defaults_of_clusters: &'static [(&'static str, &'static str)],
    /// The engine settings that make clients read-only during a blue/green deployment (`ClientAccessLevel::ReadOnly`).
    pub read_only_settings: &'static [(&'static str, &'static str)],
    /// The additional engine settings that block all clients' writes during a switchover (`ClientAccessLevel::Closed`).
    pub closed_settings: &'static [(&'static str, &'static str)],
}

const POSTGRES: EngineProperties = EngineProperties {
    name: "postgres",
    title: "PostgreSQL",
    package: "postgresql",
    license: "postgresql-license",
    port_default: 5_432,
    page_bytes: 8_192,
    cache_size: ("shared_buffers", 8_192),
    cache_size_max: None,
    verifier: PasswordVerifier::scram,
    // These are the roles and databases that RDS creates itself, and the key words in appendix C of PostgreSQL's manual.
    reserved: parameter_rules::postgres::RESERVED_NAMES,
    user_chars_max: 63,
    has_package_per_series: true,
    replicates_pages: true,
    cascades_since: &[14, 1],
    has_cancel_requests: true,
    greets_first: false,
    is_renewed_after_upgrade: true,
    has_option_file: false,
    series_numbers: 1,
    upgrade_steps: &[],
    module_majors: Some(MODULE_MAJORS),
    audit_settings: &[],
    parameter_rules: &parameter_rules::postgres::RULES,
    parameters_of_aws: parameter_rules::postgres::OF_AWS,
    added_parameters: &ADDED,
    parameter_defaults: default_parameters::of_postgres,
    read_only_settings: &[
        ("default_transaction_read_only", "on"),
        ("cron.launch_active_jobs", "off"),
    ],
    closed_settings: &[("rds.closed", "on")],
    later_defaults_of_clusters: &[
        ("aurora.log_unlogged_tables", "on"),
        ("max_standby_streaming_delay", "14000"),
        ("track_functions", "pl"),
        ("vacuum_failsafe_age", "1200000000"),
        ("vacuum_multixact_failsafe_age", "1200000000"),
    ],
    later_defaults: &[],
};

const MARIADB: EngineProperties = EngineProperties {
    name: "mariadb",
    title: "MariaDB",
    package: "mariadb-server",
    license: "general-public-license",
    port_default: 3_306,
    page_bytes: 16_384,
    cache_size: ("innodb_buffer_pool_size", 1),
    cache_size_max: Some("innodb_buffer_pool_size_max"),
    verifier: PasswordVerifier::native,
    reserved: &[
        "information_schema",
        "mysql",
        "performance_schema",
        "public",
        "rdsadmin",
        "rdsrepladmin",
        "sys",
    ],
    user_chars_max: 32,
    has_package_per_series: false,
    replicates_pages: false,
    cascades_since: &[],
    has_cancel_requests: false,
    greets_first: true,
    is_renewed_after_upgrade: false,
    has_option_file: true,
    series_numbers: 2,
    upgrade_steps: &[],
    module_majors: None,
    audit_settings: &audit_plugin::SETTINGS,
    parameter_rules: &parameter_rules::mysql::RULES,
    parameters_of_aws: parameter_rules::mysql::OF_AWS,
    added_parameters: &OF_MYSQL,
    parameter_defaults: default_parameters::of_mysql,
    read_only_settings: &[("read_only", "1"), ("event_scheduler", "OFF")],
    closed_settings: &[],
    later_defaults_of_clusters: &[("sql_mode", "")],
    later_defaults: &[],
};

const MYSQL: EngineProperties = EngineProperties {
    cache_size_max: None,
    name: "mysql",
    title: "MySQL",
    package: "mysql-server-core",
    verifier: PasswordVerifier::mysql,
    upgrade_steps: &[("8.0", "8.4")],
    audit_settings: &[],
    later_defaults: &[("sql_mode", "NO_ENGINE_SUBSTITUTION")],
    ..MARIADB
};

impl EngineProgram {
    /// The properties that differ between PostgreSQL, MySQL and MariaDB.
    #[must_use]
    pub fn traits(self) -> &'static EngineProperties {
        match self {
            EngineProgram::Postgres => &POSTGRES,
            EngineProgram::Mariadb => &MARIADB,
            EngineProgram::Mysql => &MYSQL,
        }
    }

    /// The database server's name in hosts' reports: `postgres`, `mysql` or `mariadb`.
    #[must_use]
    pub fn name(self) -> &'static str {
        self.traits().name
    }

    /// The database server's display name.
    #[must_use]
    pub fn title(self) -> &'static str {
        self.traits().title
    }

    /// The name of the Debian package that installs this database server.
    #[must_use]
    pub fn package(self) -> &'static str {
        self.traits().package
    }

    /// `LicenseModel`.
    #[must_use]
    pub fn license(self) -> &'static str {
        self.traits().license
    }

    /// The port of a cluster for which none is asked.
    #[must_use]
    pub fn port_default(self) -> u16 {
        self.traits().port_default
    }

    /// The database server's page size. A volume with the same page size never holds a torn page.
    #[must_use]
    pub fn page_bytes(self) -> u32 {
        self.traits().page_bytes
    }

    /// Hashes a password into the form that this engine program stores.
    #[must_use]
    pub fn verifier(self, password: &str) -> PasswordVerifier {
        (self.traits().verifier)(password)
    }

    /// Whether no user and no database may have this name.
    #[must_use]
    pub fn reserves(self, name: &str) -> bool {
        is_among(&name.to_ascii_lowercase(), self.traits().reserved)
    }
}
