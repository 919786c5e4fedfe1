//! The logs that an engine writes into its member's folder: found, cut into hours, read in portions, bounded.
//!
//! Invariant: a log is one file, which its engine appends to and nobody renames. Old text is discarded by punching a hole at the
//! file's beginning, so a position in the file means the same text for as long as that text is there.
//!
//! ```text
//!   0        hole         first                                    size
//!   |·······················|====== hour 13 ======|== hour 14 ==|
//! ```

mod bound;
mod export;
mod folder;
mod hours;
mod log;
mod portion;

pub(crate) use bound::bound;
pub use export::Excerpt;
pub use folder::{EngineLog, LogFolder};
pub use log::{LogStretch, OpenLog};
pub use portion::Portion;
