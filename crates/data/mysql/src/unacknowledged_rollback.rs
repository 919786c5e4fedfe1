//! Rolls back a former MySQL primary's unacknowledged transactions when it restarts as a follower.
//!
//! A commit that waits for the standby is in the binary log, and only prepared in the tables. At its next start a server commits
//! what it finds in the log and rolls back what it does not: so the log is cut before the first transaction that the present
//! new primary lacks. Such transactions are in the last file alone, as a server begins another one when all commits in it are done.
//! MariaDB does all of this itself (`init_rpl_role`).

use std::fs::OpenOptions;
use std::io;
use std::net::SocketAddr;
use std::path::Path;

use quorate_disposal::DisposalReason;
use quorate_engines::EngineError;

use crate::binlog::{BinlogEventKind, BinlogReader};
use crate::binlog_end::last_log;
use crate::gtid_set::GtidSet;
use crate::paths::MysqlPaths;
use crate::replication::executed_by;

/// Truncates a crashed primary's binlog, so that its next start rolls back the transactions that `new_primary` lacks. After a clean
/// shutdown there are none.
///
/// # Errors
/// [`EngineError::Mysql`], [`EngineError::Timeout`] when the new primary does not tell what it has; [`EngineError::Io`]. Nothing has
/// changed then.
pub async fn undo_unanswered(
    paths: &MysqlPaths,
    new_primary: SocketAddr,
) -> Result<(), EngineError> {
    let failed = || EngineError::io("look for unacknowledged transactions");
    let Some(log) = last_log(&paths.data()).map_err(failed())? else {
        return Ok(());
    };
    let has = GtidSet::parse(&executed_by(new_primary, &paths.client_tls()).await?);
    if let Some(at) = first_beyond(&log, &has).map_err(failed())? {
        tracing::warn!(log = %log.display(), at, "unacknowledged transactions are discarded");
        let file = OpenOptions::new().write(true).open(&log);
        file.and_then(|file| {
            file.set_len(at)?;
            file.sync_all()
        })
        .map_err(failed())?;
    }
    Ok(())
}

/// Hands a former primary's last binlog file to `undone`, before [`undo_unanswered`] or MariaDB's own start cuts it. Blocks.
///
/// # Errors
/// [`EngineError::Io`].
pub fn keep_last_log(paths: &MysqlPaths, undone: &DisposalReason) -> Result<(), EngineError> {
    let keep = || {
        let last = last_log(&paths.data())?.filter(|last| last.exists());
        undone.keep_before_overwrite(paths.root(), last.as_slice())
    };
    keep().map_err(EngineError::io("keep the end of the binary log"))
}

/// The binlog offset of the first transaction that is not in `has`. A torn last event is ignored, since the server discards it
/// itself.
fn first_beyond(log: &Path, has: &GtidSet) -> io::Result<Option<u64>> {
    let mut log = BinlogReader::open(log)?;
    let has_crashed = matches!(
        log.next_event()?,
        Some(BinlogEventKind::Format { in_use: true })
    );
    Ok((has_crashed && log.seek_beyond(has)?).then(|| log.position()))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::binlog::{FORMAT, MAGIC, MYSQL_GTID, event};

    const OWN: [u8; 16] = [0xab; 16];
    const IN_USE: u8 = 1;

    /// Writes a test binlog with the transactions 1 to 3. Returns the file, and the offset of each transaction.
    fn log(flags: u8) -> (tempfile::NamedTempFile, Vec<u64>) {
        let mut bytes = MAGIC.to_vec();
        bytes.extend(event(FORMAT, 0, flags, &[0; 100]));
        let mut begins = Vec::new();
        for number in 1..=3_u64 {
            begins.push(bytes.len() as u64);
            let body = [&[0][..], &OWN, &number.to_le_bytes(), &[9; 24]].concat();
            bytes.extend(event(MYSQL_GTID, 0, 0, &body));
            bytes.extend(event(2, 0, 0, b"BEGIN"));
        }
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(file.path(), bytes).unwrap();
        (file, begins)
    }

    fn set(ranges: &str) -> GtidSet {
        GtidSet::parse(&format!(
            "00000000-0000-4000-8000-000012345678:1-9,\nabababab-abab-abab-abab-abababababab:{ranges}"
        ))
    }

    #[test]
    fn a_log_is_cut_before_the_first_transaction_that_the_leader_lacks() {
        let (file, begins) = log(IN_USE);
        let cut = |ranges| first_beyond(file.path(), &set(ranges)).unwrap();
        assert_eq!(cut("1-2"), Some(begins[2]));
        assert_eq!(cut("1:3"), Some(begins[1]));
        assert_eq!(cut("1-3"), None);
        let none = GtidSet::parse("");
        assert_eq!(first_beyond(file.path(), &none).unwrap(), Some(begins[0]));
        let whole = fs::read(file.path()).unwrap();
        for length in [whole.len() - 3, usize::try_from(begins[2]).unwrap() + 25] {
            fs::write(file.path(), &whole[..length]).unwrap();
            assert_eq!(cut("1-2").is_some(), length > whole.len() - 9);
        }
        fs::write(file.path(), "no log").unwrap();
        assert!(first_beyond(file.path(), &none).is_err());
    }

    #[test]
    fn a_server_that_ended_in_good_order_has_committed_all_that_it_logged() {
        let (file, _) = log(0);
        assert_eq!(first_beyond(file.path(), &set("1")).unwrap(), None);
    }
}
