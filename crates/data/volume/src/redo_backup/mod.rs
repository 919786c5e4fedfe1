//! A volume's log, read beside its writer and kept in files, so that a volume can be restored to any point in time.
//!
//! ```text
//!  segments ──► BackupRedoReader (what is complete) ──► RedoCursor (one order) ──► ArchivedRedoFileWriter ──► files
//!  volume ◄── VolumePageImporter::apply ◄── RedoFileReader ◄── files
//! ```
//!
//! Invariants
//! - Only what lies at or below a durable LSN (VDL) is read: nothing of it is ever cut off by a recovery.
//! - Records are read in LSN order. LSNs have no gaps between log truncations, so a missing record of any protection group is
//!   detected.
//!
//! Owns the format of the files. Must not know where they are kept.

mod archived_file_format;
mod group_log_merge;
mod segment_log_reader;

pub use crate::segment_rpc::LsnTimestamp;
pub use archived_file_format::{
    ArchivedRedoEntry, ArchivedRedoFileError, ArchivedRedoFileHeader, ArchivedRedoFileWriter,
    RedoFileReader,
};
pub use segment_log_reader::{
    BackupRedoReader, RedoBackupReadError, RedoCursor, VolumeDurablePoint,
};
