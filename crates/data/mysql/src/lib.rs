//! One MySQL or MariaDB member: its folder, its configuration, its server, and its administrative queries.
//!
//! The administrator ([`ADMIN_USER`]) logs in over the Unix socket alone, with a password that each start makes anew and that
//! nobody but the running node knows. Followers come with a client certificate ([`REPLICATION_USER`]).
//!
//! `quorate-engines` supervises the process. This crate must not know who should lead, or what the catalog says.

mod admin;
mod applier_blockers;
mod audit;
mod auto_increment;
mod base_settings;
mod binlog;
mod binlog_archiving;
mod binlog_end;
mod binlog_index_check;
mod binlog_mirror;
mod binlog_retention;
mod binlog_statement_scan;
mod bootstrap_accounts;
mod buffer_pool_check;
mod changes_near_snapshot;
mod clone_plugin;
mod config;
mod copy_strategy;
mod corruption_check;
mod cutover;
mod data_folder_tools;
mod error_conversion;
mod event_scheduler_tracking;
mod external_source;
mod flavour;
mod gtid_domains;
mod gtid_set;
mod install;
mod installation_smoke_test;
mod internal_account_repair;
mod live_parameter_apply;
mod mariadb_backup;
mod mbstream;
mod memory_tables;
mod myisam_aria_repair;
mod mysql8_collation_backport;
mod nondeterministic_statements;
mod object_inventory;
mod parameter_translation;
mod password;
mod paths;
mod paused_copy;
mod pitr_replay;
mod procedures;
mod read_only;
mod reader_client_handover;
mod replica_only_parameters;
mod replica_unsafe_statements;
mod replication;
mod replication_filters;
mod restore_relay_logs;
mod running_server;
mod scheduled_events;
mod semi_sync;
mod semi_sync_preload_modules;
mod server;
mod server_extensions;
mod server_open_files;
mod server_plugins;
mod server_statistics;
mod session_monitor;
mod sql_server_impl;
mod standby_binlog_loss;
mod standby_binlog_numbering;
mod statement_tokens;
mod table_checksums;
mod table_name_case;
mod temporary_files;
mod time_zones;
mod unacknowledged_rollback;
mod unlinked_binlog_repair;
mod unopenable_tables;
mod unparsable_binlog_programs;
mod upgrade;
mod upgrade_check;
mod variable_probe;

pub use applier_blockers::ApplierBlockers;
pub use audit::set_audit;
pub use binlog_end::{last_transaction, log_ends_before, major_version_of, scan_logs};
pub use binlog_index_check::bad_log_indexes;
pub use binlog_mirror::{AlignedBinlogMirror, BinlogFileExtent, BinlogMirror, MirroredBinlogRange};
pub use binlog_retention::{is_log_read_by_users, keep_logs, purge_logs_beyond};
pub use bootstrap_accounts::{
    MysqlInitialAccounts, bootstrap, run_migrations, set_master_password,
};
pub use config::{AuroraDriverInfo, MysqlConfig, MysqlRole, SemiSyncRole, server_id};
pub use copy_strategy::{ClientWaitDuringCopyReason, DataCopyTargetServer, ServerPauseForCopy};
pub use corruption_check::check_data;
pub use data_folder_tools::install_in_place;
pub use external_source::keep_external_source;
pub use flavour::Flavour;
pub use install::{MysqlInstall, MysqlVersion, find_mysql};
pub use installation_smoke_test::{describe_mysql, try_mysql};
pub use internal_account_repair::keep_own_accounts;
pub use mariadb_backup::MariadbBackupStream;
pub use nondeterministic_statements::{UNREPEATABLE, differs_from_source, has_logged_unrepeatable};
pub use password::{PasswordHash, password_hash, sha2_hash};
pub use paths::MysqlPaths;
pub use pitr_replay::REPLAY_PARAMETERS;
pub use procedures::{forget_delay, keep_configuration, replica_delay};
pub use read_only::FREE_STORAGE_ROLE;
pub use replica_unsafe_statements::{ReplicaDivergenceHazard, logged_caveats};
pub use replication::{
    FollowerSourceSettings, FollowerStatus, ReplicaThreadError, ReplicateUntilRequest,
    StopPointOutcome, apply_received, apply_rest, delay_in_force, follow, follow_state,
    has_damaged_replication_files, keep_applying, reset_replication, resume_receiving, set_source,
};
pub use replication_filters::{filter_warning, is_filter};
pub use restore_relay_logs::{ArchivedBinlogFile, ArchivedPrimaryBinlog};
pub use running_server::RunningMysql;
pub use scheduled_events::note_disabled_events;
pub use semi_sync::{
    SemiSyncStatus, admit_standby, commit_once, go_on_alone, listen_to_standby, standby_state,
    standby_user, wait_for_standby,
};
pub use server::{MysqlEnvironment, MysqlServer};
pub use server_plugins::lacks_tokens;
pub use sql_server_impl::{MysqlMajorUpgradeJob, admin_password};
pub use standby_binlog_loss::LOG_HOLE;
pub use standby_binlog_numbering::number_log_apart;
pub use table_name_case::{LOWER_CASE, record_table_case};
pub use unacknowledged_rollback::{keep_last_log, undo_unanswered};
pub use unlinked_binlog_repair::deleted_log;
pub use upgrade::MysqlUpgrade;

/// The administrator's account: every privilege, over the Unix socket only.
pub const ADMIN_USER: &str = "rdsadmin";
/// The replication account. It authenticates only with a client certificate of that name.
pub const REPLICATION_USER: &str = "rdsrepladmin";
