//! Backup chains for PITR: base backups, the archived log, restorable time ranges, and retention.
//!
//! Owns the bookkeeping and the decisions, which are pure, and the files in which a server's data and log are archived. Must not
//! know what the data means, which engine wrote a log, who archives it, or where objects lie.

mod chain;
mod packs;
mod piece;
mod read_ahead;
mod retention;

pub use chain::{
    ArchivedFile, LogChain, LogRun, add_file, begin_chain, cut_missing, end_chain, open_chain,
    stand_idle,
};
pub use packs::{FullPack, Manifest, PACK_BYTES, Pack, Packer, Unpacker};
pub use piece::{PIECE_BYTES_MAX, PieceError, PieceHeader, PieceReader, Slice, write_piece};
pub use read_ahead::ReadAhead;
pub use retention::{
    BASE_AGE_MAX_MS, BASE_PAUSE_MS, Base, Expired, Restorable, RestorePlan, Unrestorable,
    decide_expiry, decide_restore, is_base_due, restorable, retention_start,
};
