//! The data folder of a node's replicas, and its unique id.
//!
//! ```text
//! home     the name: sixteen hexadecimal digits
//! items/   the partitions' items
//! log/     the groups' log
//! ```
//!
//! Invariant: a data folder's id covers both the item store and the Raft log. If one is lost, the other is useless: replicas are
//! recreated under a new id.

use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use quorate_cipher::Cipher;
use quorate_consensus::{GroupError, VoterNodeAddress};

use crate::model::DataFolderId;

/// The decision about the id of a node's DynamoDB data folder, made when that folder is opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum DataFolderIdDecision {
    /// The folder is intact, and keeps its id.
    Keep,
    /// The data folder is intact but has no id, because an older version created it. It gets one.
    Name,
    /// The item store or the Raft log is missing, so the folder gets a new id.
    Renew,
}

fn decide_opening(name: bool, items: bool, log: bool) -> DataFolderIdDecision {
    match (name, items && log) {
        (true, true) => DataFolderIdDecision::Keep,
        (false, true) => DataFolderIdDecision::Name,
        (_, false) => DataFolderIdDecision::Renew,
    }
}

/// The item store's folder.
pub(crate) fn items_folder(folder: &Path) -> PathBuf {
    folder.join("items")
}

/// The Raft log's folder.
pub(crate) fn log_folder(folder: &Path) -> PathBuf {
    folder.join("log")
}

/// The folders of the databases that a node's replicas are in.
#[must_use]
pub fn databases(folder: &Path) -> Vec<PathBuf> {
    vec![items_folder(folder), log_folder(folder).join("log")]
}

/// The item store or the Raft log, if a folder that was whole has lost just one of them. Opening it would remove the other.
#[must_use]
pub fn missing_half(folder: &Path) -> Option<PathBuf> {
    let (items, log) = (items_folder(folder), log_folder(folder));
    match (folder.join("home").exists(), items.exists(), log.exists()) {
        (true, true, false) => Some(log),
        (true, false, true) => Some(items),
        _ => None,
    }
}

/// Makes a stopped node the only Raft voter of all its partitions. Blocks.
///
/// # Errors
/// When the log cannot be read or written, or the node runs.
pub fn force_sole_voter(
    folder: &Path,
    cipher: &Cipher,
    own: &VoterNodeAddress,
) -> Result<(), GroupError> {
    quorate_consensus::force_single_voter(&log_folder(folder), cipher, own)
}

/// Opens a node's DynamoDB data folder, and returns its id. The folder gets a new id if its item store or its Raft log was lost.
/// Blocks.
///
/// # Errors
/// When the folder cannot be read or written.
pub(crate) fn open(folder: &Path) -> io::Result<DataFolderId> {
    let name = folder.join("home");
    let items = items_folder(folder);
    let log = log_folder(folder);
    let opening = decide_opening(name.exists(), items.exists(), log.exists());
    if opening == DataFolderIdDecision::Keep {
        match u64::from_str_radix(String::from_utf8_lossy(&std::fs::read(&name)?).trim(), 16) {
            Ok(number) => return Ok(DataFolderId(number)),
            Err(error) => {
                tracing::warn!(%error, "the folder's name is damaged: its replicas join their groups anew")
            }
        }
    }
    if opening == DataFolderIdDecision::Renew {
        tracing::info!(folder = %folder.display(), "the replicas of this node begin with nothing");
        // Remove the id first, so that a half-removed folder never appears intact.
        remove(|| std::fs::remove_file(&name))?;
        sync(folder)?;
        for part in [&items, &log] {
            remove(|| std::fs::remove_dir_all(part))?;
            std::fs::create_dir_all(part)?;
        }
    }
    let home = DataFolderId(rand::random());
    let unfinished = folder.join("home.unfinished");
    let mut file = File::create(&unfinished)?;
    writeln!(file, "{:016x}", home.0)?;
    file.sync_all()?;
    std::fs::rename(&unfinished, &name)?;
    sync(folder)?;
    Ok(home)
}

fn remove(remove: impl Fn() -> io::Result<()>) -> io::Result<()> {
    match remove() {
        Err(e) if e.kind() != io::ErrorKind::NotFound => Err(e),
        _ => Ok(()),
    }
}

fn sync(folder: &Path) -> io::Result<()> {
    File::open(folder)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_has_one_name_until_something_of_it_is_lost() {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path();
        let first = open(folder).unwrap();
        assert_eq!(open(folder).unwrap(), first);
        let kept = items_folder(folder).join("row");
        std::fs::write(&kept, b"row").unwrap();
        assert_eq!(open(folder).unwrap(), first);

        std::fs::remove_file(folder.join("home")).unwrap();
        let named = open(folder).unwrap();
        assert_ne!(named, first);
        assert!(kept.exists(), "a folder without a name keeps what it has");

        std::fs::remove_dir_all(log_folder(folder)).unwrap();
        let renewed = open(folder).unwrap();
        assert_ne!(renewed, named);
        assert!(!kept.exists(), "items without their log are worth nothing");
        assert_eq!(open(folder).unwrap(), renewed);
    }

    #[test]
    fn what_is_missing_decides() {
        let cases = [
            (true, true, true, DataFolderIdDecision::Keep),
            (false, true, true, DataFolderIdDecision::Name),
            (true, false, true, DataFolderIdDecision::Renew),
            (true, true, false, DataFolderIdDecision::Renew),
            (false, false, false, DataFolderIdDecision::Renew),
        ];
        for (name, items, log, opening) in cases {
            assert_eq!(decide_opening(name, items, log), opening);
        }
    }
}
