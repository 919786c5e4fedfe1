//! The logs that an engine writes into its member's folder: found, cut into hours, read in portions, bounded.
//!
//! Invariant: a log is one file, which its engine appends to and nobody renames. Old text is discarded by punching a hole at the
//! file's beginning, so a position in the file means the same text for as long as that text is there.
//!
//! ```text
//!   0        hole         first                                    size
//!   |·······················|====== hour 13 ======|== hour 14 ==|
//! ```

mod folder;
mod hour_index;
mod incremental_read;
mod log_file_reader;
mod portion;
mod trim;

pub use folder::{EngineLogKind, LogFolder};
pub use incremental_read::LogExportChunk;
pub use log_file_reader::{LogFileReadHandle, RdsLogFileRange};
pub use portion::LogPortion;
pub(crate) use trim::bound;
