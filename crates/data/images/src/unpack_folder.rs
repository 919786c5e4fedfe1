//! A folder that image layers are applied to.
//!
//! Invariant: nothing is written or removed outside the target folder. A symlink in an entry's path is followed as a program in
//! the folder would follow it, for which the folder is the root: some images name files below `lib`, which is a link to
//! `usr/lib`.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::fs::{self, File, Metadata};
use std::io::{self, Read};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Component, Path, PathBuf};

use tar::{Archive, Entry, EntryType};

use crate::error::ImageError;

/// The prefix of a whiteout entry, which deletes the named file of the lower layers.
const WHITEOUT: &str = ".wh.";
/// The name of an opaque whiteout entry, which hides all that lower layers have in its folder.
const OPAQUE: &str = ".wh..wh..opq";

/// Maximum symlinks followed when resolving a tar entry's path, as in Linux.
const LINKS_MAX: usize = 40;

/// The folder into which a container image's layers are unpacked, with the state of the unpacking.
pub(crate) struct UnpackFolder {
    root: PathBuf,
    /// Folder permissions, applied only after the container image's last layer, since some would forbid writing.
    modes: BTreeMap<PathBuf, u32>,
    /// The paths that the current container image layer has added.
    fresh: BTreeSet<PathBuf>,
}

impl UnpackFolder {
    /// Creates the empty folder to unpack layers into.
    pub(crate) fn make(root: &Path) -> Result<UnpackFolder, ImageError> {
        make_folder(root).map_err(ImageError::io(format!("make {}", root.display())))?;
        Ok(UnpackFolder {
            root: root.to_path_buf(),
            modes: BTreeMap::new(),
            fresh: BTreeSet::new(),
        })
    }

    /// Unpacks one container image layer over the earlier ones.
    pub(crate) fn apply(&mut self, layer: impl Read) -> Result<(), ImageError> {
        self.fresh.clear();
        let broken = |e: io::Error| ImageError::Damaged(format!("a layer cannot be read: {e}"));
        for entry in Archive::new(layer).entries().map_err(broken)? {
            let entry = entry.map_err(broken)?;
            let named = entry.path().map_err(broken)?.into_owned();
            let failed = |e: io::Error| match e.kind() {
                io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof => {
                    ImageError::Damaged(format!("{}: {e}", named.display()))
                }
                _ => ImageError::io(format!("unpack {}", named.display()))(e),
            };
            self.add(entry, &named).map_err(failed)?;
        }
        Ok(())
    }

    fn add(&mut self, mut entry: Entry<'_, impl Read>, named: &Path) -> io::Result<()> {
        let path = inside(named)?;
        let Some(name) = path.file_name().and_then(OsStr::to_str).map(str::to_owned) else {
            // Skip the root itself, and names that are not UTF-8, which no engine needs.
            return Ok(());
        };
        let path = self.follow(&path)?;
        if name == OPAQUE {
            return self.remove_older(path.parent().unwrap_or(Path::new("")));
        }
        if let Some(hidden) = name.strip_prefix(WHITEOUT) {
            // Reject a whiteout of `..`, which would delete the parent folder.
            if !matches!(
                Path::new(hidden).components().next(),
                Some(Component::Normal(_))
            ) {
                let why = "its whiteout does not name a valid entry";
                return Err(io::Error::new(io::ErrorKind::InvalidData, why));
            }
            let hidden = path.with_file_name(hidden);
            let is_fresh = self.fresh.contains(&hidden);
            return if is_fresh {
                Ok(())
            } else {
                remove(&self.root.join(hidden))
            };
        }
        let place = self.root.join(&path);
        let kind = entry.header().entry_type();
        let is_kept = kind.is_dir() && inspect(&place)?.is_some_and(|found| found.is_dir());
        if !is_kept {
            remove(&place)?;
        }
        let mode = entry.header().mode()? & 0o777;
        match kind {
            EntryType::Directory => {
                if !is_kept {
                    make_folder(&place)?;
                }
                self.modes.insert(path.clone(), mode | 0o700);
            }
            EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse => {
                let mut file = File::create_new(&place)?;
                io::copy(&mut entry, &mut file)?;
                // Clears the setuid and setgid bits.
                file.set_permissions(fs::Permissions::from_mode(mode | 0o400))?;
            }
            EntryType::Symlink => symlink(target(&entry)?, &place)?,
            EntryType::Link => {
                let original = self.follow(&inside(&target(&entry)?)?)?;
                fs::hard_link(self.root.join(original), &place)?;
            }
            // Skip device nodes and FIFOs: an engine uses its host's.
            _ => return Ok(()),
        }
        self.fresh.insert(path);
        Ok(())
    }

