//! Start, probe, promote, fence and stop one database process.
//!
//! Owns everything between a member's folder on disk and a server (PostgreSQL, MySQL, MariaDB, Redis or Valkey with its
//! Sentinel, Memcached) that answers: the account that engines run as, the guard that outlives a node just long enough to kill its engine,
//! the configuration files, the copy and rewind of data folders, and the questions asked of a
//! running server. Must not know who should lead, what the catalog says, or what an instance means
//! to its owner.

mod account;
mod cgroup;
mod checksums;
mod clock;
mod confine;
mod discover;
mod discover_cache;
mod durable;
mod error;
mod folder;
pub mod fscrypt;
pub mod guard;
pub mod image;
mod logged;
pub mod logins;
pub mod logs;
mod logtail;
mod measure;
pub mod memcached;
mod modules;
pub mod mysql;
mod pacing;
mod pipe;
pub mod postgres;
mod process;
pub mod redis;
mod replay_wait;
mod root;
pub mod sentinel;
mod settings;
mod sql;
mod strays;
mod trial;
mod usage;
mod version_text;
mod zone_names;

pub use account::{DEFAULT_ACCOUNT, EngineAccount, make_open_dir};
pub use cgroup::{Limits, Unlimited, enable_limits};
pub use checksums::{Checksums, Comparison, Rotation};
pub use clock::Deadline;
pub use confine::{Confinement, Means};
pub use discover::{EngineVersion, PostgresInstall, find_postgres};
pub use discover_cache::{
    MemcachedInstall, RedisFlavour, RedisInstall, find_memcached, find_redis,
};
pub use error::EngineError;
pub use folder::remove_leftovers;
pub use folder::{TlsFiles, TlsPem};
pub use logged::{LogPart, LogPlace, Logged};
pub use pacing::wear_down;
pub use pipe::BackupPipe;
pub use postgres::{MemberMarker, MemberPaths, MemberRole, StopMode, Upstream};
pub use process::{EngineProcess, ExitKind};
pub use replay_wait::ReplayWait;
pub use root::{AddedEngine, EngineRoot, EngineStore, GrowingRoot};
pub use settings::{SettingContext, SettingInfo, SettingType, SettingsTaken};
pub use sql::{Activity, SqlServer, TemporaryFiles, UpgradeTool};
pub use trial::{TrialBench, TrialError};
pub use usage::{HostUsage, Usage};
