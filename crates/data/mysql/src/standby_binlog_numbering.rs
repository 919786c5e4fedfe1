//! The numbers of a standby's binary log files.
//!
//! A standby's binlog has the primary's transactions at other positions. Under the same file names, a client that keeps a file
//! and a position would go on at a wrong position after a failover, and might not notice. Under other names the server refuses
//! that client.

use std::fs::File;

use quorate_base::{Epoch, ZoneName};
use quorate_engines::{EngineError, EngineOsAccount};

use crate::binlog::{log_files, number_of};
use crate::paths::MysqlPaths;

/// The gap between the binlog file numbers of a primary and its standby. A server can create this many files before names collide.
const APART: u64 = 10_000;
const ZONES: u64 = 3;
/// The highest binlog file number used. The engines' limit is slightly above it.
const NUMBER_MAX: u64 = 2_000_000_000;

/// Makes the server's next start number its binlog files far from its source's, in a range chosen by zone and epoch.
///
/// # Errors
/// [`EngineError::Io`].
pub fn number_log_apart(
    paths: &MysqlPaths,
    account: &EngineOsAccount,
    epoch: Epoch,
    zone: &ZoneName,
) -> Result<(), EngineError> {
    let data = paths.data();
    let numbered = || {
        let last = number_of(&log_files(&data)?.pop().unwrap_or_default())?;
        let number = decide_number(last, epoch, zone.letter());
        // Create an empty binlog file: a server continues from the highest number in its folder, even if its index does not list
        // that file.
        let empty = data.join(format!("binlog.{number:06}"));
        File::create(&empty)?;
        account.chown(&empty)?;
        File::open(&data)?.sync_all()
    };
    numbered().map_err(EngineError::io("number the binary log of a copy"))
}

/// Picks a standby's first binlog file number. The epoch avoids the numbers of earlier standbys that were promoted, and the zone
/// those of a second standby.
fn decide_number(last: u64, epoch: Epoch, zone: char) -> u64 {
    let round = (last / (APART * ZONES) + 1).max(epoch.0);
    let place = u64::from(zone).saturating_sub(u64::from('a')) % ZONES;
    round.saturating_mul(APART * ZONES).min(NUMBER_MAX) + place * APART
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_numbers_above_its_source_and_apart_from_other_copies() {
        for (last, epoch, zone, number) in [
            (3, 1, 'a', 30_000),
            (3, 1, 'c', 50_000),
            (50_002, 1, 'a', 60_000),
            (7, 3, 'b', 100_000),
        ] {
            assert_eq!(decide_number(last, Epoch(epoch), zone), number);
        }
    }
}
