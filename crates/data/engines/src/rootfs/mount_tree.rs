//! Assembles the container image and the shared host paths into one mount tree.
//!
//! A folder of the host may have no mount point in the image, and nothing is written to an image. So where a mount point is
//! missing, the folder above it is made anew in memory, and what the image has there is mounted into it piece by piece. No link
//! of the image is followed on the way: one that points elsewhere cannot lead a mount out of the tree.

use std::fs::{self, File, FileType};
use std::io;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};

use nix::mount::{MsFlags, mount};
use nix::sys::statvfs::{FsFlags, statvfs};

/// A host path to bind-mount into an engine's root file system.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct BindMount {
    /// The mount point, relative to the top of the engine's root file system.
    pub(super) at: PathBuf,
    /// The path on the host.
    pub(super) source: PathBuf,
    /// Whether the source is a folder, as opposed to a file.
    pub(super) is_folder: bool,
}

impl BindMount {
    /// A bind mount of a host folder at the same path inside the engine's root file system.
    pub(super) fn folder(path: &Path) -> BindMount {
        BindMount {
            at: path.strip_prefix("/").unwrap_or(path).to_path_buf(),
            source: path.to_path_buf(),
            is_folder: true,
        }
    }

    /// Whether the mount `other` already contains this mount's path.
    fn is_within(&self, other: &BindMount) -> bool {
        let is_same = |mounts: &BindMount| mounts.source == Path::new("/").join(&mounts.at);
        self.at != other.at && self.at.starts_with(&other.at) && is_same(self) && is_same(other)
    }
}

/// An engine's root file system while it is being assembled from mounts.
pub(super) struct MountTreeBuilder<'a> {
    /// The empty tmpfs folder in which the root file system is assembled.
    pub(super) base: &'a Path,
    /// The container image's folder.
    pub(super) image: &'a Path,
}

impl MountTreeBuilder<'_> {
    /// Mounts the container image, then the host paths.
    pub(super) fn build(&self, mounts: &[BindMount]) -> io::Result<()> {
        let mut needed: Vec<&BindMount> = mounts
            .iter()
            .filter(|one| !mounts.iter().any(|other| one.is_within(other)))
            .collect();
        needed.sort_by(|a, b| a.at.cmp(&b.at));
        needed.dedup();
        self.mount_entries(Path::new(""), &needed)?;
        for one in needed {
            let place = self.base.join(&one.at);
            if fs::symlink_metadata(&place).is_err() {
                make_place(&place, one.is_folder)?;
            }
            bind(&one.source, &place)?;
        }
        Ok(())
    }

    /// Mounts the entries of one folder of the container image into the new root file system. Recreates in tmpfs the subfolders
    /// that lack a needed mount point.
    fn mount_entries(&self, folder: &Path, mounts: &[&BindMount]) -> io::Result<()> {
        let listed = fs::read_dir(self.image.join(folder)).map_err(during("read", folder))?;
        for entry in listed {
            let entry = entry?;
            let at = folder.join(entry.file_name());
            let kind = entry.file_type()?;
            let below: Vec<&BindMount> = mounts
                .iter()
                .copied()
                .filter(|one| one.at.starts_with(&at))
                .collect();
            if below.iter().all(|one| self.has_place(one)) {
                self.add_image_entry(&at, kind)?;
            } else if kind.is_dir() && below.iter().all(|one| one.at != at) {
                make_place(&self.base.join(&at), true)?;
                self.mount_entries(&at, &below)?;
            }
            // Any other entry of the container image is left out, because a host path is mounted in its place.
        }
        Ok(())
    }

    /// Whether the container image has a mount point for this bind mount, with no symlink in its path.
    fn has_place(&self, one: &BindMount) -> bool {
        let mut above = one.at.ancestors().skip(1);
        let kind =
            |at: &Path| fs::symlink_metadata(self.image.join(at)).map(|found| found.file_type());
        above.all(|at| at.as_os_str().is_empty() || kind(at).is_ok_and(|kind| kind.is_dir()))
            && kind(&one.at).is_ok_and(|kind| match one.is_folder {
                true => kind.is_dir(),
                false => kind.is_file(),
            })
    }

    /// Adds one file or folder of the container image to the new root file system. Devices and sockets are left out.
    fn add_image_entry(&self, at: &Path, kind: FileType) -> io::Result<()> {
        let from = self.image.join(at);
        let to = self.base.join(at);
        if kind.is_symlink() {
            return symlink(fs::read_link(from)?, &to).map_err(during("make", at));
        }
        if kind.is_dir() || kind.is_file() {
            make_place(&to, kind.is_dir())?;
            bind(&from, &to)?;
            make_read_only(&to)?;
        }
        Ok(())
    }
}

/// Creates an empty folder or file as a mount point, with its ancestors. Everybody may traverse them, whatever this process's
/// umask.
pub(super) fn make_place(place: &Path, is_folder: bool) -> io::Result<()> {
    let above = place.parent().unwrap_or(place);
    if !above.is_dir() {
        make_place(above, true)?;
    }
    // A path that ends in `..` already exists once its parent is created.
    if place.is_dir() {
        return Ok(());
    }
    let made = match is_folder {
        true => fs::create_dir(place),
        false => File::create(place).map(drop),
    };
    let opened = made.and_then(|()| fs::set_permissions(place, fs::Permissions::from_mode(0o755)));
    opened.map_err(during("make", place))
}

/// Recursively bind-mounts a folder or file onto an existing mount point.
pub(super) fn bind(from: &Path, to: &Path) -> io::Result<()> {
    let flags = MsFlags::MS_BIND | MsFlags::MS_REC;
    mount(Some(from), to, None::<&str>, flags, None::<&str>)
        .map_err(|e| during("mount", to)(e.into()))
}

/// Remounts read-only. The file system's other mount flags stay, because only its owner may relax them.
pub(super) fn make_read_only(place: &Path) -> io::Result<()> {
    let has = statvfs(place)?.flags();
    let mut flags = MsFlags::MS_REMOUNT
        | MsFlags::MS_BIND
        | MsFlags::MS_RDONLY
        | MsFlags::MS_NOSUID
        | MsFlags::MS_NODEV;
    for (kept, flag) in [
        (FsFlags::ST_NOEXEC, MsFlags::MS_NOEXEC),
        (FsFlags::ST_NOATIME, MsFlags::MS_NOATIME),
        (FsFlags::ST_NODIRATIME, MsFlags::MS_NODIRATIME),
        (FsFlags::ST_RELATIME, MsFlags::MS_RELATIME),
    ] {
        if has.contains(kept) {
            flags |= flag;
        }
    }
    mount(None::<&str>, place, None::<&str>, flags, None::<&str>)
        .map_err(|e| during("protect", place)(e.into()))
}

/// Returns a function that adds the failed operation and its path to an I/O error.
pub(super) fn during(doing: &str, place: &Path) -> impl FnOnce(io::Error) -> io::Error {
    let doing = format!(
        "{doing} /{}",
        place.strip_prefix("/").unwrap_or(place).display()
    );
    move |error| io::Error::new(error.kind(), format!("{doing}: {error}"))
}
