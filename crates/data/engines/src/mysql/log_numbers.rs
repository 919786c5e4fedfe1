//! The numbers of a standby's binary log files.
//!
//! Its log has the primary's transactions at other positions. Under the same file names, a client that keeps a file and a position
//! would go on at another place after a failover, and might not notice. Under other names the server refuses that client.

use std::fs::File;
use std::io;

use quorate_base::Epoch;

use super::binlog::log_files;
use super::paths::MysqlPaths;
use crate::error::EngineError;

/// How many files a server can begin before their names are those of a later copy.
const APART: u64 = 10_000;
/// The engines end a little above it.
const NUMBER_MAX: u64 = 2_000_000_000;

/// Has the server that first starts on a copy, which was made in this epoch, number its own files far from its source's.
///
/// # Errors
/// [`EngineError::Io`].
pub fn number_log_apart(paths: &MysqlPaths, epoch: Epoch) -> Result<(), EngineError> {
    let data = paths.data();
    let numbered = || {
        let last = log_files(&data)?.pop().unwrap_or_default();
        let last = last
            .trim_start_matches("binlog.")
            .parse()
            .map_err(io::Error::other)?;
        // A server goes on from the highest number in its folder, whether its index lists that file or not.
        File::create(data.join(format!("binlog.{:06}", decide_number(last, epoch))))?;
        File::open(&data)?.sync_all()
    };
    numbered().map_err(EngineError::io("number the binary log of a copy"))
}

/// The epoch keeps it from the numbers of an earlier standby that has led since.
fn decide_number(last: u64, epoch: Epoch) -> u64 {
    let above_source = (last / APART + 1) * APART;
    above_source
        .max(epoch.0.saturating_mul(APART))
        .min(NUMBER_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_numbers_above_its_source_and_earlier_copies() {
        for (last, epoch, number) in [
            (3, 1, 10_000),
            (10_002, 2, 20_000),
            (7, 3, 30_000),
            (45_000, 2, 50_000),
        ] {
            assert_eq!(decide_number(last, Epoch(epoch)), number);
        }
    }
}