    /// Resolves the symlinks in a tar entry's parent path. Creates parent folders that no layer has named.
    fn follow(&self, path: &Path) -> io::Result<PathBuf> {
        let damaged = |why: String| io::Error::new(io::ErrorKind::InvalidData, why);
        let mut at = PathBuf::new();
        let mut links = 0;
        let mut rest = steps(path.parent().unwrap_or(Path::new("")));
        while let Some(step) = rest.pop() {
            if step == ".." {
                at.pop();
                continue;
            }
            let next = at.join(&step);
            let place = self.root.join(&next);
            match inspect(&place)? {
                None => make_folder(&place)?,
                Some(found) if found.is_dir() => {}
                Some(found) if found.is_symlink() && links < LINKS_MAX => {
                    links += 1;
                    let target = fs::read_link(&place)?;
                    if target.is_absolute() {
                        at = PathBuf::new();
                    }
                    rest.extend(steps(&target));
                    continue;
                }
                Some(_) => return Err(damaged(format!("{} is not a folder", next.display()))),
            }
            at = next;
        }
        Ok(at.join(path.file_name().unwrap_or_default()))
    }

    /// Removes from a folder the entries that earlier container image layers put there.
    fn remove_older(&self, folder: &Path) -> io::Result<()> {
        let Some(found) = inspect(&self.root.join(folder))? else {
            return Ok(());
        };
        if !found.is_dir() {
            return Ok(());
        }
        for entry in fs::read_dir(self.root.join(folder))? {
            let path = folder.join(entry?.file_name());
            let has_fresh = self.fresh.range(path.clone()..).next();
            if !has_fresh.is_some_and(|fresh| fresh.starts_with(&path)) {
                remove(&self.root.join(path))?;
            } else if inspect(&self.root.join(&path))?.is_some_and(|found| found.is_dir()) {
                self.remove_older(&path)?;
            }
        }
        Ok(())
    }

    /// Applies the folders' final permissions, innermost first.
    pub(crate) fn finish(self) -> Result<(), ImageError> {
        for (path, mode) in self.modes.iter().rev() {
            let path = self.root.join(path);
            let failed = || ImageError::io(format!("finish {}", path.display()));
            // A later layer may have deleted the folder, or replaced it with another kind of entry.
            if inspect(&path)
                .map_err(failed())?
                .is_some_and(|found| found.is_dir())
            {
                let mode = fs::Permissions::from_mode(*mode);
                fs::set_permissions(&path, mode).map_err(failed())?;
            }
        }
        Ok(())
    }
}

/// A path's components, in reverse order.
fn steps(path: &Path) -> Vec<OsString> {
    let steps = path.components().rev();
    let steps = steps.filter(|step| matches!(step, Component::Normal(_) | Component::ParentDir));
    steps.map(|step| step.as_os_str().to_owned()).collect()
}

/// Normalizes a tar entry's name to a path relative to the target folder.
fn inside(named: &Path) -> io::Result<PathBuf> {
    let mut path = PathBuf::new();
    for part in named.components() {
        match part {
            Component::Normal(part) => path.push(part),
            Component::RootDir | Component::CurDir => {}
            Component::ParentDir | Component::Prefix(_) => {
                let why = "its path leads out of the image";
                return Err(io::Error::new(io::ErrorKind::InvalidData, why));
            }
        }
    }
    Ok(path)
}

fn target(entry: &Entry<'_, impl Read>) -> io::Result<PathBuf> {
    let target = entry.link_name()?.map(|target| target.into_owned());
    target.ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, "a link leads nowhere"))
}

fn inspect(path: &Path) -> io::Result<Option<Metadata>> {
    match fs::symlink_metadata(path) {
        Ok(found) => Ok(Some(found)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

fn remove(path: &Path) -> io::Result<()> {
    match inspect(path)? {
        None => Ok(()),
        Some(found) if found.is_dir() => fs::remove_dir_all(path),
        Some(_) => fs::remove_file(path),
    }
}

/// Creates a folder that everyone may traverse, whatever the umask, because engines run as another account.
fn make_folder(path: &Path) -> io::Result<()> {
    fs::create_dir(path)?;
    fs::set_permissions(path, fs::Permissions::from_mode(0o755))
}

#[cfg(test)]
mod tests;
