//! Supervised engine processes.
//!
//! Owns what all engines share: their account, folder, logs and confinement, and the guard that kills an engine when its node ends.
//! It also runs Redis or Valkey with its Sentinel, and Memcached. `quorate-postgres` and `quorate-mysql` implement [`SqlServer`].
//! Must not know an SQL driver, who should lead, what the catalog says, or what an instance means to its owner.

mod backup_pipe;
mod cache_installs;
mod cgroup;
mod confine;
mod cutover;
pub mod data_tarball;
mod database_server;
pub mod disk_usage;
pub mod durable_files;
mod error;
mod file_permission_repair;
mod folder;
pub mod fscrypt;
pub mod guard;
mod lease_deadline;
mod log_file_ranges;
mod log_tail;
pub mod logs;
mod member;
pub mod memcached;
pub mod missing_time_zones;
mod object_inventory;
mod os_account;
mod paced_io;
mod parameter_metadata;
pub mod plugin_folder;
mod process;
pub mod redis;
mod replay_wait_reason;
mod resource_usage;
mod rootfs;
pub mod sentinel;
mod session_sampling;
pub mod smoke_test;
pub mod stray_processes;
mod table_checksums;
mod thread_states;
pub mod token_logins;
mod version_output;
mod wal_position;

pub use backup_pipe::BackupPipe;
pub use cache_installs::{
    MemcachedInstall, RedisFlavour, RedisInstall, find_memcached, find_redis,
};
pub use cgroup::{CgroupLimits, CgroupUnavailableReason, enable_limits};
pub use confine::{SandboxMechanisms, SandboxSettings, user_ids};
pub use cutover::{
    BlueGreenReplicationSettings, BlueSideTable, CutoverLogPosition, CutoverOperations,
    CutoverSequenceValue, CutoverTableKind, PendingTableChecksum,
};
pub use database_server::{
    DiskIoCounters, ServerActivityStats, SqlServer, StopMode, TemporaryFileUsage,
    TransactionLogUsage, UpgradeTool,
};
pub use error::EngineError;
pub use folder::{EngineFolder, TlsFiles, TlsPemBundle, fnv1a, remove_leftovers};
pub use lease_deadline::LeaseDeadline;
pub use log_file_ranges::{
    ArchivedLogPosition, BinlogPosition, TimelineWalPosition, TransactionLogByteRange,
    UnarchivedLogRanges,
};
pub use log_tail::{EngineStartupLog, NO_SPACE};
pub use member::{
    DataFolderState, FlushedPositionFile, LastRelayLogTransaction, MemberMarker, MemberPaths,
    MemberRole, ScrubOrRebuildRequest,
};
pub use object_inventory::ObjectInventory;
pub use os_account::{DEFAULT_ACCOUNT, EngineOsAccount, make_open_dir};
pub use paced_io::{truncate_gradually, write_behind};
pub use parameter_metadata::{
    EngineParameterInfo, EngineParameterType, ParameterApplyResult, ParameterApplyTime,
};
pub use process::{EngineExitKind, EngineLaunchOptions, EngineProcess, blocking, millis};
pub use replay_wait_reason::ReplayWaitReason;
pub use resource_usage::{EngineResourceUsage, HostCapacity};
pub use rootfs::{
    AddedEngineVersion, EngineHostOrRootfs, EngineMountSpec, EngineRootfs, EngineVersionStore,
    StagedRootfs,
};
pub use session_sampling::{SessionAdminConnection, SessionWaitEvent, UserSession};
pub use table_checksums::{
    ChecksumComparison, ChecksumQueryResult, TableChecksumCursor, TableChecksumPass,
};
pub use thread_states::{OsThreadStates, answers_login};
pub use version_output::output_of;
pub use wal_position::{TimelineId, WalPosition};
