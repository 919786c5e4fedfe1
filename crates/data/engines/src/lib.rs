//! Supervised engine processes.
//!
//! Owns what all engines share: their account, folder, logs and confinement, and the guard that kills an engine when its node ends.
//! It also runs Redis or Valkey with its Sentinel, and Memcached. `quorate-postgres` and `quorate-mysql` implement [`SqlServer`].
//! Must not know an SQL driver, who should lead, what the catalog says, or what an instance means to its owner.

mod account;
mod census;
mod cgroup;
mod checksums;
mod clock;
mod confine;
mod cutover;
mod discover_cache;
pub mod durable;
mod error;
mod file_access;
mod folder;
pub mod fscrypt;
pub mod guard;
pub mod image;
mod logged;
pub mod logins;
pub mod logs;
mod logtail;
pub mod measure;
mod member;
pub mod memcached;
pub mod modules;
mod pacing;
mod pipe;
mod process;
pub mod redis;
mod replay_wait;
mod root;
pub mod sentinel;
mod sessions;
mod settings;
mod sql;
pub mod strays;
pub mod trial;
mod usage;
mod version_text;
mod vitals;
mod wal_position;
pub mod zone_names;

pub use account::{DEFAULT_ACCOUNT, EngineAccount, make_open_dir};
pub use census::Census;
pub use cgroup::{Limits, Unlimited, enable_limits};
pub use checksums::{Checksums, Comparison, Part, Rotation};
pub use clock::Deadline;
pub use confine::{Confinement, Mechanisms, owners};
pub use cutover::{
    Cutover, PendingChecksum, Position, SequenceValue, Subscription, TableKind, TableSpec,
};
pub use discover_cache::{
    MemcachedInstall, RedisFlavour, RedisInstall, find_memcached, find_redis,
};
pub use error::EngineError;
pub use folder::{EngineFolder, TlsFiles, TlsPem, fnv1a, remove_leftovers};
pub use logged::{BinlogPlace, LogPart, LogPlace, Logged, WalPlace};
pub use logtail::{LogTail, NO_SPACE};
pub use member::{
    DataState, FlushedPosition, MemberMarker, MemberPaths, MemberRole, ReceivedTransaction, Request,
};
pub use pacing::{truncate_gradually, write_behind};
pub use pipe::BackupPipe;
pub use process::{EngineProcess, ExitKind, Launch, blocking, millis};
pub use replay_wait::ReplayWait;
pub use root::{AddedEngine, EngineRoot, EngineStore, GrowingRoot, MountView, Place};
pub use sessions::{SessionMonitor, UserSession, Wait};
pub use settings::{SettingContext, SettingInfo, SettingType, SettingsTaken};
pub use sql::{Activity, IoTime, LogUsage, SqlServer, StopMode, TemporaryFiles, UpgradeTool};
pub use usage::{HostUsage, Usage};
pub use version_text::said_by;
pub use vitals::{Vitals, answers_login};
pub use wal_position::{TimelineId, WalPosition};
