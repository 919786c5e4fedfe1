//! The data folder of test mode.
//!
//! Invariant: nothing is removed from a folder that lacks the file that marks it as test mode's.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use anyhow::{Context, bail, ensure};
use nix::fcntl::Flock;
use nix::unistd::Uid;

use crate::layout::DataFolder;
use crate::region_setup::make_open_folder;

const MARK: &str = "for-tests";
/// Maximum concurrent temporary regions for one user.
const TEMPORARY_MAX: u32 = 256;

/// The possible temporary data folders of test mode. Their names are fixed, so that commands find them, and the next start clears
/// one whose process was killed.
fn temporary_folders() -> impl Iterator<Item = DataFolder> {
    let name =
        |number| std::env::temp_dir().join(format!("quorate-{}-tests-{number}", Uid::effective()));
    (1..=TEMPORARY_MAX).flat_map(move |number| DataFolder::new(Some(name(number))))
}

/// Whether a path is a real folder that this user owns. Other users can plant folders or symlinks under the predictable temporary
/// names.
fn is_own(folder: &Path) -> bool {
    fs::symlink_metadata(folder)
        .is_ok_and(|found| found.is_dir() && found.uid() == Uid::effective().as_raw())
}

/// Makes and locks an empty temporary folder.
pub fn take_temporary() -> anyhow::Result<(DataFolder, Flock<File>)> {
    for layout in temporary_folders() {
        if fs::symlink_metadata(layout.root()).is_err() {
            make_open_folder(layout.root())?;
        }
        if is_own(layout.root())
            && let Ok(lock) = layout.take_lock()
            && !crate::process_tree::any_process_uses(&layout.root().join("regions"))
            && claim(&layout, true).is_ok()
        {
            empty(layout.root(), &["up.lock", MARK])?;
            return Ok((layout, lock));
        }
    }
    bail!(
        "no temporary folder is free in {}: name one with --data",
        std::env::temp_dir().display()
    )
}

/// The folder of this user's one temporary region.
pub fn find_temporary() -> anyhow::Result<DataFolder> {
    let runs = |layout: &DataFolder| {
        is_own(layout.root()) && layout.running().is_some_and(|running| running.is_alive())
    };
    match &temporary_folders().filter(runs).collect::<Vec<_>>()[..] {
        [] => bail!(
            "no `quorate up --test` of this user runs with temporary data: start one, or name its folder with --data"
        ),
        [one] => Ok(one.clone()),
        several => {
            let folders: Vec<_> = several
                .iter()
                .map(|layout| layout.root().to_string_lossy())
                .collect();
            bail!(
                "several regions for tests run: choose one with --data ({})",
                folders.join(", ")
            )
        }
    }
}

/// Removes a temporary folder whose nodes have ended. The lock goes last, because the next start may take the name at once.
pub fn remove_temporary(layout: &DataFolder) -> anyhow::Result<()> {
    empty(layout.root(), &["up.lock", MARK])?;
    fs::remove_file(layout.root().join(MARK))?;
    fs::remove_file(layout.lock())?;
    match fs::remove_dir(layout.root()) {
        Err(error) if error.kind() == io::ErrorKind::DirectoryNotEmpty => Ok(()),
        removed => Ok(removed?),
    }
}

/// Refuses a test mode folder in normal mode, and the reverse. Marks a new folder that is used in test mode.
pub fn claim(layout: &DataFolder, is_for_tests: bool) -> anyhow::Result<()> {
    let mark = layout.root().join(MARK);
    let name = layout.root().display();
    if mark.exists() {
        ensure!(
            is_for_tests,
            "{name} was made by `quorate up --test`, which may erase it at any time: add --test, or choose another folder"
        );
    } else if is_for_tests {
        ensure!(
            layout.regions().is_empty() && fs::symlink_metadata(layout.archive()).is_err(),
            "{name} holds the data of a normal region, and --test would let anybody read and erase it: choose another folder"
        );
        fs::write(mark, "").with_context(|| format!("cannot write to {name}"))?;
    }
    Ok(())
}

/// Removes all resources from a test mode data folder, once its nodes have stopped. Identities, added engines and the users' own
/// buckets stay.
pub fn erase_resources(layout: &DataFolder) -> anyhow::Result<()> {
    ensure!(
        layout.root().join(MARK).exists(),
        "{} is not a folder of test mode",
        layout.root().display()
    );
    for node in layout
        .regions()
        .iter()
        .flat_map(|region| layout.nodes(region))
    {
        empty(&layout.node(&node), &["identity", "node.log"])?;
    }
    if is_own(&layout.archive()) {
        empty(&layout.archive(), &["buckets"])?;
    }
    Ok(())
}

fn empty(folder: &Path, but: &[&str]) -> anyhow::Result<()> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if but.iter().all(|kept| entry.file_name() != **kept) {
            let path = entry.path();
            let removed = if entry.file_type()?.is_dir() {
                fs::remove_dir_all(&path)
            } else {
                fs::remove_file(&path)
            };
            removed.with_context(|| format!("cannot remove {}", path.display()))?;
        }
    }
    Ok(())
}
