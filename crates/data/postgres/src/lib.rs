//! One PostgreSQL member: its folder, its configuration, its server, and its administrative queries.
//!
//! `quorate-engines` supervises the process. This crate must not know who should lead, or what the catalog says.

mod admin_connection;
mod backup_stream;
mod bootstrap_roles;
mod bundled_locales;
mod bundled_preload_libraries;
mod cancel_forwarding;
mod config;
mod conninfo;
mod controldata;
mod corruption_check;
mod cutover;
mod diverged_wal;
mod effective_settings;
mod end_writes;
mod error_conversion;
mod flushed_wal;
mod installations;
mod lag;
mod logical_slots;
mod mvcc_snapshot;
mod non_wal_state;
mod pitr_replay;
mod preload_list;
mod running_server;
mod server;
mod server_statistics;
mod sessions;
mod shared_standby;
mod smoke_test;
mod sql_server_impl;
pub mod standby_page_sharing;
mod startup_migrations;
mod status_queries;
mod sync_replication;
mod table_checksums;
mod temp_file_usage;
mod token_users;
mod tools;
mod upgrade;
mod wal_archiving;
mod wal_end;
mod wal_record_reader;
mod wal_segment_ranges;

pub use bootstrap_roles::{PostgresInitialRoles, bootstrap, create_database, set_master_password};
pub use bundled_preload_libraries::MAJORS as MODULE_MAJORS;
pub use cancel_forwarding::CancelRequestOutcome;
pub use config::PostgresConfig;
pub use conninfo::UpstreamSettings;
pub use controldata::{ControlData, raise_to};
pub use corruption_check::check_data;
pub use effective_settings::describe_settings;
pub use end_writes::{end_writes_before, server_time};
pub use flushed_wal::ReplayedAndFlushedWal;
pub use installations::{PostgresInstall, PostgresVersion, find_postgres};
pub use lag::FollowerLag;
pub use logical_slots::{
    SlotLostInFailover, SlotRecorder, SlotTakeover, SlotTakeoverOutcome, StandbySlotWalRetention,
};
pub use non_wal_state::unreplicated;
pub use running_server::RunningPostgres;
pub use server::{PostgresNodeContext, PostgresServer};
pub use shared_standby::log_to_replay;
pub use smoke_test::{describe_postgres, try_postgres};
pub use sql_server_impl::PostgresUpgradeTool;
pub use startup_migrations::{REPLAY_PRIVILEGES, run_migrations};
pub use status_queries::{
    PgStatReplicationRow, PostgresRecoveryStatus, ReplicationSlotStatus, create_slot, drop_slot,
    end_async_streams, log_since_checkpoint, pending_restart, replication_peers, server_state,
    slots, sync_waiters, waiting_for_sync,
};
pub use sync_replication::waits_from_start;
pub use token_users::keep_password_users;
pub use tools::{PostgresTools, RewindOutcome};
pub use upgrade::{PostgresUpgrade, analyze, renew_roles};
pub use wal_archiving::ARCHIVE_SLOT;
pub use wal_end::{KnownDroppedFiles, damaged_history, removed_by_wal, scan_wal, wal_end};
pub use wal_segment_ranges::segment_start;

/// The administrator's role: superuser, over the Unix socket only.
pub const ADMIN_ROLE: &str = "rdsadmin";
/// The database that the administrator connects to once it is there; nobody else may.
pub const ADMIN_DATABASE: &str = "rdsadmin";
/// The role for base backups, replication and rewinds. It authenticates only with a client certificate of that name.
pub const REPLICATION_ROLE: &str = "rdsrepladmin";
/// The role whose members log in with tokens, where the instance offers that.
pub const TOKEN_ROLE: &str = "rds_iam";
/// The setting that keeps a follower behind. Only read replicas get it.
pub const APPLY_DELAY: &str = "recovery_min_apply_delay";
/// The parameters that make a follower pause its replay at some point of the log.
pub const RECOVERY_TARGET: [&str; 5] = [
    "recovery_target_inclusive",
    "recovery_target_lsn",
    "recovery_target_name",
    "recovery_target_time",
    "recovery_target_xid",
];

/// Whether a parameter keeps a follower behind, which only a read replica may be.
#[must_use]
pub fn holds_replay_back(name: &str) -> bool {
    name == APPLY_DELAY || RECOVERY_TARGET.contains(&name)
}
/// The largest TLS record that libpq reads whole. It leaves the rest of a larger one in OpenSSL's buffer, and then waits on the
/// socket for ever. PostgreSQL sends none larger, and nor may anything that stands in for it.
pub const TLS_RECORD_BYTES_MAX: usize = 8 << 10;
