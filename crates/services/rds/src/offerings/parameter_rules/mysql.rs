//! The rules for the parameters of MySQL and MariaDB, and AWS's own names.

use std::sync::LazyLock;

use super::EngineParameterTreatment::{Also, Open, Owned, Pinned, Recorded, Words};
use super::{ParameterRuleIndex, ParameterRuleTable};

const DURABLE: &str = "acknowledged commits and backups depend on the value that Quorate sets";
const REPLICATED: &str = "standbys, replicas and restores depend on the value that Quorate sets";

pub(in crate::offerings) static RULES: LazyLock<ParameterRuleIndex> =
    LazyLock::new(|| ParameterRuleIndex::of(TABLE));

#[rustfmt::skip]
const TABLE: ParameterRuleTable = &[
    // These parameters are passed to the engine, although the wildcard rules below would match them.
    (Open, &[
        "binlog_annotate_row_events", "binlog_cache_size", "binlog_commit_wait_*", "binlog_file_cache_size",
        "binlog_group_commit_sync_*", "binlog_row_image", "binlog_row_metadata", "binlog_rows_query_log_events",
        "binlog_stmt_cache_size", "binlog_transaction_dependency_*", "log_bin_trust_function_creators",
        "replicate_do_db", "replicate_do_table", "replicate_ignore_db", "replicate_ignore_table", "replicate_wild_do_table",
        "replicate_wild_ignore_table",
    ]),
    (Open, &[
        "character_set_collations", "ft_boolean_syntax", "init_connect", "innodb_ft_server_stopword_table",
        "innodb_ft_user_stopword_table", "innodb_monitor_disable", "innodb_monitor_enable", "log_error_suppression_list",
        "optimizer_switch", "optimizer_trace", "optimizer_trace_features", "session_track_system_variables",
    ]),
    (Words(&["TLSv1.2", "TLSv1.3"], true), &["tls_version"]),
    (Words(&["InnoDB", "MyISAM"], false), &["default_storage_engine", "default_tmp_storage_engine"]),
    (Words(&["0", "1"], false), &["lower_case_table_names"]),
    (Words(&["OFF", "ON"], false), &["event_scheduler"]),
    (Also(&["4294967295"]), &["group_concat_max_len", "max_user_connections"]),
    (Also(&["0"]), &["innodb_ft_min_token_size"]),
    (Also(&["1073741824"]), &["innodb_lock_wait_timeout"]),
    (Also(&["1024"]), &["sort_buffer_size"]),
    (Also(&["2097152"]), &["table_definition_cache"]),
    (Also(&["1048576"]), &["table_open_cache"]),
    (Also(&["NO_AUTO_CREATE_USER", "TIME_ROUND_FRACTIONAL"]), &["sql_mode"]),
    (Pinned("1", DURABLE), &[
        "innodb_doublewrite", "innodb_fast_shutdown", "innodb_file_per_table", "innodb_flush_log_at_trx_commit", "sync_binlog",
    ]),
    (Pinned("ROW", REPLICATED), &["binlog_format"]),
    (Pinned("CRC32", REPLICATED), &["binlog_checksum"]),
    (Pinned("1", REPLICATED), &[
        "enforce_gtid_consistency", "foreign_key_checks", "gtid_mode", "innodb_native_foreign_keys", "sql_quote_show_create",
        "unique_checks",
    ]),
    (Pinned("1", "accounts are matched by address"), &["skip_name_resolve"]),
    (Recorded("the procedure mysql.rds_set_configuration sets how long the binary log is kept"), &[
        "binlog_expire_*", "binlog_space_limit", "expire_logs_days", "max_binlog_total_size",
    ]),
    (Owned("it is about the host's files, programs or network"), &[
        "*_dir", "*_dirs", "*_directory", "*_directories", "*_path", "*_port", "*_address", "admin_*", "allow_suspicious_udfs",
        "core_file", "create_admin_listener_thread", "debug*", "feedback*", "keyring*", "large_pages", "locked_in_memory",
        "mysqlx*", "persist*", "plugin_*", "port", "port_*", "report_*", "secure_file_priv", "skip_networking", "wsrep_*",
    ]),
    (Owned("it would switch the server's checks off, or stop it from serving"), &[
        "*proxy_users", "*_auto_generate_rsa_keys", "auto_generate_certs", "flashback", "ignore_builtin_innodb",
        "innodb_force_load_corrupted", "innodb_force_recovery", "innodb_page_size", "innodb_read_only",
        "innodb_validate_tablespace_paths", "offline_mode", "secure_timestamp", "server_id*", "skip_grant_tables",
        "sql_log_bin", "sql_replica_skip_counter", "sql_slave_skip_counter", "super_read_only", "transaction_read_only",
        "tx_read_only",
    ]),
    (Owned("it is a command, not a setting"), &[
        "innodb_buffer_pool_dump_now", "innodb_buffer_pool_load_abort", "innodb_buffer_pool_load_now",
        "innodb_log_checkpoint_now", "innodb_max_purge_lag_wait", "innodb_truncate_temporary_tablespace_now",
    ]),
    (Recorded(REPLICATED), &[
        "binlog_*", "clone_*", "group_replication_*", "gtid_*", "log_bin*", "log_replica_updates", "log_slave_updates",
        "master_*", "max_binlog_size", "max_relay_log_size", "read_binlog_speed_limit", "relay_log*", "replica_*",
        "replicate_*", "replication_*", "rpl_*", "skip_replica_start", "skip_slave_start", "slave_*", "source_*", "sync_*",
        "terminology_use_previous", "thread_handling", "transaction_write_set_extraction", "xa_detach_on_prepare",
    ]),
    (Recorded(DURABLE), &[
        "aria_block_size", "aria_group_commit*", "aria_log_*", "aria_page_checksum", "aria_recover_options", "delay_key_write",
        "innodb_checksum_algorithm", "innodb_data_file_*", "innodb_dedicated_server", "innodb_doublewrite_*",
        "innodb_flush_log_at_timeout", "innodb_flush_method", "innodb_linux_aio", "innodb_log_checksums",
        "innodb_log_file_buffering", "innodb_log_file_mmap", "innodb_log_file_write_through", "innodb_undo_tablespaces",
        "innodb_use_*", "myisam_recover_options",
    ]),
    (Recorded("Quorate's own accounts and queries depend on it"), &[
        "authentication_policy", "caching_sha2_password_*", "default_authentication_plugin", "default_password_lifetime",
        "lc_messages", "mandatory_roles", "mysql_native_password", "new", "new_mode", "old", "old_mode", "old_passwords",
        "secure_auth", "sql_log_off", "strict_password_validation",
    ]),
    (Recorded("the logs could show passwords"), &[
        "log_disabled_statements", "log_raw", "log_slow_disabled_statements", "log_slow_replica_statements",
        "log_slow_slave_statements", "log_warnings",
    ]),
    (Recorded("the engine has no keys for its files, and TLS has its defaults"), &[
        "*_encrypt", "*_encryption", "aria_encrypt_tables", "encrypt_*", "innodb_default_encryption_key_id", "innodb_encrypt*",
        "ssl_cipher", "ssl_fips_mode", "table_encryption_*", "tls_certificates_enforced_validation", "tls_ciphersuites",
    ]),
    (Recorded("its plugin or file is not offered; for auditing, use an option group of MariaDB"), &[
        "aurora_*", "ft_stopword_file", "server_audit_*", "validate_password*",
    ]),
];

