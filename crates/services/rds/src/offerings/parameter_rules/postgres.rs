//! The rules for PostgreSQL's parameters, and AWS's own names.

use std::sync::LazyLock;

use quorate_postgres::{ADMIN_ROLE, RECOVERY_TARGET};

use super::EngineParameterTreatment::{Open, Owned, Pinned, Recorded, Words};
use super::{ParameterRuleIndex, ParameterRuleTable};

const LOG: &str = "the node collects the engine's log and keeps it in files by the hour";

pub(in crate::offerings) static RULES: LazyLock<ParameterRuleIndex> =
    LazyLock::new(|| ParameterRuleIndex::of(TABLE));

/// Names that no user and no database may have.
#[rustfmt::skip]
pub(in crate::offerings) const RESERVED_NAMES: &[&str] = &[
    "admin", "all", "analyse", "analyze", "and", "any", "array", "as", "asc", "asymmetric", "both", "case", "cast", "check",
    "collate", "column", "constraint", "create", "current_catalog", "current_date", "current_role", "current_time",
    "current_user", "default", "deferrable", "desc", "distinct", "do", "else", "end", "except", "false", "fetch", "for",
    "foreign", "from", "grant", "group", "having", "in", "initially", "intersect", "into", "lateral", "leading", "limit",
    "none", "not", "null", "offset", "on", "only", "or", "order", "placing", "primary", "public", "rdsadmin", "rdsrepladmin",
    "references", "returning", "select", "session_user", "some", "symmetric", "table", "template0", "template1", "then", "to",
    "true", "union", "unique", "user", "using", "where", "pg_*", "rds_*", "quorate*",
];

#[rustfmt::skip]
const TABLE: ParameterRuleTable = &[
    (Open, &[
        "application_name", "client_encoding", "createrole_self_grant", "datestyle", "default_table_access_method",
        "default_tablespace", "default_text_search_config", "lc_monetary", "lc_numeric", "lc_time", "log_connections",
        "log_line_prefix", "log_timezone", "restrict_nonsystem_relation_kind", "search_path", "session_preload_libraries",
        "shared_preload_libraries", "temp_tablespaces", "timezone", "timezone_abbreviations", "cron.database_name",
        "pg_partman_bgw.dbname", "pg_partman_bgw.role", "pgaudit.role", "recovery_min_apply_delay",
    ]),
    (Open, &RECOVERY_TARGET),
    (Words(&["TLSv1.2", "TLSv1.3"], false), &["ssl_min_protocol_version"]),
    (Words(&["decoderbufs", "pglogical_output", "pgoutput", "test_decoding", "wal2json"], true), &["output_plugin_libraries"]),
    (Pinned("on", "an acknowledged commit must survive; a session may still set it"), &["synchronous_commit"]),
    (Pinned("C", "the node reads the engine's messages"), &["lc_messages"]),
    (Pinned("stderr", LOG), &["log_destination"]),
    (Recorded(LOG), &["log_filename", "log_rotation_*", "log_truncate_on_rotation", "rds.log_retention_period"]),
    (Recorded("failover depends on the values that Quorate sets"), &["wal_receiver_status_interval", "wal_retrieve_retry_interval"]),
    (Recorded("TLS has the engine's defaults"), &[
        "ssl_ciphers", "ssl_ecdh_curve", "ssl_groups", "ssl_max_protocol_version", "ssl_tls13_ciphers",
    ]),
    (Recorded("it is for a session or a transaction"), &[
        "local_preload_libraries", "transaction_deferrable", "transaction_isolation", "transaction_read_only",
    ]),
    (Recorded("it is AWS's own"), &[
        "rds.adaptive_autovacuum", "rds.force_admin_logging_level", "rds.force_autovacuum_logging_level",
    ]),
    (Owned("Quorate decides where the engine listens, and reserves slots for its own connections"), &[
        "bonjour*", "cluster_name", "listen_addresses", "port", "superuser_reserved_connections", "unix_socket_*",
    ]),
    (Owned("it is about the host's files, memory or logs"), &[
        "allow_alter_system", "dynamic_shared_memory_type", "log_file_mode", "logging_collector", "shared_memory_type",
        "syslog_*", "*_file", "*_directory", "*_libraries", "*_path", "*_command",
    ]),
    (Owned("replication and backups depend on it"), &[
        "archive_*", "hot_standby", "idle_replication_slot_timeout", "primary_*", "recovery_*", "sync_replication_slots",
        "synchronized_standby_slots", "synchronous_standby_names", "wal_level", "wal_log_hints",
        "wal_receiver_create_temp_slot",
    ]),
    (Owned("the data would not be safe with another value"), &[
        "allow_in_place_tablespaces", "allow_system_table_mods", "data_checksums", "data_sync_retry", "fsync",
        "full_page_writes", "ignore_*", "remove_temp_files_after_crash", "restart_after_crash", "wal_sync_method",
        "zero_damaged_pages",
    ]),
    (Owned("logins depend on it"), &[
        "db_user_namespace", "gss_accept_delegation", "krb_*", "scram_iterations", "ssl", "ssl_c*", "ssl_p*",
    ]),
];

