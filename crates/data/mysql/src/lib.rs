//! One MySQL or MariaDB member: its folder, its configuration, its server, and its administrative queries.
//!
//! The administrator ([`ADMIN_USER`]) logs in over the Unix socket alone, with a password that each start makes anew and that
//! nobody but the running node knows. Followers come with a client certificate ([`REPLICATION_USER`]).
//!
//! `quorate-engines` supervises the process. This crate must not know who should lead, or what the catalog says.

mod accounts;
mod activity;
mod additions;
mod admin;
mod archiving;
mod audit;
mod backup_tool;
mod binlog;
mod blockers;
mod buffer_pool;
mod caveats;
mod census;
mod check;
mod checksums;
mod clone;
mod collations;
mod config;
mod copy;
mod counters;
mod cutover;
mod deleted_log;
mod domains;
mod error;
mod event_orders;
mod events;
mod external;
mod filters;
mod flavour;
mod follow;
mod gtid_set;
mod in_step;
mod install;
mod log_end;
mod log_hole;
mod log_index;
mod log_mirror;
mod log_numbers;
mod log_retention;
mod mbstream;
mod memory_tables;
mod open_files;
mod own_accounts;
mod parameter_names;
mod parameters;
mod password;
mod paths;
mod plugin;
mod procedures;
mod read_replica;
mod relay;
mod repair;
mod replay;
mod running;
mod scan_through;
mod server;
mod sessions;
mod sql;
mod standby;
mod standing;
mod still;
mod succession;
mod table_case;
mod temporary;
mod time_zones;
mod tools;
mod touched;
mod trial;
mod undo;
mod unopenable;
mod unparsable;
mod unrepeatable;
mod upgrade;
mod upgrade_check;
mod variables;
mod words;
mod writes;

pub use accounts::{Bootstrap, bootstrap, keep_up, set_master_password};
pub use audit::set_audit;
pub use backup_tool::CopyStream;
pub use blockers::Blockers;
pub use caveats::{Caveat, logged_caveats};
pub use check::check_data;
pub use config::{AuroraFacts, MysqlConfig, MysqlRole, Pair, server_id};
pub use copy::{CopyPlace, Pausing, Wait};
pub use deleted_log::deleted_log;
pub use events::note_disabled_events;
pub use external::keep_external_source;
pub use filters::{filter_warning, is_filter};
pub use flavour::Flavour;
pub use follow::{
    FollowState, FollowerError, RunEnd, Source, StopPointRun, apply_received, apply_rest,
    delay_in_force, follow, follow_state, has_damaged_replication_files, keep_applying,
    resume_receiving, set_source, stand_alone,
};
pub use install::{MysqlInstall, MysqlVersion, find_mysql};
pub use log_end::{last_transaction, log_ends_before, major_version_of, scan_logs};
pub use log_hole::LOG_HOLE;
pub use log_index::bad_log_indexes;
pub use log_mirror::{CompleteMirror, LogMirror, LogRange, LogSize};
pub use log_numbers::number_log_apart;
pub use log_retention::{is_log_read_by_users, keep_logs, purge_logs_beyond};
pub use own_accounts::keep_own_accounts;
pub use password::{PasswordHash, password_hash, sha2_hash};
pub use paths::MysqlPaths;
pub use plugin::lacks_tokens;
pub use procedures::{forget_delay, keep_configuration, replica_delay};
pub use relay::{BinlogFile, BinlogLeg};
pub use replay::REPLAY_PARAMETERS;
pub use running::RunningMysql;
pub use server::{MysqlHost, MysqlServer};
pub use sql::{MysqlUpgradeTool, admin_password};
pub use standby::{
    StandbyState, admit_standby, commit_once, go_on_alone, listen_to_standby, standby_state,
    standby_user, wait_for_standby,
};
pub use table_case::{LOWER_CASE, record_table_case};
pub use tools::install_in_place;
pub use trial::{describe_mysql, try_mysql};
pub use undo::{keep_last_log, undo_unanswered};
pub use unrepeatable::{UNREPEATABLE, differs_from_source, has_logged_unrepeatable};
pub use upgrade::MysqlUpgrade;
pub use writes::FREE_STORAGE_ROLE;

/// The administrator's account: every privilege, over the Unix socket only.
pub const ADMIN_USER: &str = "rdsadmin";
/// The replication account. It authenticates only with a client certificate of that name.
pub const REPLICATION_USER: &str = "rdsrepladmin";
