//! A MySQL that led and is to follow: what nobody had answered for is undone as it starts.
//!
//! A commit that waits for the standby is in the binary log, and only prepared in the tables. At its next start a server commits
//! what it finds in the log and rolls back what it does not: so the log is cut before the first transaction that the present
//! leader lacks. Such transactions are in the last file alone, as a server begins another one when all commits in it are done.
//! MariaDB does all of this itself (`init_rpl_role`).

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use super::follow::executed_by;
use super::gtid_set::GtidSet;
use super::paths::MysqlPaths;
use crate::error::EngineError;

const MAGIC: [u8; 4] = [0xfe, b'b', b'i', b'n'];
const HEADER_BYTES: usize = 19;
/// In the flags of a file's first event, as long as the file was not closed.
const IN_USE: u8 = 1;
/// What begins a transaction, and the same with a tag, which nobody uses here.
const GTID_EVENT: u8 = 33;
const TAGGED_GTID_EVENT: u8 = 42;

/// Has the next start of a server undo what the one at `leader` lacks. A server that ended in good order has nothing to undo.
///
/// # Errors
/// [`EngineError::Mysql`], [`EngineError::Timeout`] when the leader does not tell what it has; [`EngineError::Io`]. Nothing has
/// changed then.
pub async fn undo_unanswered(paths: &MysqlPaths, leader: SocketAddr) -> Result<(), EngineError> {
    let failed = || EngineError::io("look for unacknowledged transactions");
    let Some(log) = last_log(&paths.data()).map_err(failed())? else {
        return Ok(());
    };
    let has = GtidSet::parse(&executed_by(leader, &paths.client_tls()).await?);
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

fn last_log(data: &Path) -> io::Result<Option<PathBuf>> {
    let index = match fs::read_to_string(data.join("binlog.index")) {
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(None),
        read => read?,
    };
    let last = index.lines().next_back();
    let name = last.and_then(|line| line.rsplit('/').next());
    Ok(name.map(|name| data.join(name)))
}

/// Where the first transaction begins that is not in the set.
fn first_beyond(log: &Path, has: &GtidSet) -> io::Result<Option<u64>> {
    let mut file = File::open(log)?;
    let mut magic = [0; MAGIC.len()];
    file.read_exact(&mut magic)?;
    if magic != MAGIC {
        return Err(io::Error::other("it is not a binary log"));
    }
    let mut at = MAGIC.len() as u64;
    loop {
        let mut header = [0; HEADER_BYTES];
        match file.read_exact(&mut header) {
            // The server drops a part of an event by itself.
            Err(e) if e.kind() == io::ErrorKind::UnexpectedEof => return Ok(None),
            read => read?,
        }
        let kind = header[4];
        let bytes = u32::from_le_bytes([header[9], header[10], header[11], header[12]]);
        let is_first = at == MAGIC.len() as u64;
        if (is_first && header[17] & IN_USE == 0)
            || kind == TAGGED_GTID_EVENT
            || (bytes as usize) < HEADER_BYTES
        {
            return Ok(None);
        }
        if kind == GTID_EVENT {
            // Flags, the server, the number.
            let mut body = [0; 1 + 16 + 8];
            match file.read_exact(&mut body) {
                Err(e) if e.kind() == io::ErrorKind::UnexpectedEof => return Ok(None),
                read => read?,
            }
            let (server, number) = body[1..].split_at(16);
            let number = number.try_into().map_or(0, u64::from_le_bytes);
            if !has.contains(&hex::encode(server), number) {
                return Ok(Some(at));
            }
        }
        at += u64::from(bytes);
        file.seek(SeekFrom::Start(at))?;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWN: [u8; 16] = [0xab; 16];

    fn event(kind: u8, flags: u8, body: &[u8]) -> Vec<u8> {
        let mut event = vec![0; HEADER_BYTES];
        event[4] = kind;
        let bytes = u32::try_from(HEADER_BYTES + body.len()).unwrap();
        event[9..13].copy_from_slice(&bytes.to_le_bytes());
        event[17] = flags;
        event.extend_from_slice(body);
        event
    }

    /// A log with the transactions 1 to 3; where each begins.
    fn log(flags: u8) -> (tempfile::NamedTempFile, Vec<u64>) {
        let mut bytes = MAGIC.to_vec();
        bytes.extend(event(15, flags, &[0; 100]));
        let mut begins = Vec::new();
        for number in 1..=3_u64 {
            begins.push(bytes.len() as u64);
            let body = [&[0][..], &OWN, &number.to_le_bytes(), &[9; 20]].concat();
            bytes.extend(event(GTID_EVENT, 0, &body));
            bytes.extend(event(2, 0, b"BEGIN"));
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