/// AWS's PostgreSQL parameter names, from the user guides of RDS and Aurora.
#[rustfmt::skip]
pub(in crate::offerings) const OF_AWS: &[&str] = &[
    "ansi_*", "apg_*", "aurora_*", "babelfishpg_*", "cron.*", "orafce.*", "pg_bigm.*", "pg_similarity.*", "pg_transport.*",
    "pgactive.*", "pgaudit.*", "pglogical.*", "pgtle.*", "plrust.*", "postgis.*", "rdkit.*", "auto_explain.*", "pg_hint_plan.*",
    "checkpoint_segments", "default_with_oids", "force_parallel_mode", "min_parallel_relation_size", "old_snapshot_threshold",
    "operator_precedence_warning", "replacement_sort_tuples", "sql_inheritance", "vacuum_cleanup_index_scale_factor",
    "vacuum_defer_cleanup_age", "wal_keep_segments", "rds.allowed_delegated_extensions", "rds.allowed_extensions",
    "rds.babelfish_status", "rds.custom_dns_resolution", "rds.delegated_extension_allow_drop_cascade",
    "rds.enable_memory_management", "rds.enable_pgactive", "rds.enable_plan_management", "rds.global_db_rpo",
    "rds.local_volume_spill_enabled", "rds.logical_slot_sync_dbname", "rds.logical_wal_cache",
    "rds.logically_replicate_unlogged_tables", "rds.max_tcp_buffers", "rds.memory_allocation_guard", "rds.pg_stat_ramdisk_size",
    "rds.rds_superuser_reserved_connections", "rds.replica_identity_full",
];

/// The parameter that says whether connections without TLS are refused. PostgreSQL does not know it: agents
/// carry it out in the engine's host-based access rules.
pub const FORCE_SSL: &str = "rds.force_ssl";

/// The RDS parameter that enables WAL for logical decoding. Agents translate it into PostgreSQL's own parameters.
pub const LOGICAL_REPLICATION: &str = "rds.logical_replication";

/// The RDS parameter that says whether users with MD5 passwords can log in. Agents implement it in the host-based access rules.
pub const ACCEPTED_PASSWORDS: &str = "rds.accepted_password_auth_method";

/// The parameter that restricts password changes to members of `rds_password`. Quorate's PostgreSQL extension for the master user
/// defines it.
pub const RESTRICTED_PASSWORDS: &str = "rds.restrict_password_commands";

/// The parameter for the role whose privileges pg_partman's worker has. The worker runs SQL that it builds from tables that users
/// write to.
const PARTITIONS_ROLE: &str = "pg_partman_bgw.role";

/// Whether a setting would run user-written SQL with the administrator's privileges.
#[must_use]
pub fn lends_admin_privileges(name: &str, value: &str) -> bool {
    name == PARTITIONS_ROLE && value.trim() == ADMIN_ROLE
}
