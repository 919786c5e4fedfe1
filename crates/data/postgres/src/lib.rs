//! One PostgreSQL member: its folder, its configuration, its server, and its administrative queries.
//!
//! `quorate-engines` supervises the process. This crate must not know who should lead, or what the catalog says.

mod activity;
mod admin;
mod archiving;
mod barrier;
mod cancel;
mod check;
mod checksums;
mod config;
mod conninfo;
mod controldata;
mod cutover;
mod discover;
mod error;
mod flushed;
mod fork;
mod lag;
mod locales;
mod log_end;
mod logical_slots;
mod modules;
mod preload;
mod probe;
mod replay;
mod roles;
mod running;
mod seen;
mod server;
mod sessions;
mod setting_list;
pub mod shared_files;
mod shared_standby;
mod sql;
mod stream;
mod temporary;
mod timelines;
mod token_users;
mod tools;
mod trial;
mod unreplicated;
mod upgrade;
mod upkeep;
mod wal;
mod writes;

pub use archiving::ARCHIVE_SLOT;
pub use barrier::waits_from_start;
pub use cancel::CancelOutcome;
pub use check::check_data;
pub use config::PostgresConfig;
pub use conninfo::Upstream;
pub use controldata::{ControlData, raise_to};
pub use discover::{EngineVersion, PostgresInstall, find_postgres};
pub use flushed::FlushedWal;
pub use lag::FollowerLag;
pub use log_end::{KnownRemovals, damaged_history, removed_by_wal, scan_wal, wal_end};
pub use logical_slots::{CarriedSlots, LostSlot, SlotRecorder, SlotRetention, SlotTakeover};
pub use modules::MAJORS as MODULE_MAJORS;
pub use probe::{
    ReplicationPeer, ReplicationSlot, ServerState, create_slot, drop_slot, end_async_streams,
    log_since_checkpoint, pending_restart, replication_peers, server_state, slots, sync_waiters,
    waiting_for_sync,
};
pub use roles::{Bootstrap, bootstrap, create_database, set_master_password};
pub use running::RunningPostgres;
pub use server::{PostgresHost, PostgresServer};
pub use setting_list::describe_settings;
pub use shared_standby::log_to_replay;
pub use sql::PostgresUpgradeTool;
pub use timelines::segment_start;
pub use token_users::keep_password_users;
pub use tools::{PostgresTools, RewindOutcome};
pub use trial::{describe_postgres, try_postgres};
pub use unreplicated::unreplicated;
pub use upgrade::{PostgresUpgrade, analyze, renew_roles};
pub use upkeep::{REPLAY_PRIVILEGES, keep_up};
pub use writes::{end_writes_before, server_time};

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
