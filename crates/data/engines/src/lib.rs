//! Supervised engine processes.
//!
//! Owns what all engines share: their account, folder, logs and confinement, and the guard that kills an engine when its node ends.
//! It also runs Redis or Valkey with its Sentinel, and Memcached. `quorate-postgres` and `quorate-mysql` implement [`SqlServer`].
//! Must not know an SQL driver, who should lead, what the catalog says, or what an instance means to its owner.

mod backup_pipe;
mod cache_installs;
mod cgroup;
mod confine;
pub mod data_tarball;
mod database_server;
pub mod disk_usage;
pub mod durable_files;
mod engine_folder_layout;
mod error;
mod file_permission_repair;
pub mod fscrypt;
pub mod guard;
mod lease_deadline;
mod log_tail;
pub mod logs;
mod member_folder;
pub mod memcached;
mod object_inventory;
mod os_account;
mod paced_io;
mod parameter_metadata;
mod process;
pub mod quorate_plugin_folder;
pub mod redis;
mod replay_wait_reason;
mod resource_usage;
mod restore_verification_checksums;
mod rootfs;
pub mod sentinel;
mod session_sampling;
pub mod smoke_test;
pub mod stray_processes;
mod switchover_sql_operations;
mod thread_states;
pub mod time_zone_fallbacks;
pub mod token_logins;
mod transaction_log_ranges;
mod version_output;
mod wal_position;

pub use backup_pipe::BackupPipe;
pub use cache_installs::{
    MemcachedInstall, RedisFlavour, RedisInstall, find_memcached, find_redis,
};
pub use cgroup::{CgroupLimits, CgroupUnavailableReason, enable_limits};
pub use confine::{SandboxMechanisms, SandboxSettings, user_ids};
pub use database_server::{
    DiskIoCounters, MajorVersionUpgrader, ServerActivityStats, SqlServer, StopMode,
    TemporaryFileUsage, TransactionLogUsage,
};
pub use engine_folder_layout::{EngineFolder, TlsFiles, TlsPemBundle, fnv1a, remove_leftovers};
pub use error::EngineError;
pub use lease_deadline::LeaseDeadline;
pub use log_tail::{EngineStartupLog, NO_SPACE};
pub use member_folder::{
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
pub use restore_verification_checksums::{
    ChecksumComparison, ChecksumQueryResult, RestoreCheckChecksums, TableChecksumCursor,
};
pub use rootfs::{
    AddedEngineVersion, EngineHostOrRootfs, EngineMountSpec, EngineRootfs, EngineVersionStore,
    StagedRootfs,
};
pub use session_sampling::{SessionAdminConnection, SessionWaitEvent, UserSession};
pub use switchover_sql_operations::{
    BlueGreenReplicationSettings, BlueSideTable, CutoverLogPosition, CutoverOperations,
    CutoverSequenceValue, SwitchoverChecksumFuture, TableComparisonReadMode,
};
pub use thread_states::{OsThreadStates, answers_login};
pub use transaction_log_ranges::{
    ArchivedLogPosition, ArchivedWalPosition, BinlogPosition, TransactionLogByteRange,
    TransactionLogTail,
};
pub use version_output::output_of;
pub use wal_position::{TimelineId, WalPosition};
