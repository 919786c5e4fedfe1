//! One MySQL or MariaDB member: its folder, its configuration, its server, and its administrative queries.
//!
//! The administrator ([`ADMIN_USER`]) logs in over the Unix socket alone, with a password that each start makes anew and that
//! nobody but the running node knows. Followers come with a client certificate ([`REPLICATION_USER`]).
//!
//! `quorate-engines` supervises the process. This crate must not know who should lead, or what the catalog says.

mod accounts;
mod activity;
mod admin;
mod applier_blockers;
mod audit;
mod auto_increment;
mod backup_tool;
mod base_settings;
mod binlog;
mod binlog_archiving;
mod binlog_end;
mod binlog_gap;
mod binlog_index;
mod binlog_mirror;
mod binlog_numbering;
mod binlog_retention;
mod binlog_scan;
mod buffer_pool;
mod changed_tables;
mod clone;
mod collations;
mod config;
mod copy;
mod corruption_check;
mod cutover;
mod deleted_binlog;
mod divergence_risks;
mod error;
mod external_source;
mod flavour;
mod gtid_domains;
mod gtid_set;
mod install;
mod internal_accounts;
mod logged_event_status;
mod mbstream;
mod memory_tables;
mod nondeterministic_statements;
mod object_inventory;
mod open_files;
mod parameter_names;
mod parameters;
mod password;
mod paths;
mod paused_copy;
mod plugin;
mod procedures;
mod read_only;
mod read_replica;
mod reader_handover;
mod replay;
mod replication;
mod replication_filters;
mod restore_relay_logs;
mod running_server;
mod scheduled_events;
mod semi_sync_module;
mod server;
mod server_extensions;
mod sessions;
mod smoke_test;
mod sql_server_impl;
mod standby;
mod statement_tokens;
mod table_case;
mod table_checksums;
mod table_repair;
mod temporary_files;
mod time_zones;
mod tools;
mod unacknowledged_rollback;
mod unopenable_tables;
mod unparsable_programs;
mod upgrade;
mod upgrade_check;
mod variables;

pub use accounts::{BootstrapSettings, bootstrap, run_migrations, set_master_password};
pub use applier_blockers::ApplierBlockers;
pub use audit::set_audit;
pub use backup_tool::BackupStream;
pub use binlog_end::{last_transaction, log_ends_before, major_version_of, scan_logs};
pub use binlog_gap::LOG_HOLE;
pub use binlog_index::bad_log_indexes;
pub use binlog_mirror::{BinlogFileSize, BinlogMirror, BinlogRange, CompleteBinlogMirror};
pub use binlog_numbering::number_log_apart;
pub use binlog_retention::{is_log_read_by_users, keep_logs, purge_logs_beyond};
pub use config::{AuroraDriverInfo, MysqlConfig, MysqlRole, SemiSyncRole, server_id};
pub use copy::{CopyDestination, CopyPauseMode, CopyStallReason};
pub use corruption_check::check_data;
pub use deleted_binlog::deleted_log;
pub use divergence_risks::{DivergenceRisk, logged_caveats};
pub use external_source::keep_external_source;
pub use flavour::Flavour;
pub use install::{MysqlInstall, MysqlVersion, find_mysql};
pub use internal_accounts::keep_own_accounts;
pub use nondeterministic_statements::{UNREPEATABLE, differs_from_source, has_logged_unrepeatable};
pub use password::{PasswordHash, password_hash, sha2_hash};
pub use paths::MysqlPaths;
pub use plugin::lacks_tokens;
pub use procedures::{forget_delay, keep_configuration, replica_delay};
pub use read_only::FREE_STORAGE_ROLE;
pub use replay::REPLAY_PARAMETERS;
pub use replication::{
    FollowerError, FollowerStatus, SourceSettings, StopPointOutcome, StopPointRun, apply_received,
    apply_rest, delay_in_force, follow, follow_state, has_damaged_replication_files, keep_applying,
    reset_replication, resume_receiving, set_source,
};
pub use replication_filters::{filter_warning, is_filter};
pub use restore_relay_logs::{ArchivedBinlog, BinlogFile};
pub use running_server::RunningMysql;
pub use scheduled_events::note_disabled_events;
pub use server::{MysqlEnvironment, MysqlServer};
pub use smoke_test::{describe_mysql, try_mysql};
pub use sql_server_impl::{MysqlUpgradeTool, admin_password};
pub use standby::{
    SemiSyncStatus, admit_standby, commit_once, go_on_alone, listen_to_standby, standby_state,
    standby_user, wait_for_standby,
};
pub use table_case::{LOWER_CASE, record_table_case};
pub use tools::install_in_place;
pub use unacknowledged_rollback::{keep_last_log, undo_unanswered};
pub use upgrade::MysqlUpgrade;

/// The administrator's account: every privilege, over the Unix socket only.
pub const ADMIN_USER: &str = "rdsadmin";
/// The replication account. It authenticates only with a client certificate of that name.
pub const REPLICATION_USER: &str = "rdsrepladmin";
