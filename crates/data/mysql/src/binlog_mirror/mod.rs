//! A standby's mirror of its primary's binary log files, for clients that keep a file and a position.
//!
//! The standby's own log has the same transactions at other positions. When it is promoted, the mirror takes that log's place
//! (`promotion_swap`). The mirror's state is kept in memory only, so a mirror does not outlive its node.

mod files;
mod promotion_swap;
#[cfg(test)]
mod tests;

pub use files::{BinlogFileExtent, BinlogMirror, MirroredBinlogRange};
pub use promotion_swap::AlignedBinlogMirror;
