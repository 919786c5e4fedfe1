//! A copy of a volume's data in another major version, beside the data in the volume itself.
//!
//! ```text
//!   /quorate.upgrade/data/    filled while no server runs; the engine's tools have their files beside it
//!   /quorate.upgrade/whole    there once the copy is whole, with the epoch from which on it is to count
//!   /quorate.earlier/         what was in the volume before, while the copy takes its place
//!   /quorate.next/            the copy, once all else is out of its way
//! ```
//!
//! The catalog says whether the copy is committed. A volume has one log, so these steps are atomic and become durable in order.

use std::fs;
use std::io::{self, Write};
use std::path::Path;

use quorate_base::Epoch;

/// The folder in which the upgraded copy is built.
pub(super) const FOLDER: &str = "quorate.upgrade";
const EARLIER: &str = "quorate.earlier";
const NEXT: &str = "quorate.next";
const WHOLE: &str = "whole";

/// Marks the upgraded copy of the data as complete, and as valid from this epoch if the catalog commits it. On return, the marker
/// and all earlier writes are durable, because a volume has one log.
pub(super) fn mark(volume: &Path, epoch: Epoch) -> io::Result<()> {
    let mut note = fs::File::create(volume.join(FOLDER).join(WHOLE))?;
    note.write_all(epoch.to_string().as_bytes())?;
    note.sync_all()
}

/// Replaces the volume's data with the upgraded copy, if the catalog's last upgrade (at epoch `upgraded`) has committed that copy.
/// Otherwise removes the copy. Returns true if the data was replaced. No server may be running.
pub(super) fn settle(volume: &Path, upgraded: Option<Epoch>) -> io::Result<bool> {
    let [copy, earlier, next] = [FOLDER, EARLIER, NEXT].map(|name| volume.join(name));
    if !next.exists() {
        let marked = match fs::read_to_string(copy.join(WHOLE)) {
            Err(e) if e.kind() == io::ErrorKind::NotFound => None,
            read => Some(read?),
        };
        let counts = marked.is_some() && marked == upgraded.map(|epoch| epoch.to_string());
        if !counts || !copy.join("data").exists() {
            remove(&copy)?;
            remove(&earlier)?;
            return Ok(false);
        }
        fs::create_dir_all(&earlier)?;
        for entry in fs::read_dir(volume)? {
            let name = entry?.file_name();
            if [FOLDER, EARLIER].iter().all(|own| name != *own) {
                fs::rename(volume.join(&name), earlier.join(&name))?;
            }
        }
        fs::rename(copy.join("data"), &next)?;
    }
    for entry in fs::read_dir(&next)? {
        let name = entry?.file_name();
        fs::rename(next.join(&name), volume.join(&name))?;
    }
    fs::remove_dir(&next)?;
    remove(&copy)?;
    remove(&earlier)?;
    Ok(true)
}

fn remove(folder: &Path) -> io::Result<()> {
    match fs::remove_dir_all(folder) {
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A test volume with the data of one version, and a complete upgraded copy that is valid from epoch 5.
    fn volume() -> tempfile::TempDir {
        let volume = tempfile::tempdir().unwrap();
        for (folder, version) in [("", "15"), ("quorate.upgrade/data", "17")] {
            let folder = volume.path().join(folder);
            fs::create_dir_all(folder.join("base")).unwrap();
            fs::write(folder.join("PG_VERSION"), version).unwrap();
            fs::write(folder.join("base").join(version), "").unwrap();
        }
        mark(volume.path(), Epoch(5)).unwrap();
        volume
    }

    fn names(folder: &Path) -> Vec<String> {
        let entries = fs::read_dir(folder).unwrap();
        let mut names: Vec<String> = entries
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .collect();
        names.sort();
        names
    }

    fn assert_holds(volume: &Path, version: &str) {
        assert_eq!(names(volume), ["PG_VERSION", "base"]);
        let held = fs::read_to_string(volume.join("PG_VERSION")).unwrap();
        assert_eq!(held, version);
        assert_eq!(names(&volume.join("base")), [version]);
    }

    #[test]
    fn the_copy_counts_from_the_epoch_on_that_the_catalog_knows() {
        for (upgraded, version) in [(None, "15"), (Some(Epoch(4)), "15"), (Some(Epoch(5)), "17")] {
            let volume = volume();
            assert_eq!(settle(volume.path(), upgraded).unwrap(), version == "17");
            assert_holds(volume.path(), version);
            assert!(!settle(volume.path(), upgraded).unwrap());
            assert_holds(volume.path(), version);
        }
    }

    #[test]
    fn what_was_cut_short_anywhere_goes_on() {
        type Cut = fn(&Path);
        let begun: Cut = |volume| {
            fs::create_dir(volume.join(EARLIER)).unwrap();
            fs::rename(volume.join("base"), volume.join("quorate.earlier/base")).unwrap();
        };
        let away: Cut = |volume| {
            fs::create_dir(volume.join(EARLIER)).unwrap();
            for name in ["base", "PG_VERSION"] {
                fs::rename(volume.join(name), volume.join(EARLIER).join(name)).unwrap();
            }
            fs::rename(volume.join("quorate.upgrade/data"), volume.join(NEXT)).unwrap();
            fs::rename(volume.join("quorate.next/base"), volume.join("base")).unwrap();
        };
        for cut in [begun, away] {
            let volume = volume();
            cut(volume.path());
            assert!(settle(volume.path(), Some(Epoch(5))).unwrap());
            assert_holds(volume.path(), "17");
        }
        let taken = volume();
        assert!(settle(taken.path(), Some(Epoch(5))).unwrap());
        fs::create_dir(taken.path().join(FOLDER)).unwrap();
        mark(taken.path(), Epoch(5)).unwrap();
        assert!(
            !settle(taken.path(), Some(Epoch(5))).unwrap(),
            "its rest was left"
        );
        assert_holds(taken.path(), "17");
    }
}
