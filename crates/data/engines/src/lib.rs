//! Supervised engine processes.
//!
//! Owns what all engines share: their account, folder, logs and confinement, and the guard that kills an engine when its node ends.
//! It also runs Redis or Valkey with its Sentinel, and Memcached. `quorate-postgres` and `quorate-mysql` implement [`SqlServer`].
//! Must not know an SQL driver, who should lead, what the catalog says, or what an instance means to its owner.

mod account;
mod backup_pipe;
mod cache_installs;
mod cgroup;
mod confine;
mod cutover;
pub mod data_tarball;
pub mod disk_usage;
pub mod durable_files;
mod error;
mod file_access;
mod folder;
pub mod fscrypt;
mod lease_deadline;
mod log_ranges;
pub mod logins;
pub mod logs;
mod logtail;
mod member;
pub mod memcached;
mod object_inventory;
mod paced_io;
pub mod plugin_folder;
mod process;
pub mod redis;
mod replay_wait;
mod resource_usage;
mod rootfs;
pub mod sentinel;
mod sessions;
mod settings;
pub mod smoke_test;
mod sql_server;
pub mod stray_processes;
pub mod supervisor;
mod table_checksums;
mod thread_states;
pub mod time_zone_names;
mod version_text;
mod wal_position;

pub use account::{DEFAULT_ACCOUNT, EngineAccount, make_open_dir};
pub use backup_pipe::BackupPipe;
pub use cache_installs::{
    MemcachedInstall, RedisFlavour, RedisInstall, find_memcached, find_redis,
};
pub use cgroup::{CgroupLimits, NoLimitsReason, enable_limits};
pub use confine::{SandboxMechanisms, SandboxSettings, user_ids};
pub use cutover::{
    Cutover, CutoverLogPosition, PendingChecksum, SequenceValue, SubscriptionSettings, TableKind,
    TableSpec,
};
pub use error::EngineError;
pub use folder::{EngineFolder, TlsFiles, TlsPem, fnv1a, remove_leftovers};
pub use lease_deadline::LeaseDeadline;
pub use log_ranges::{
    ArchivedLogPosition, BinlogPosition, LogFileRange, LogRanges, TimelineWalPosition,
};
pub use logtail::{LogTail, NO_SPACE};
pub use member::{
    DataState, FlushedPositionFile, MaintenanceRequest, MemberMarker, MemberPaths, MemberRole,
    ReceivedTransaction,
};
pub use object_inventory::ObjectInventory;
pub use paced_io::{truncate_gradually, write_behind};
pub use process::{EngineProcess, ExitKind, LaunchOptions, blocking, millis};
pub use replay_wait::ReplayWait;
pub use resource_usage::{EngineResourceUsage, HostUsage};
pub use rootfs::{
    AddedEngineVersion, EngineRootfs, EngineVersionStore, InstallLocation, MountView, StagedRootfs,
};
pub use sessions::{SessionMonitor, SessionWaitEvent, UserSession};
pub use settings::{SettingContext, SettingInfo, SettingType, SettingsApplyStatus};
pub use sql_server::{
    IoTime, LogUsage, ServerActivityStats, SqlServer, StopMode, TemporaryFiles, UpgradeTool,
};
pub use table_checksums::{ChecksumComparison, ChecksumCursor, ChecksumQuery, TableChecksums};
pub use thread_states::{ThreadStates, answers_login};
pub use version_text::output_of;
pub use wal_position::{TimelineId, WalPosition};