/// Parameter names from the user guides of RDS and Aurora that some version of MySQL or MariaDB lacks.
#[rustfmt::skip]
pub(in crate::offerings) const OF_AWS: &[&str] = &[
    "aurora_*", "aws_default_*", "binlog_*", "gtid_*", "innodb_aurora_*", "performance_schema*", "query_cache_*", "rds.*",
    "replica_*", "replicate_*", "server_audit_*", "slave_*", "temptable_*", "validate_password*", "activate_all_roles_on_login",
    "alter_algorithm", "analyze_sample_percentage", "aria_checkpoint_interval", "authentication_kerberos_caseins_cmp",
    "avoid_temporal_upgrade", "block_encryption_mode", "character_set_client_handshake", "cte_max_recursion_depth",
    "default_authentication_plugin", "default_collation_for_utf8mb4", "disabled_storage_engines", "end_markers_in_json",
    "enforce_gtid_consistency", "expire_logs_days", "foreign_key_checks", "group_replication_group_name",
    "histogram_generation_max_mem_size", "information_schema_stats_expiry", "innodb_adaptive_max_sleep_delay",
    "innodb_buffer_pool_instances", "innodb_change_buffer_max_size", "innodb_change_buffering", "innodb_checkpoint_disabled",
    "innodb_commit_concurrency", "innodb_concurrency_tickets", "innodb_ddl_log_crash_reset_debug", "innodb_dedicated_server",
    "innodb_doublewrite_batch_size", "innodb_doublewrite_files", "innodb_doublewrite_pages", "innodb_file_format",
    "innodb_large_prefix", "innodb_log_checksums", "innodb_log_compressed_pages", "innodb_log_file_size",
    "innodb_log_files_in_group", "innodb_log_spin_cpu_abs_lwm", "innodb_log_spin_cpu_pct_hwm",
    "innodb_log_wait_for_flush_spin_hwm", "innodb_page_cleaners", "innodb_print_ddl_logs",
    "innodb_purge_rseg_truncate_frequency", "innodb_redo_log_capacity", "innodb_redo_log_encrypt", "innodb_replication_delay",
    "innodb_rollback_segments", "innodb_support_xa", "innodb_sync_array_size", "innodb_thread_concurrency",
    "innodb_thread_sleep_delay", "innodb_trx_commit_allow_data_loss", "innodb_undo_log_encrypt", "innodb_undo_tablespaces",
    "internal_tmp_disk_storage_engine", "internal_tmp_mem_storage_engine", "log_bin_basename", "log_bin_use_v1_row_events",
    "log_error_services", "log_error_suppression_list", "log_error_verbosity", "log_slow_extra",
    "log_statements_unsafe_for_binlog", "log_syslog", "log_throttle_queries_not_using_indexes", "log_timestamps",
    "log_warnings", "lower_case_file_system", "mandatory_roles", "master_info_repository", "max_execution_time",
    "max_insert_delayed_threads", "max_points_in_geometry", "max_tmp_tables", "mecab_rc_file", "metadata_locks_cache_size",
    "myisam_repair_threads", "new", "ngram_token_size", "old_alter_table", "old_passwords", "old_style_user_limits",
    "optimizer_trace_features", "optimizer_trace_limit", "optimizer_trace_offset", "original_commit_timestamp",
    "parser_max_mem_size", "password_history", "password_reuse_interval", "protocol_version", "range_optimizer_max_mem_size",
    "rbr_exec_mode", "regexp_stack_limit", "regexp_time_limit", "relay_log_basename", "relay_log_info_file",
    "relay_log_info_repository", "resultset_metadata", "rpl_read_size", "rpl_semi_sync_master_wait_for_slave_count",
    "rpl_semi_sync_master_wait_point", "rpl_stop_slave_timeout", "schema_definition_cache", "secure_auth",
    "session_track_gtids", "show_create_table_verbosity", "show_old_temporals", "skip_character_set_client_handshake",
    "skip_external_locking", "source_verify_checksum", "sql_require_primary_key", "ssl_fips_mode",
    "stored_program_definition_cache", "sync_frm", "sync_source_info", "system_time_zone", "tablespace_definition_cache",
    "temp_pool", "timed_mutexes", "tls_ciphersuites", "transaction_write_set_extraction", "unique_checks",
    "windowing_use_high_precision",
];
