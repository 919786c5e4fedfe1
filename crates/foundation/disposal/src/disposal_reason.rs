//! The reason why a copy may go, and what becomes of it.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use crate::retired_copies::{CopyOwner, RetiredCopyStore, RetirementRecord, remove_tree};

/// The name of the folder in which files are gathered before they are retired.
const STAGING: &str = "retiring";

/// Why a copy may go.
#[derive(Debug, Clone)]
pub enum DisposalReason {
    /// The user has deleted the resource.
    UserAsked,
    /// The files never held an acknowledged write that exists only there: a trial, a cache of a volume, an unfinished creation.
    Scratch,
    /// Another copy takes this one's place. That judgement can be wrong, so the files are retired.
    Replaced {
        /// The node's retired copies.
        retired: RetiredCopyStore,
        /// The resource that the files belong to.
        owner: CopyOwner,
        /// The name of the folder that the files came from, by which their key is found.
        member: String,
        /// The reason, for the operator.
        why: String,
    },
}

impl DisposalReason {
    /// Takes a folder away, if it exists. It is never seen half removed under its name. Blocks.
    ///
    /// # Errors
    /// Any file system error: the call can be retried.
    pub fn remove(&self, folder: &Path) -> io::Result<()> {
        let removing = folder.with_extension("removing");
        remove_tree(&removing)?;
        if !folder.try_exists()? {
            return Ok(());
        }
        match self {
            DisposalReason::UserAsked | DisposalReason::Scratch => {
                fs::rename(folder, &removing)?;
                remove_tree(&removing)
            }
            DisposalReason::Replaced {
                retired,
                owner,
                member,
                why,
            } => retired.retire(folder, &RetirementRecord::new(owner, member, why)),
        }
    }

    /// Retires copies of files that are about to be overwritten or cut, once for each reason. They are gathered below `home`, whose
    /// encryption they keep. Blocks.
    ///
    /// # Errors
    /// Any file system error: the files must then stay as they are.
    pub fn keep_before_overwrite(&self, home: &Path, files: &[PathBuf]) -> io::Result<()> {
        let DisposalReason::Replaced {
            retired,
            owner,
            member,
            why,
        } = self
        else {
            return Ok(());
        };
        let is_kept = |copy: &crate::RetiredCopy| copy.owner == *owner && copy.why == *why;
        if files.is_empty() || retired.list()?.iter().any(is_kept) {
            return Ok(());
        }
        let (staging, note) = (
            home.join(STAGING),
            RetirementRecord::new(owner, member, why),
        );
        remove_tree(&staging)?;
        fs::create_dir(&staging)?;
        let copied = files.iter().try_for_each(|file| copy_into(file, &staging));
        if let Err(error) = copied.and_then(|()| File::open(&staging)?.sync_all()) {
            remove_tree(&staging)?;
            return match error.kind() {
                io::ErrorKind::StorageFull => retired.note_no_space(&note),
                _ => Err(error),
            };
        }
        retired.retire(&staging, &note)
    }
}

fn copy_into(file: &Path, folder: &Path) -> io::Result<()> {
    // The engine owns its folder, and must not make the node read another file through a link.
    let mut from = File::options()
        .read(true)
        .custom_flags(nix::libc::O_NOFOLLOW)
        .open(file)?;
    let mut to = File::create_new(folder.join(file.file_name().unwrap_or_default()))?;
    io::copy(&mut from, &mut to)?;
    to.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node_with_data() -> (tempfile::TempDir, PathBuf, RetiredCopyStore, DisposalReason) {
        let node = tempfile::tempdir().unwrap();
        let data = node.path().join("member/data");
        fs::create_dir_all(&data).unwrap();
        fs::write(data.join("log"), "commits").unwrap();
        let retired = RetiredCopyStore::of_node(node.path());
        let replaced = DisposalReason::Replaced {
            retired: retired.clone(),
            owner: CopyOwner::Instance(String::from("db-X")),
            member: String::from("member"),
            why: String::from("a fresh copy"),
        };
        (node, data, retired, replaced)
    }

    #[test]
    fn a_replaced_copy_is_retired_whole() {
        let (_node, data, retired, replaced) = node_with_data();
        replaced.remove(&data).unwrap();
        replaced.remove(&data).unwrap();
        let [copy] = retired.list().unwrap().try_into().unwrap();
        assert!(!data.exists());
        assert_eq!(fs::read(copy.files.join("log")).unwrap(), b"commits");
    }

    #[test]
    fn what_the_user_deletes_is_gone() {
        let (_node, data, retired, _) = node_with_data();
        DisposalReason::UserAsked.remove(&data).unwrap();
        assert_eq!(data.parent().unwrap().read_dir().unwrap().count(), 0);
        assert_eq!(retired.list().unwrap(), []);
    }

    #[test]
    fn a_repeated_overwrite_keeps_the_first_content() {
        let (_node, data, retired, replaced) = node_with_data();
        let (home, files) = (data.parent().unwrap(), [data.join("log")]);
        replaced.keep_before_overwrite(home, &files).unwrap();
        fs::write(&files[0], "cut").unwrap();
        replaced.keep_before_overwrite(home, &files).unwrap();
        let [copy] = retired.list().unwrap().try_into().unwrap();
        assert_eq!(fs::read(copy.files.join("log")).unwrap(), b"commits");
    }
}
