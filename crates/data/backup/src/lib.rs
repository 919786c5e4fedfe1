//! Backup chains for PITR: base backups, the archived log, restorable time ranges, and retention.
//!
//! Owns the bookkeeping and the decisions, which are pure, and the files in which a server's data and log are archived. Must not
//! know what the data means, which engine wrote a log, who archives it, or where objects lie.

mod archived_log_ranges;
mod background_reader;
mod log_piece;
mod packs;
mod retention;

pub use archived_log_ranges::{
    ArchivedLogFile, ArchivedLogRun, LogChain, add_file, begin_chain, cut_missing, end_chain,
    open_chain, record_idle_until,
};
pub use background_reader::BackgroundStreamReader;
pub use log_piece::{
    LogPieceError, LogPieceHeader, LogPieceReader, LogPieceSourceRange, PIECE_BYTES_MAX,
    write_piece,
};
pub use packs::{
    ChunkPack, ChunkPacker, ChunkUnpacker, CompletedChunkPack, PACK_BYTES, PackedSnapshotManifest,
};
pub use retention::{
    BASE_AGE_MAX_MS, BASE_PAUSE_MS, BaseBackup, ExpiredBackups, RestorableRange, RestorePlan,
    UnrestorableReason, decide_expiry, decide_restore, is_base_due, restorable, retention_start,
};
